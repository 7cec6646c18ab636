// One of several processes that migrate at once: starts an application on each database that the test names, and reports the result.
import 'reflect-metadata';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ScheduleModule } from '@nestjs/schedule';
import { TypeOrmModule } from '@nestjs/typeorm';
import { DeliveriesModule } from 'nest-deliveries';

export type Started = 'up' | { readonly failed: string };

/** Starts an application that runs the migrations on startup. */
async function startOn(url: string): Promise<Started> {
  @Module({
    imports: [
      TypeOrmModule.forRoot({ type: 'postgres', url, retryAttempts: 0 }),
      ScheduleModule.forRoot(),
      DeliveriesModule.forRoot({ migrate: true }),
    ],
  })
  class Application {}
  try {
    const app = await NestFactory.createApplicationContext(Application, { logger: false, abortOnError: false });
    await app.close();
    return 'up';
  } catch (error) {
    return { failed: String(error) };
  }
}

process.on('message', (url: string) => void startOn(url).then((started) => process.send!(started)));
