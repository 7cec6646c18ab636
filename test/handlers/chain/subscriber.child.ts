import 'reflect-metadata';
import { setTimeout as delay } from 'node:timers/promises';
import { Injectable } from '@nestjs/common';
import { DeliveryHandler, type Handling } from 'nest-deliveries';
import { compileDeliveriesApp } from '../../support/deliveries-app';
import { booked, handlerTimeout, lease, type Payment, pollInterval, type WorkerSetup } from './setup';

// A second application, whose handler the one that books payments doesn't have.

const setup: WorkerSetup = JSON.parse(process.argv[2]!);

@Injectable()
class Statements {
  @DeliveryHandler(booked, {
    name: 'statements',
    transactional: true,
    orderingKey: ({ account }) => account,
    sendTimeout: handlerTimeout,
  })
  async add({ account, n }: Payment, { tx, attempt }: Handling<any>) {
    await tx.query('INSERT INTO statements (account, n) VALUES ($1, $2)', [account, n]);
    await delay(5);
    if (attempt === 1 && (setup.seed + account + n) % 11 === 0) throw new Error('once');
  }
}

async function main() {
  const module = await compileDeliveriesApp(setup.database, [Statements], {
    sendTimeout: handlerTimeout,
    lease,
    retry: { first: 100, max: 300 },
    pollInterval,
    connectTimeoutMS: lease,
    handlers: { subscribe: true },
  });
  const app = module.createNestApplication({ logger: process.env.TEST_LOG ? undefined : false });
  await app.enableShutdownHooks().listen(0, '127.0.0.1');
  process.send!({ url: await app.getUrl() });
}

void main();
