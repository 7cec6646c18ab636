import { SchedulerRegistry } from '@nestjs/schedule';
import type { Queue } from 'bullmq';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { Client } from 'pg';
import { type DeliveriesApp, startDeliveriesApp } from '../support/deliveries-app';
import { createTestDatabase, type TestDatabase } from '../support/test-database';
import { DailyReport } from './moving/daily-report';
import { moveFromBullMq } from './moving/move-from-bullmq';
import { moveFromPgBoss } from './moving/move-from-pg-boss';
import { productEdited, ProductIndex } from './moving/product-index';
import { Reminders, reminderSet } from './moving/reminders';

// Runs the examples of docs/moving.md. Those with an outbox table are in guides.slow.spec.ts.

let database: TestDatabase;
let app: DeliveriesApp;
let tester: DeliveriesTester;

async function startReplica() {
  const providers = [Reminders, ProductIndex, DailyReport];
  const replica = await startDeliveriesApp(database.url, providers, { imports: [DeliveriesTestingModule] });
  // The tests call the method themselves.
  for (const job of replica.module.get(SchedulerRegistry).getCronJobs().values()) await job.stop();
  return replica;
}

beforeEach(async () => {
  database = await createTestDatabase();
  await database.query('CREATE TABLE report_days (day date PRIMARY KEY)');
  app = await startReplica();
  tester = app.module.get(DeliveriesTester);
});

afterEach(async () => {
  await app.close();
  await database.drop();
});

const inHours = (hours: number) => new Date(Date.now() + hours * 3_600_000);
const set = (bookingId: string, at: Date | null) => app.recorder.emit(reminderSet({ bookingId, at }));

async function remindedWithin(minutes: number) {
  await tester.drain({ until: minutes * 60_000 });
  return app.module.get(Reminders).sent.splice(0);
}

test('a reminder is sent once at its last time, and not at all if it was called off', async () => {
  for (const id of ['kept', 'earlier', 'later', 'called off']) await set(id, inHours(2));
  await set('earlier', inHours(1));
  await set('later', inHours(24 * 60));
  await set('called off', null);
  expect(await remindedWithin(30)).toEqual([]);
  expect(await remindedWithin(60)).toEqual(['earlier']);
  expect(await remindedWithin(60)).toEqual(['kept']);
  expect(await remindedWithin(59 * 24 * 60)).toEqual([]);
  expect(await remindedWithin(24 * 60)).toEqual(['later']);
});

test('a product is indexed once after a series of edits, and again after the next one', async () => {
  const { indexed } = app.module.get(ProductIndex);
  for (let edits = 0; edits < 4; edits += 1) {
    await app.recorder.emit(productEdited({ productId: 'p1' }));
    await tester.drain({ until: '30s' });
  }
  expect(indexed).toEqual([]);
  await tester.drain({ until: '1m' });
  expect(indexed).toEqual(['p1']);
  await app.recorder.emit(productEdited({ productId: 'p1' }));
  await tester.drain({ until: '2m' });
  expect(indexed).toEqual(['p1', 'p1']);
});

test('a cron job runs once a day among replicas', async () => {
  const other = await startReplica();
  for (let hours = 0; hours < 2; hours += 1) {
    await Promise.all([app, other].map(({ module }) => module.get(DailyReport).start()));
    await tester.drain();
  }
  await other.close();
  const days = await database.query<{ day: string }>('SELECT day::text FROM report_days ORDER BY 1');
  expect(days).not.toEqual([]);
  expect(app.module.get(DailyReport).written.toSorted()).toEqual(days.map(({ day }) => day));
});

test('moves waiting jobs of pg-boss, and leaves started ones to its workers', async () => {
  await database.query(`
    CREATE SCHEMA pgboss;
    CREATE TABLE pgboss.job (name text, state text, data jsonb, start_after timestamptz);
    INSERT INTO pgboss.job VALUES ('reminder', 'created', '{"bookingId":"b1"}', now() + '1 hour'), ('reminder', 'active', '{"bookingId":"b2"}', now())`);
  const client = new Client(database.url);
  await client.connect();
  await client.query('BEGIN');
  await moveFromPgBoss(client, app.recorder);
  await client.query('COMMIT');
  await client.end();
  expect([await remindedWithin(50), await remindedWithin(20)]).toEqual([[], ['b1']]);
  expect(await database.query('SELECT state FROM pgboss.job')).toEqual([{ state: 'active' }]);
});

test('moves jobs of BullMQ once, even if it is interrupted', async () => {
  const remove = jest.fn().mockRejectedValueOnce(new Error('Redis is gone')).mockResolvedValue(undefined);
  const job = { data: { bookingId: 'm1' }, timestamp: Date.now(), delay: 3_600_000, remove };
  const queue = { pause: async () => undefined, getJobs: async () => [job] } as unknown as Queue;
  await expect(moveFromBullMq(queue, app.recorder)).rejects.toThrow('Redis is gone');
  await moveFromBullMq(queue, app.recorder);
  expect([await remindedWithin(50), await remindedWithin(20)]).toEqual([[], ['m1']]);
});
