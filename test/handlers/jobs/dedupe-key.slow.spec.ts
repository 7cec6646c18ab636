import { deliveryEvent, failed, gaveUp, scheduled } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { received } from 'nest-deliveries/webhooks';
import { type DeliveriesApp, transact } from '../../support/deliveries-app';
import { record, useApp } from '../../support/fixture';
import { until } from '../../support/until';
import { handlerOf } from '../../support/handlers/handlers';

interface Job {
  readonly key: any;
  readonly n?: number;
}

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
const eventOf = (type: string) => deliveryEvent<Job>(type);
const [asked, askedAgain, shared] = [eventOf('asked'), eventOf('asked_again'), eventOf('shared')];
const dedupeKey = ({ key }: Job) => key;
const companions = {
  orderingKey: { orderingKey: () => 'all' },
  delay: { delay: '1h' },
  tenant: { tenant: ({ n }: Job) => n, keys: 'shared' },
  priority: { priority: () => 1 },
  batchSize: { batchSize: 10, batchRetries: false },
};

let runs: Record<string, unknown[]>;
let app: DeliveriesApp;
let tester: DeliveriesTester;

/** A handler that notes the `n` of its payloads in `runs`, and fails for a negative one. */
const noting = (events: any, name: string, options: object) =>
  handlerOf<Job>(events, { name, ...options }, (given) => {
    (runs[name] ??= []).push(...[given].flat().map(({ n }) => n));
    return given.n! < 0 ? failed('negative') : undefined;
  });

beforeAll(async () => {
  const handlers = [
    noting([asked, askedAgain, shared], 'refund', { dedupeKey }),
    noting(shared, 'coupon', { dedupeKey }),
    noting(shared, 'audit', {}),
    ...Object.entries(companions).map(([name, options]) => noting(eventOf(name), name, { dedupeKey, ...options })),
  ];
  app = await fixture.start(handlers, { imports: [DeliveriesTestingModule] }, 21);
  tester = app.module.get(DeliveriesTester);
});

beforeEach(async () => {
  runs = {};
  await database.query('DELETE FROM deliveries.deliveries; DELETE FROM deliveries.events');
});

const drain = async () => (await tester.drain({ until: 'settled' }), runs);
const untilBlocked = (count: number) =>
  until(`${count} transactions wait for the key`, async () => {
    const sql = `SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'transactionid'`;
    return (await database.query(sql)).length === count;
  });

/** Records an event in a transaction that stays open. */
async function recordUncommitted(job: Job) {
  const runner = app.dataSource.createQueryRunner();
  fixture.onCleanup(() => runner.release());
  await runner.startTransaction();
  await app.recorder.record(runner.manager, asked(job));
  return runner;
}

it('runs once for twenty concurrent transactions, after a rollback has freed the key', async () => {
  const first = await recordUncommitted({ key: 'a', n: 99 });
  const calls = Array.from({ length: 20 }, (_, n) =>
    transact(n % 2 ? app.dataSource : app.recorder, (tx) => app.recorder.record(tx, asked({ key: 'a', n }))),
  );
  await untilBlocked(20);
  await first.rollbackTransaction();

  const results = (await Promise.all(calls)).flatMap(({ deliveries }) => deliveries);
  expect(results.filter(({ state }) => state === 'duplicate')).toHaveLength(19);
  expect(new Set(results.map(({ id }) => id)).size).toBe(1);
  expect(await drain()).toEqual({ refund: [results.findIndex(({ state }) => state === 'inserted')] });
});

it('has separate keys for each handler, which hold for all of its event types', async () => {
  for (const [n, event] of [asked, askedAgain, shared, shared].entries()) {
    await app.recorder.emit(event({ key: 'a', n }));
  }
  expect(await drain()).toEqual({ refund: [0], coupon: [2], audit: [2, 3] });
});

it.each(Object.keys(companions))('keeps the first event of each key in a list, with %s', async (name) => {
  const events = ['b', 'a', 'b', null, 'a', 'c'].map((key, n) => eventOf(name)({ key, n }));
  await app.recorder.emit(events.slice(0, 4));
  await record(app, ...events.slice(4));
  const ran = (await drain())[name] as number[];
  expect(name === 'orderingKey' ? ran : ran.toSorted((a, b) => a - b)).toEqual([0, 1, 3, 5]);
});

it('takes a number for its text, null for no key, and keys of any length', async () => {
  const long = 'x'.repeat(1_000);
  const events = [7, '7', null, null, `${long}a`, `${long}b`, `${long}a`].map((key) => asked({ key }));
  const results = await app.recorder.emit(events);
  expect(results.flatMap(({ deliveries }, n) => (deliveries[0]!.state === 'duplicate' ? n : []))).toEqual([1, 6]);
});

it.each(['', {}, true])('refuses the key %j', async (key) => {
  await expect(app.recorder.emit(asked({ key }))).rejects.toThrow(/Handler "refund".*dedupeKey must/);
});

it('keeps the key of an ended delivery until clean-up deletes it, and then leaves no event behind', async () => {
  const recordBoth = async (n: number) => {
    await app.recorder.emit(asked({ key: 'succeeds', n }));
    await record(app, asked({ key: 'fails', n: -n }));
    await drain();
  };
  const cleanUpLater = async () => (await tester.clock.advance('100d'), app.cleaner.runOnce());
  await recordBoth(1);
  await recordBoth(2);
  await cleanUpLater();
  await cleanUpLater();
  expect(await database.query('SELECT type FROM deliveries.events WHERE NOT audit')).toEqual([]);
  await recordBoth(3);
  expect(runs).toEqual({ refund: [1, -1, 3, -3] });
});

describe('a replay', () => {
  async function replay(again = false) {
    const { id } = await app.operations.replay({ handler: 'refund', again }, { actor: 'ops' });
    await until('it is done', async () => (await drain(), (await app.operations.replayProgress(id)).status === 'done'));
    await until(
      'its deliveries have ended',
      async () => (await drain(), (await fixture.rows(`status = 'pending'`)).length === 0),
    );
    return app.operations.replayProgress(id);
  }

  it('counts repeats as handled, and with again runs only the first event', async () => {
    await app.recorder.emit([asked({ key: 'a', n: 1 }), asked({ key: 'a', n: 2 })]);
    await record(app, asked({ key: 'a', n: 3 }));
    await drain();
    expect(await replay()).toMatchObject({ queued: 0, skipped: { handled: 3 } });
    await replay(true);
    expect(runs).toEqual({ refund: [1, 1] });
  });

  it('of missed events runs each free key once, and takes it', async () => {
    const withoutHandlers = await fixture.start([], { runsOperations: false });
    await withoutHandlers.recorder.emit(['a', 'b', 'b', null].map((key, n) => asked({ key, n })));
    await app.recorder.emit(asked({ key: 'a', n: 4 }));
    await drain();
    await replay();
    await app.recorder.emit(asked({ key: 'b', n: 5 }));
    expect(await drain()).toEqual({ refund: [4, 1, 3] });
  });

  it('gives way to an open transaction that has the key', async () => {
    const withoutHandlers = await fixture.start([], { runsOperations: false });
    await withoutHandlers.recorder.emit(asked({ key: 'a', n: 1 }));
    const open = await recordUncommitted({ key: 'a', n: 2 });
    const replayed = replay();
    await untilBlocked(1);
    await open.commitTransaction();
    await replayed;
    expect(runs).toEqual({ refund: [2] });
  });
});

it('holds while the subscription of an earlier deployment is still stored', async () => {
  const ordered = eventOf('orderingKey');
  const earlier = await fixture.start([noting(ordered, 'orderingKey', {})], { handlers: { subscribe: true } });
  await earlier.close();
  fixture.onCleanup(() => database.query('UPDATE deliveries.delivery_handlers SET subscribed = false'));
  for (const [n, key] of ['a', 'a', 'b'].entries()) await record(app, ordered({ key, n }));
  expect(await drain()).toEqual({ orderingKey: [0, 2] });
});

it.each<[string, unknown, object]>([
  ['latestOnly', asked, { latestOnly: dedupeKey }],
  ['scheduled(…)', scheduled('@daily'), {}],
  ['received(…)', received('stripe'), {}],
  ['gaveUp(…)', gaveUp(asked, 'refund'), {}],
])('stops the start together with %s', async (other, event, options) => {
  const started = fixture.start([noting(event, 'wrong', { dedupeKey, ...options })]);
  await expect(started).rejects.toThrow(`"wrong" (Provider.handle): dedupeKey cannot be combined with ${other}`);
});
