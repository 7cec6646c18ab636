// A replica of an application with workers. replica.ts starts it in its own process.
import 'reflect-metadata';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ScheduleModule } from '@nestjs/schedule';
import { TypeOrmModule } from '@nestjs/typeorm';
import { setTimeout as delay } from 'node:timers/promises';
import {
  type Attempt,
  type ChannelHandler,
  DeliveriesModule,
  DeliveryRecorder,
  type Delivery,
  DeliveryChannel,
  type DeliveryDraft,
  DeliveryWorkers,
  type Outcome,
  retry,
  succeeded,
} from 'nest-deliveries';
import { DataSource } from 'typeorm';
import { AttemptTally } from '../../../../libs/queue/src';
import type { ReplicaOrder, ReplicaPayload } from './replica';

const order = JSON.parse(process.argv[2]!) as ReplicaOrder;

/** Posts to the receiver in the test's process. The payload can request other behaviour. */
@DeliveryChannel({ name: 'http', maxAge: '1d' })
class HttpChannel implements ChannelHandler<ReplicaPayload> {
  deliveries(): DeliveryDraft<ReplicaPayload>[] {
    return [];
  }

  async send({ id, payload }: Delivery<ReplicaPayload>, attempt: Attempt): Promise<Outcome> {
    const headers = { 'x-id': id, 'x-attempt': String(attempt.number), 'x-pid': String(process.pid) };
    // Exits before other deliveries of the same claim can start.
    if (payload.boom === 'immediately') process.exit(1);
    if (payload.boom) {
      // Exits after the receiver got the request, so neither this delivery nor any other in flight is settled.
      await fetch(order.receiver, { method: 'POST', headers });
      process.exit(1);
    }
    if (payload.deaf) {
      await (await fetch(order.receiver, { method: 'POST', headers })).arrayBuffer();
      return await new Promise<never>(() => {});
    }
    const { status, body } = await fetch(order.receiver, { method: 'POST', headers, signal: attempt.signal });
    await body?.cancel();
    return status === 200 ? succeeded() : retry(status);
  }
}

@Module({
  imports: [
    TypeOrmModule.forRoot({ type: 'postgres', url: order.hostUrl ?? order.url, retryAttempts: 0 }),
    ScheduleModule.forRoot(),
    DeliveriesModule.forRoot({ ...order.options, connection: { connectionString: order.url } }),
  ],
  providers: [HttpChannel],
})
class Replica {}

async function main(): Promise<void> {
  const app = await NestFactory.createApplicationContext(Replica, { logger: ['log', 'warn', 'error', 'fatal'] });
  // By default Nest ends the process with the signal, and the exit code isn't 0.
  if (!order.noHooks) app.enableShutdownHooks(undefined, { useProcessExit: true });
  const workers = app.get(DeliveryWorkers);
  const stop = workers.beforeApplicationShutdown.bind(workers);
  workers.beforeApplicationShutdown = () => {
    const stopped = stop();
    process.send?.('stopping');
    return stopped;
  };
  process.on('message', (message) => {
    if (message === 'tally') process.send!({ tally: app.get(AttemptTally).of('http') });
    // After that, only the IPC channel may keep the process running.
    if (message === 'close') void app.close().then(() => process.disconnect());
    if (message === 'record') void hostWork.record(app.get(DeliveryRecorder));
    if (message === 'rest') hostWork.resting = true;
  });
  if (order.hostConnections) await useHostPool(app.get(DataSource), order.hostConnections);
  process.send!('ready');
}

/** Opens `count` connections in the host's own pool and leaves them idle. */
async function useHostPool(dataSource: DataSource, count: number): Promise<void> {
  const runners = Array.from({ length: count }, () => dataSource.createQueryRunner());
  await Promise.all(runners.map((runner) => runner.query('SELECT')));
  await Promise.all(runners.map((runner) => runner.release()));
}

/** Runs four host transactions at a time until the message `rest`, and reports to the parent whether each was committed. */
const hostWork = {
  resting: false,
  async record(recorder: DeliveryRecorder): Promise<void> {
    await Promise.all(Array.from({ length: 4 }, () => this.recordInTurn(recorder)));
    process.send!({ committed: 'rested' });
  },
  async recordInTurn(recorder: DeliveryRecorder): Promise<void> {
    while (!this.resting) {
      const recorded = await recorder
        .transaction(async (tx) => {
          const { id } = await recorder.enqueue(tx, HttpChannel, { destination: 'test', payload: {} });
          await tx.query('SELECT pg_sleep(0.02)');
          return id;
        })
        .catch(() => delay(20));
      process.send!({ committed: recorded });
    }
  },
};

void main();
