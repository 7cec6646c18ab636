import { randomBytes } from 'node:crypto';
import { deliveryEvent, DeliveryStateError, failed } from 'nest-deliveries';
import { EmailHandler } from 'nest-deliveries/email';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import type { QueryRunner } from 'typeorm';
import { OperationRunner } from '../../../libs/operations/src/changing/background/operation-runner';
import { type DeliveriesApp, transact } from '../../support/deliveries-app';
import { queueImports } from '../../support/channels/email-queue';
import { grantsOf } from '../../support/documented-grants';
import { record, useApp } from '../../support/fixture';
import { handlerOf } from '../../support/handlers/handlers';
import { asApplication } from '../../support/handlers/named-applications';
import { gate, until } from '../../support/until';

interface Job {
  readonly key: string;
  readonly n: number;
}

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
const eventOf = (type: string) => deliveryEvent<Job>(type);
const wanted = eventOf('snapshot');
const untilEnded = { dedupeKey: ({ key }: Job) => key, dedupeUntil: 'ended' } as const;
const companions = {
  orderingKey: { orderingKey: () => 'all' },
  delay: { delay: '1h' },
  tenant: { tenant: ({ n }: Job) => n, keys: 'shared' },
  priority: { priority: ({ n }: Job) => 9 - n },
  batchSize: { batchSize: 10, batchRetries: false },
  transactional: { transactional: true },
};
const asOperator = { actor: 'ops' };

/** The `n` of each payload that a handler has got. */
let runs: number[];
/** What the handlers do besides, and return. */
let act: (job: Job) => unknown;

const noting = (name: string, options: object = {}) =>
  handlerOf<Job>(eventOf(name), { name, ...untilEnded, ...options }, (given) => {
    runs.push(...[given].flat().map(({ n }) => n));
    return act(given);
  });

beforeEach(async () => {
  runs = [];
  act = ({ n }) => (n < 0 ? failed('negative') : undefined);
  await database.query('DELETE FROM deliveries.deliveries; DELETE FROM deliveries.events');
});

const pendingRows = () => fixture.rows(`status = 'pending'`);
const untilBlocked = (count: number) =>
  until(`${count} transactions wait for a lock`, async () => {
    const sql = `SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`;
    return (await database.query(sql)).length === count;
  });

/** Records a job in a transaction that stays open. */
async function recordUncommitted(app: DeliveriesApp, job: Job, event = wanted): Promise<QueryRunner> {
  const runner = app.dataSource.createQueryRunner();
  fixture.onCleanup(async () => {
    if (runner.isTransactionActive) await runner.rollbackTransaction();
    await runner.release();
  });
  await runner.startTransaction();
  await app.recorder.record(runner.manager, event(job));
  return runner;
}

describe('in the testing kit', () => {
  const app = fixture.share(() => {
    const others = Object.entries(companions).map(([name, options]) => noting(name, options));
    return fixture.start(
      [noting('snapshot', { retry: ['1h'] }), ...others],
      { imports: [DeliveriesTestingModule] },
      12,
    );
  });
  const tester = () => app().module.get(DeliveriesTester);
  const drain = async () => (await tester().drain({ until: 'settled' }), runs);
  const emit = async (n: number, key = 'a', event = wanted) =>
    (await app().recorder.emit(event({ key, n }))).deliveries[0]!;
  const untilDone = (id: string) =>
    until('the operation is done', async () => (await app().operations.operation(id)).status === 'done');

  it('runs a job that asks for itself once, and again when it is asked for later', async () => {
    act = ({ n }) => (n < 20 ? emit(n + 1).then(() => undefined) : undefined);
    await emit(1);
    expect(await drain()).toEqual([1]);
    await emit(10);
    expect(await drain()).toEqual([1, 10]);
  });

  it('ignores a repeat while the delivery waits for a retry, and leads its readers to that delivery', async () => {
    act = () => Promise.reject(new Error('The provider is down'));
    const first = await emit(1);
    await tester().drain();
    const [before] = await fixture.rows();
    expect(before).toMatchObject({ status: 'pending', attempts: 1 });

    const { eventId, deliveries } = await app().recorder.emit(wanted({ key: 'a', n: 2 }));
    expect(deliveries).toMatchObject([{ id: first.id, state: 'duplicate' }]);
    expect(await fixture.rows()).toEqual([before]);
    expect(await app().operations.waitFor(eventId, 'snapshot', { timeout: 0 })).toMatchObject({ id: first.id });
  });

  it.each(['succeeded', 'failed', 'cancelled'])('frees the key when its delivery has %s', async (status) => {
    const first = await emit(status === 'failed' ? -1 : 1);
    await (status === 'cancelled' ? app().operations.cancel(first.id, asOperator) : drain());
    const second = await emit(2);
    expect(second).toMatchObject({ state: 'inserted' });
    expect(await emit(3)).toMatchObject({ id: second.id, state: 'duplicate' });
    expect(await app().operations.show(first.id)).toMatchObject({ status, dedupeKeyTakenBy: second.id });
  });

  it.each(Object.keys(companions))('runs the first event of each key in each round, with %s', async (name) => {
    for (const round of [0, 4]) {
      const events = ['b', 'a', 'b', 'a'].map((key, n) => eventOf(name)({ key, n: round + n }));
      await app().recorder.emit(events.slice(0, 3));
      await record(app(), events[3]!);
      await drain();
    }
    expect(runs.toSorted((a, b) => a - b)).toEqual([0, 1, 4, 5]);
  });

  it('keeps the key of a failed delivery that blocks its orderingKey, so that it can be retried in its place', async () => {
    const ordered = eventOf('orderingKey');
    const first = await emit(-1, 'a', ordered);
    await drain();
    await emit(2, 'b', ordered);
    expect(await emit(3, 'a', ordered)).toMatchObject({ id: first.id, state: 'duplicate' });

    act = () => undefined;
    await app().operations.retry(first.id, asOperator);
    expect(await drain()).toEqual([-1, -1, 2]);
  });

  it.each(['snapshot', ...Object.keys(companions)])(
    'does not start a delivery of %s before its repeat has committed',
    async (name) => {
      await emit(1, 'a', eventOf(name));
      if (name === 'delay') await tester().clock.advance('2h');
      const repeat = await recordUncommitted(app(), { key: 'a', n: 2 }, eventOf(name));
      await tester().drain();
      expect(runs).toEqual([]);
      await repeat.commitTransaction();
      expect(await drain()).toEqual([1]);
    },
  );

  describe('while a repeat that commits by itself is being stored', () => {
    beforeAll(() =>
      database.query(`CREATE FUNCTION wait_for_test() RETURNS trigger LANGUAGE plpgsql
                        AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(12); RETURN NEW; END';
                      CREATE TRIGGER wait_for_test BEFORE INSERT ON deliveries.events
                        FOR EACH ROW EXECUTE FUNCTION wait_for_test()`),
    );
    afterAll(() => database.query('DROP FUNCTION wait_for_test CASCADE'));

    /** Returns what has run while the repeat waited to insert its event. */
    async function runsDuring(repeat: () => Promise<unknown>): Promise<number[]> {
      await database.query('SELECT pg_advisory_lock(12)');
      const repeated = repeat();
      try {
        await untilBlocked(1);
        await tester().drain();
        return [...runs];
      } finally {
        await database.query('SELECT pg_advisory_unlock(12)');
        await repeated;
      }
    }

    it.each(['snapshot', 'orderingKey', 'batchSize', 'transactional'])('starts a delivery of %s', async (name) => {
      await emit(1, 'a', eventOf(name));
      expect(await runsDuring(() => emit(2, 'a', eventOf(name)))).toEqual([1]);
      expect(await drain()).toEqual([1]);
    });

    it('starts a delivery if the repeat comes from recorder.outside, in a list', async () => {
      const { recorder } = app();
      await emit(1);
      const repeats = [2, 3].map((n) => wanted({ key: 'a', n }));
      const repeat = () => recorder.transaction(() => recorder.outside(() => recorder.emit(repeats)));
      expect(await runsDuring(repeat)).toEqual([1]);
    });

    it("waits under standaloneCalls: 'transaction', which may join a transaction with changes", async () => {
      const transaction = (work: any) => app().dataSource.transaction(work);
      const api = await fixture.start([noting('snapshot')], {
        workers: 0,
        transaction,
        standaloneCalls: 'transaction',
      });
      await emit(1);
      expect(await runsDuring(() => api.recorder.emit(wanted({ key: 'a', n: 2 })))).toEqual([]);
      expect(await drain()).toEqual([1]);
    });
  });

  it('lets repeats pass each other and other keys run, and starts after the last repeat', async () => {
    await emit(1);
    const committed = await recordUncommitted(app(), { key: 'a', n: 2 });
    const rolledBack = await recordUncommitted(app(), { key: 'a', n: 3 });
    await emit(4, 'b');
    await committed.commitTransaction();
    expect(await drain()).toEqual([4]);
    await rolledBack.rollbackTransaction();
    expect(await drain()).toEqual([4, 1]);
  });

  it('gives a freed key to one of ten concurrent transactions, after the first has rolled back', async () => {
    await emit(99);
    await drain();
    const first = await recordUncommitted(app(), { key: 'a', n: 98 });
    const calls = Array.from({ length: 10 }, (_, n) =>
      transact(n % 2 ? app().dataSource : app().recorder, (tx) => app().recorder.record(tx, wanted({ key: 'a', n }))),
    );
    await untilBlocked(10);
    await first.rollbackTransaction();

    const results = (await Promise.all(calls)).flatMap(({ deliveries }) => deliveries);
    expect(new Set(results.map(({ id }) => id)).size).toBe(1);
    expect(await drain()).toEqual([99, results.findIndex(({ state }) => state === 'inserted')]);
  });

  it('frees a key that was recorded before the handler had the option', async () => {
    const earlier = await fixture.start([noting('snapshot', { dedupeUntil: 'deleted' })], { workers: 0 });
    await earlier.recorder.emit(wanted({ key: 'a', n: 1 }));
    await drain();
    await emit(2);
    expect(await drain()).toEqual([1, 2]);
  });

  describe("an operator's", () => {
    async function failOnce(n: number): Promise<string> {
      const { id } = await emit(n);
      await drain();
      return id;
    }

    it('retry keeps the key, if no newer delivery has taken it', async () => {
      const id = await failOnce(-1);
      await app().operations.retry(id, asOperator);
      expect(await emit(2)).toMatchObject({ id, state: 'duplicate' });
    });

    it('retry is refused if a newer delivery takes the key, even at that moment', async () => {
      const id = await failOnce(-1);
      const newer = await recordUncommitted(app(), { key: 'a', n: 2 });
      const retried = app()
        .operations.retry(id, asOperator)
        .catch((error: unknown) => error);
      await untilBlocked(1);
      await newer.commitTransaction();

      expect(await retried).toBeInstanceOf(DeliveryStateError);
      expect(String(await retried)).toContain('A newer delivery has taken its dedupeKey');
      expect(await pendingRows()).toMatchObject([{ payload: { n: 2 } }]);
    });

    it('retry of all failures takes only the newest of a key', async () => {
      const ids = [await failOnce(-1), await failOnce(-2), await failOnce(-3)];
      expect(await app().operations.preview('retry', { handler: 'snapshot' })).toMatchObject({ count: 1 });
      await untilDone((await app().operations.begin('retry', { handler: 'snapshot' }, asOperator)).id);
      expect(await pendingRows()).toMatchObject([{ id: ids[2] }]);
    });

    it('undoing of a cancel leaves out the deliveries whose key was taken', async () => {
      await emit(1, 'a');
      await emit(2, 'b');
      const cancel = await app().operations.begin('cancel', { handler: 'snapshot' }, asOperator);
      // A cancel of many deliveries first waits, so that it can be stopped.
      await database.query('UPDATE deliveries.delivery_operations SET next_at = now(), ends_at = now()');
      app().module.get(OperationRunner).wake();
      await untilDone(cancel.id);
      await emit(3, 'a');
      await untilDone((await app().operations.restore(cancel.id, asOperator)).id);
      expect((await pendingRows()).map(({ payload }) => payload.n).toSorted((a, b) => a - b)).toEqual([2, 3]);
    });

    it('replay runs a key again once, and takes it', async () => {
      for (const n of [1, 2]) await failOnce(n);
      const { id } = await app().operations.replay({ handler: 'snapshot', again: true }, asOperator);
      await until('it is done', async () => (await app().operations.replayProgress(id)).status === 'done');
      let repeat: object | undefined;
      act = async () => void (repeat ??= await emit(3));

      expect(await drain()).toEqual([1, 2, 1]);
      expect(repeat).toMatchObject({ state: 'duplicate' });
    });

    it('replay adds nothing to a key whose delivery is pending', async () => {
      await failOnce(1);
      await emit(2);
      const { id } = await app().operations.replay({ handler: 'snapshot', again: true }, asOperator);
      await until('it is done', async () => (await app().operations.replayProgress(id)).status === 'done');
      expect(await drain()).toEqual([1, 2]);
    });
  });
});

describe('with workers that only commits wake', () => {
  const app = fixture.share(() => fixture.start([noting('snapshot')], { pollInterval: '30m' }));

  it('starts a delivery when the repeat that held it back commits', async () => {
    await app().operations.pause({ channel: 'handlers' }, asOperator);
    await app().recorder.emit(wanted({ key: 'a', n: 1 }));
    const repeat = await recordUncommitted(app(), { key: 'a', n: 2 });
    await app().recorder.emit(wanted({ key: 'b', n: 3 }));
    await app().operations.resume({ channel: 'handlers' }, asOperator);
    await fixture.reach(1, 'succeeded');
    expect(runs).toEqual([3]);

    await repeat.commitTransaction();
    await fixture.ended();
    expect(runs).toEqual([3, 1]);
  });

  it('stores the outcome of a run while a repeat from that time is still open', async () => {
    const finish = gate();
    act = () => finish.passed;
    await app().recorder.emit(wanted({ key: 'a', n: 1 }));
    await until('it runs', () => runs.length);
    await recordUncommitted(app(), { key: 'a', n: 2 });
    finish.open();
    expect(await fixture.ended()).toMatchObject([{ status: 'succeeded', attempts: 1 }]);
  });
});

it.each([
  ['subscribed', {}],
  ['subscribed-ordered', companions.orderingKey],
])('runs a %s job that asks for itself once for each request of another application', async (name, companion) => {
  const subscribed = eventOf(name);
  const options = { handlers: { subscribe: true }, imports: [DeliveriesTestingModule] };
  const worker = await asApplication('worker', () => fixture.start([noting(name, companion)], options));
  const api = await fixture.start([], { workers: 0 });
  act = async ({ n }) => void (n < 20 && (await worker.recorder.emit(subscribed({ key: 'a', n: n + 10 }))));
  for (const n of [1, 3]) {
    await api.recorder.emit([subscribed({ key: 'a', n }), subscribed({ key: 'a', n: n + 1 })]);
    await worker.module.get(DeliveriesTester).drain({ until: 'settled' });
  }
  expect(runs).toEqual([1, 3]);
});

it('lets a role that only records lock and free the key of an email handler', async () => {
  class Reports {
    @EmailHandler(wanted, { name: 'report', ...untilEnded })
    letter() {
      return { to: 'ada@example.com', text: 'Your report.' };
    }
  }
  const role = `web_${randomBytes(4).toString('hex')}`;
  await database.query(`CREATE ROLE ${role} LOGIN PASSWORD 'test'`);
  fixture.onCleanup(() => database.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`));
  const blocks = ['rights-of-recording', 'rights-of-comparing'] as const;
  await database.query(blocks.flatMap((block) => grantsOf(block, 'web', role)).join(';'));
  const url = Object.assign(new URL(database.url), { username: role, password: 'test' }).href;
  const web = await fixture.startAt(url, [Reports], { workers: 0, migrate: false, imports: queueImports() });
  const emit = async () => (await web.recorder.emit(wanted({ key: 'a', n: 1 }))).deliveries[0]!.state;

  expect([await emit(), await emit()]).toEqual(['inserted', 'duplicate']);
  await database.query(`UPDATE deliveries.deliveries SET status = 'succeeded', settled_at = now()`);
  expect(await emit()).toBe('inserted');
});

it.each<[object, string]>([
  [{ dedupeKey: undefined }, 'dedupeUntil is only for a handler with dedupeKey'],
  [{ dedupeUntil: 'completed' }, 'dedupeUntil must be'],
])('stops the start with %j', async (options, message) => {
  await expect(fixture.start([noting('wrong', options)])).rejects.toThrow(message);
});
