import {
  DeliveriesHealthIndicator,
  failed,
  retry,
  succeeded,
  type Attempt,
  type Delivery,
  type Outcome,
} from 'nest-deliveries';
import { Registry } from 'prom-client';
import { v4, v7 } from 'uuid';
import { QueueCounter } from '../../../../libs/monitoring/src';
import { QueueSeam } from '../../../../libs/queue/src';
import type { DeliveriesApp } from '../../../support/deliveries-app';
import { useApp } from '../../../support/fixture';
import { letter, Letters } from '../../../support/channels/letters';
import { gate, until } from '../../../support/until';

const fixture = useApp();
const { database } = fixture;
let app: DeliveriesApp;

const options = { name: 'parcels', maxAge: '1d', retention: 'manual', revivesCancelled: false } as const;
const parcel = { destination: 'somewhere', payload: { n: 1 } };

class Post {
  readonly arrived: Delivery[] = [];

  constructor(private readonly answer: (attempt: Attempt) => Outcome | Promise<Outcome> = succeeded) {}

  async send(delivery: Delivery, attempt: Attempt): Promise<Outcome> {
    this.arrived.push(delivery);
    return this.answer(attempt);
  }
}

const channels = (): QueueSeam => app.module.get(QueueSeam);
const statusOf = async (id: string): Promise<unknown> =>
  (await database.query('SELECT status FROM deliveries.deliveries WHERE id = $1', [id]))[0]?.['status'];

it('a channel opened at run time sends, can be closed, and can be opened again', async () => {
  app = await fixture.start([]);
  const held = gate();
  const post = new Post(async () => held.passed.then(succeeded));
  const first = channels().open(options, post);
  const { id } = await app.dataSource.transaction((tx) => first.enqueue(tx, parcel));
  await until('it is being sent', () => post.arrived.length === 1);
  // Two channels with the same name would send each other's deliveries.
  expect(() => channels().open(options, new Post())).toThrow('are both channels named "parcels"');

  let closed = false;
  const closing = first.close().then(() => (closed = true));
  const { id: left } = await app.dataSource.transaction((tx) => first.enqueue(tx, parcel));
  expect(closed).toBe(false);
  held.open();
  await closing;
  await until('the outcome is stored', async () => (await statusOf(id)) === 'succeeded');
  expect(app.workers.pulses()).toEqual([]);
  expect(await statusOf(left)).toBe('pending');

  const again = new Post();
  channels().open(options, again);
  await until('the remaining delivery arrives', () => again.arrived.length === 1);
  expect(post.arrived.map((delivery) => delivery.id)).toEqual([id]);
  expect(again.arrived[0]).toMatchObject({ id: left, channel: 'parcels', payload: { n: 1 } });
});

it('a closed channel has no metrics and does not affect readiness', async () => {
  const registry = new Registry();
  app = await fixture.start([], { metrics: { registry }, listen: false });
  const channel = channels().open({ ...options, workers: 0 }, new Post());
  await app.dataSource.transaction((tx) => channel.enqueue(tx, parcel));
  await database.query(
    `UPDATE deliveries.deliveries SET waiting_since = now() - interval '1 h', due_at = now() - interval '1 h'`,
  );
  const gauge = 'deliveries_pending{channel="parcels"} 1';
  const readiness = async (): Promise<unknown> =>
    (await app.module.get(DeliveriesHealthIndicator).readiness()).deliveries;
  // The count at the start may have missed it.
  for (let count = 0; count < 2; count += 1) await app.module.get(QueueCounter).runOnce();
  expect(await registry.metrics()).toContain(gauge);
  expect(await readiness()).toMatchObject({ status: 'degraded', degraded: [expect.stringContaining('"parcels"')] });
  await channel.close();
  expect(await registry.metrics()).not.toContain('parcels');
  expect(await readiness()).toMatchObject({ status: 'up' });
});

it('gets no deliveries from events, and operators see it with its own settings', async () => {
  app = await fixture.start([Letters]);
  const channel = channels().open(options, new Post(() => failed('410')));
  await app.dataSource.transaction((tx) => app.recorder.record(tx, { type: 'letters_written', payload: ['a'] }));
  const { id } = await app.dataSource.transaction((tx) => channel.enqueue(tx, parcel));
  await until('it has failed', async () => (await statusOf(id)) === 'failed');
  expect(await database.query(`SELECT FROM deliveries.deliveries WHERE channel = 'parcels'`)).toHaveLength(1);
  // Manual retention keeps the row. A cancelled delivery can't be retried, even once the channel is closed.
  await database.query(`UPDATE deliveries.deliveries SET settled_at = settled_at - interval '900 d'`);
  await app.cleaner.runOnce();
  await app.operations.cancel(id, { actor: 'ada' });
  await expect(app.operations.retry(id, { actor: 'ada' })).rejects.toMatchObject({ code: 'DELIVERIES_STATE' });
  await channel.close();
  await expect(app.operations.retry(id, { actor: 'ada' })).rejects.toMatchObject({ code: 'DELIVERIES_STATE' });
  expect(await statusOf(id)).toBe('cancelled');
});

it('records immediately, even if dedupe keys of other channels wait for the commit, and accepts an id from the caller', async () => {
  app = await fixture.start([Letters], { run: [] });
  const channel = channels().open(options, new Post());
  const id = v7();
  const states = await app.recorder.transaction(async (tx) => {
    const kept = await app.recorder.enqueue(tx, Letters, { ...letter('a'), dedupeKey: 'k' });
    const draft = { ...parcel, id, dedupeKey: 'k', dedupeDigest: 'd' };
    // Copies the result, because a deferred one is updated at the commit.
    const first = { ...(await channel.enqueue(tx, draft)) };
    return [kept.state, first, { ...(await channel.enqueue(tx, { ...draft, id: v7() })) }];
  });
  expect(states).toEqual([
    'deferred',
    { id, channel: 'parcels', state: 'inserted' },
    { id, channel: 'parcels', state: 'duplicate' },
  ]);
  // Rejects ids that aren't lower-case UUIDv7.
  for (const bad of [v4(), id.toUpperCase(), 'x', 7 as unknown as string]) {
    const enqueue = app.dataSource.transaction((tx) => channel.enqueue(tx, { ...parcel, id: bad }));
    await expect(enqueue).rejects.toMatchObject({ code: 'DELIVERIES_INVALID_DRAFT', path: 'id' });
  }
});

it('with the option `run`, starts workers only if it asks for them, and can always send manually', async () => {
  app = await fixture.start([Letters], { run: ['letters'] });
  const post = new Post();
  const idle = channels().open(options, post);
  const { id } = await app.dataSource.transaction((tx) => idle.enqueue(tx, parcel));
  expect(app.workers.pulses().map(({ channel }) => channel)).toEqual(['letters']);
  expect(await idle.sendNext()).toMatchObject({
    delivery: { id },
    settlement: { status: 'succeeded' },
    result: 'settled',
  });
  expect(await statusOf(id)).toBe('succeeded');
  expect(await idle.sendNext()).toBeUndefined();
  channels().open({ ...options, name: 'busy', workers: 1 }, post);
  expect(app.workers.pulses().map(({ channel }) => channel)).toEqual(['letters', 'busy']);
});

it('a manual send can end with a retry, or be cancelled while in flight', async () => {
  app = await fixture.start([], { run: [] });
  const sending = gate();
  const held: boolean[] = [];
  const post = new Post(async (attempt) => {
    held.push(await attempt.isHeld());
    // A fixed wait, since a backoff with full jitter may already be over.
    if (attempt.number === 1) return retry('503', { retryAfter: 3_600_000 });
    sending.open();
    await cancelled.passed;
    held.push(await attempt.isHeld());
    return succeeded();
  });
  const cancelled = gate();
  const channel = channels().open(options, post);
  const { id } = await app.dataSource.transaction((tx) => channel.enqueue(tx, parcel));
  expect(await channel.sendNext()).toMatchObject({ settlement: { status: 'pending' }, result: 'settled' });
  expect(await channel.sendNext()).toBeUndefined();
  await database.query('UPDATE deliveries.deliveries SET due_at = clock_timestamp()');
  const second = channel.sendNext();
  await sending.passed;
  await app.operations.cancel(id, { actor: 'ada' });
  cancelled.open();
  expect(await second).toMatchObject({ settlement: { status: 'succeeded' }, result: 'lost' });
  expect(await statusOf(id)).toBe('cancelled');
  expect(held).toEqual([true, true, false]);
});

it('isHeld() is false when the lease or deadline has passed by the database’s clock', async () => {
  app = await fixture.start([], { run: [] });
  const held: boolean[] = [];
  const over = ['lease_expires_at', 'deadline'];
  const post = new Post(async (attempt) => {
    await database.query(
      `UPDATE deliveries.deliveries SET ${over[held.length]} = clock_timestamp() - interval '1 ms' WHERE claim_token IS NOT NULL`,
    );
    held.push(await attempt.isHeld());
    return failed('over');
  });
  const channel = channels().open(options, post);
  for (const _ of over) {
    await app.dataSource.transaction((tx) => channel.enqueue(tx, parcel));
    await channel.sendNext();
  }
  expect(held).toEqual([false, false]);
});
