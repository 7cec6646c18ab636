import 'reflect-metadata';
import { setTimeout as sleep } from 'node:timers/promises';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { DeliveriesModule, DeliveryHandler, scheduled } from 'nest-deliveries';
import { Pool } from 'pg';

// Arguments: the database's URL, and how far this process's clock is off in ms. It starts its application at the first message.

const [connection, skew] = process.argv.slice(2) as [string, string];
const realNow = Date.now;
Date.now = () => realNow() + Number(skew);
globalThis.Date = new Proxy(Date, {
  construct: (real, args: unknown[]) => Reflect.construct(real, args.length > 0 ? args : [Date.now()]),
});

const pool = new Pool({ connectionString: connection });

async function run(handler: string, at: string, ms: number): Promise<void> {
  const { rows } = await pool.query('INSERT INTO runs (handler, at) VALUES ($1, $2) RETURNING id', [handler, at]);
  await sleep(ms);
  await pool.query('UPDATE runs SET ended = clock_timestamp() WHERE id = $1', [rows[0].id]);
}

class Reports {
  @DeliveryHandler(scheduled('* * * * * *'), { name: 'every', orderingKey: () => 'all' })
  every({ at }: { at: string }) {
    return run('every', at, 0);
  }

  @DeliveryHandler(scheduled('* * * * * *'), { name: 'slow' })
  slow({ at }: { at: string }) {
    return run('slow', at, 1_300);
  }
}

@Module({
  imports: [DeliveriesModule.forRoot({ connection, migrate: false, listen: false, metrics: false, pollInterval: 200 })],
  providers: [Reports],
})
class Replica {}

process.on('message', () => {
  void NestFactory.createApplicationContext(Replica, { logger: ['error'] }).then(() => process.send!('started'));
});
process.send!('loaded');
