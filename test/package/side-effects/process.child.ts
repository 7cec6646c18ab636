import 'reflect-metadata';
import { join } from 'node:path';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { TypeOrmModule } from '@nestjs/typeorm';
import packageJson from '../../../package.json';
import { startServers } from './servers';
import { differences, loadLazyGlobals, takeSnapshot } from './snapshot';

// Prints what differs in this process after it has loaded every entry point, and after it has used and closed them.

/** What Nest and the application's own packages change must not count. */
async function runWithoutUs(url: string): Promise<void> {
  for (const name of ['@nestjs-modules/mailer', '@nestjs/schedule', '@nestjs/swagger', '@nestjs/testing', 'jose']) {
    require(name);
  }
  @Module({ imports: [TypeOrmModule.forRoot({ type: 'postgres', url })] })
  class Plain {}
  const app = await NestFactory.create(Plain, { logger: false });
  await app.enableShutdownHooks().listen(0, '127.0.0.1');
  await app.close();
}

async function main(): Promise<void> {
  const url = process.env.DATABASE_URL!;
  const servers = await startServers();
  await runWithoutUs(url);
  loadLazyGlobals();
  // The first snapshot loads the packages that it reads.
  takeSnapshot();
  const before = takeSnapshot();

  const entryPoints = Object.keys(packageJson.exports).filter((name) => name !== './package.json');
  for (const name of entryPoints) require(join('nest-deliveries', name));
  const loaded = differences(before, takeSnapshot());

  const seen = await (require('./use-everything') as typeof import('./use-everything')).useEverything(url, servers);
  const closed = differences(before, takeSnapshot());
  await servers.close();
  // The process must end by itself, so an open connection or a running timer fails the test too.
  process.stdout.write(JSON.stringify({ loaded, closed, seen }));
}

void main();
