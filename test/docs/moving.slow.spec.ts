import { Logger } from '@nestjs/common';
import type { Queue } from 'bullmq';
import { DeliveriesModule, DeliveryRecorder } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { Client } from 'pg';
import { handlerOf, orderPaid } from '../support/handlers/handlers';
import { type DeliveriesApp, startApp, startDeliveriesApp } from '../support/deliveries-app';
import { createTestDatabase, type TestDatabase } from '../support/test-database';
import { moveFromOutbox } from './guides/move-from-outbox';
import { retryNewestFailure } from './moving/failed-jobs';
import { moveFromBullMq } from './moving/move-from-bullmq';
import { moveFromPgBoss } from './moving/move-from-pg-boss';
import { refundWithPg, refundWithTypeOrm } from './moving/once-per-id';
import { productEdited, ProductIndex } from './moving/product-index';
import { Reminders, reminderSet } from './moving/reminders';

// Runs the examples of docs/adopting.md. More with an outbox table are in guides.slow.spec.ts.

let database: TestDatabase;
let app: DeliveriesApp;
let tester: DeliveriesTester;

beforeAll(async () => {
  database = await createTestDatabase();
  app = await startDeliveriesApp(database.url, [Reminders, ProductIndex], { imports: [DeliveriesTestingModule] });
  tester = app.module.get(DeliveriesTester);
});

afterEach(async () => {
  await database.query('DROP SCHEMA IF EXISTS pgboss CASCADE; DROP TABLE IF EXISTS refunds, outbox');
  await tester.reset();
  app.module.get(ProductIndex).indexed.length = 0;
});

afterAll(async () => {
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
  await set('called off without a time', undefined as never);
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

test('a failed job is listed with its reason, retried and counted', async () => {
  const logged = jest.spyOn(Logger.prototype, 'error').mockImplementation();
  const invoice = handlerOf(orderPaid, { name: 'invoice', maxAttempts: 1 }, () => {
    throw new TypeError('No address');
  });
  const own = await startDeliveriesApp(database.url, [invoice], {
    workers: 0,
    errorDetails: true,
    logAttempts: 'none',
  });
  try {
    const { eventId } = await own.recorder.emit(orderPaid({ orderId: 'a' }));
    await own.workers.sendDue();
    const { id } = await own.operations.waitFor(eventId, 'invoice', { timeout: 0 });
    expect(await retryNewestFailure(own.operations)).toEqual({ failures: [{ id, reason: 'TypeError' }], count: 1 });
    expect((await own.operations.show(id)).attemptRows).toMatchObject([{ message: 'No address' }]);
  } finally {
    await own.close();
    logged.mockRestore();
  }
});

test('a job is added once per id, with TypeORM and with pg', async () => {
  await database.query('CREATE TABLE refunds (order_id text PRIMARY KEY)');
  const withPg = await startApp({ imports: [DeliveriesModule.forRoot({ connection: database.url, metrics: false })] });
  const refund = () => [refundWithTypeOrm(app.recorder, 'a'), refundWithPg(withPg.get(DeliveryRecorder), 'b')];
  await Promise.all([...refund(), ...refund()]);
  await withPg.close();
  const events = await database.query(`SELECT payload->>'orderId' AS id FROM deliveries.events ORDER BY 1`);
  expect(events).toEqual([{ id: 'a' }, { id: 'b' }]);
});

test("the example for TypeORM doesn't use up an id if its tx is a pg client", async () => {
  await database.query('CREATE TABLE refunds (order_id text PRIMARY KEY)');
  const withPg = await startApp({ imports: [DeliveriesModule.forRoot({ connection: database.url, metrics: false })] });
  try {
    await expect(refundWithTypeOrm(withPg.get(DeliveryRecorder), 'a')).rejects.toThrow('not iterable');
  } finally {
    await withPg.close();
  }
  expect(await database.query('TABLE refunds')).toEqual([]);
});

test('leaves the rows of the old queue if the script has begun no transaction, and reads payloads from text', async () => {
  await database.query(`
    CREATE SCHEMA pgboss;
    CREATE TABLE pgboss.job AS
    SELECT 'reminder' AS name, 'created' AS state, '{"bookingId":"b1"}'::jsonb AS data, now() AS start_after;
    CREATE TABLE outbox AS
    SELECT 1 AS id, 'product_edited' AS type, '{"productId":"p1"}' AS payload, 'pending' AS status`);
  const client = new Client(database.url);
  await client.connect();
  try {
    await expect(moveFromPgBoss(client, app.recorder)).rejects.toThrow('transaction');
    await expect(moveFromOutbox(client, app.recorder)).rejects.toThrow('transaction');
    expect(await database.query('SELECT FROM pgboss.job UNION ALL SELECT FROM outbox')).toHaveLength(2);

    await client.query('BEGIN');
    await moveFromOutbox(client, app.recorder);
    await client.query('COMMIT');
  } finally {
    await client.end();
  }
  await tester.settled();
  expect(app.module.get(ProductIndex).indexed).toEqual(['p1']);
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

test('leaves the jobs in their old queue if the script lacks the handler', async () => {
  const script = await startDeliveriesApp(database.url, [], { workers: 0 });
  const job = { data: { bookingId: 'm1' }, timestamp: Date.now(), delay: 3_600_000, remove: jest.fn() };
  const queue = { pause: async () => undefined, getJobs: async () => [job] } as unknown as Queue;
  await database.query(`
    CREATE SCHEMA pgboss;
    CREATE TABLE pgboss.job AS
    SELECT 'reminder' AS name, 'created' AS state, '{"bookingId":"b1"}'::jsonb AS data, now() AS start_after`);
  const client = new Client(database.url);
  await client.connect();
  try {
    await expect(moveFromBullMq(queue, script.recorder)).rejects.toThrow('no handler');
    expect(job.remove).not.toHaveBeenCalled();
    await client.query('BEGIN');
    await expect(moveFromPgBoss(client, script.recorder)).rejects.toThrow('no handler');
  } finally {
    await Promise.all([client.end(), script.close()]);
  }
  expect(await database.query('SELECT FROM pgboss.job')).toHaveLength(1);
});
