// Prints the CPU time that it takes to load a queue and to start it with one handler, in a NestJS application.
import 'reflect-metadata';
import 'pg';
// The module loads TypeORM if it is installed, but then the application has loaded it already.
import 'typeorm';
import { Module, type ModuleMetadata } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import type * as Deliveries from 'nest-deliveries';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { peers } from './peers';
import type { PgBoss } from './pgboss';

const [root, contender, url] = process.argv.slice(2) as [string, string, string];

@Module({})
class AppModule {}

class Jobs {
  async run(): Promise<void> {}
}

const startNest = (metadata: ModuleMetadata): Promise<unknown> =>
  NestFactory.createApplicationContext({ module: AppModule, ...metadata }, { logger: ['error'] });

async function startOurs(): Promise<void> {
  // An import would lead to the bench's own build, whose files aren't bundled.
  const shipped = createRequire(join(root, 'package.json'))('nest-deliveries') as typeof Deliveries;
  const decorate = shipped.DeliveryHandler(shipped.deliveryEvent('asked'), { name: 'job' });
  decorate(Jobs.prototype, 'run', Object.getOwnPropertyDescriptor(Jobs.prototype, 'run')!);
  await startNest({ imports: [shipped.DeliveriesModule.forRoot({ connection: url })], providers: [Jobs] });
}

async function startPgBoss(): Promise<void> {
  const loaded = (await peers().load('pg-boss')) as { PgBoss: new (url: string) => PgBoss };
  const boss = new loaded.PgBoss(url);
  await boss.start();
  await boss.createQueue('job', {});
  await boss.work('job', {}, () => new Jobs().run());
  await startNest({ providers: [Jobs] });
}

async function main(): Promise<void> {
  // An application has these costs without a queue, too. pg-boss is installed with its own copy of pg.
  await peers().load('pg');
  await startNest({});
  const before = process.cpuUsage();
  await (contender === 'ours' ? startOurs() : startPgBoss());
  const { user, system } = process.cpuUsage(before);
  process.stdout.write(JSON.stringify({ cpu: (user + system) / 1_000 }), () => process.exit(0));
}

void main();
