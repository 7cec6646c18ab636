import { Logger } from '@nestjs/common';
import { TransactionRequiredError, draftsFrom, type DeliveryEvent, type Transaction } from 'nest-deliveries';
import {
  WebhookConfig,
  WebhookDestination,
  WebhookOutboxes,
  WebhookReceipts,
  WebhooksModule,
  type WebhookOutbox,
} from 'nest-deliveries/webhooks';
import fc from 'fast-check';
import type { Client } from 'pg';
import type { EntityManager, EntitySubscriberInterface } from 'typeorm';
import { Letters, letter, lettersWritten, storedTexts } from '../../support/channels/letters';
import { useApp } from '../../support/fixture';
import { gate, until } from '../../support/until';
import { startDeliveriesApp, type DeliveriesApp, transact } from '../../support/deliveries-app';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { newKeyring, newSigningKey } from '../../support/webhooks/webhooks-app';
import { isLongRun } from '../../support/long-run';

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
/** Its pool has one connection, which is reused as soon as a transaction has released it. */
let app: DeliveriesApp;
let letters: Letters;
let outbox: WebhookOutbox;

beforeAll(async () => {
  const webhooks = WebhooksModule.forRoot({ keyring: newKeyring(), http: { testMode: true } });
  app = await fixture.start([Letters], { workers: 0, imports: [webhooks] }, 1);
  letters = app.module.get(Letters);
  const destination = WebhookDestination.loopbackTest('http://127.0.0.1:9/');
  const config = new WebhookConfig({ namespace: 'school', destination, quota: 100 });
  outbox = await app.module.get(WebhookOutboxes).open(config, newSigningKey(), { workers: 0 });
});

afterEach(async () => {
  jest.restoreAllMocks();
  letters.fanOut = lettersWritten;
  await database.truncate(
    'deliveries.deliveries, deliveries.events, deliveries.delivery_attempts, deliveries.webhook_receipts',
  );
});

const written = (...texts: string[]): DeliveryEvent => ({ type: 'letters_written', payload: texts });
const record = (tx: Transaction, ...texts: string[]): Promise<unknown> => app.recorder.record(tx, written(...texts));
const stored = async (): Promise<string[]> => (await storedTexts(database)).toSorted();

/** Transactions end within a few microtasks. The tests try a call at each of these moments. */
const moments = Array.from({ length: 25 }, (_, index) => index);
const microtasks = async (count: number): Promise<void> => {
  for (let done = 0; done < count; done += 1) await Promise.resolve();
};
class Failed extends Error {}
const failAfter = async (count: number): Promise<never> => {
  await microtasks(count);
  throw new Failed();
};

/** A channel whose fan-out waits until the test calls `answer`. */
function slowChannel(): { asked: Promise<void>; answer: () => void } {
  const asked = gate();
  const answered = gate();
  letters.fanOut = async (event) => {
    asked.open();
    await answered.passed;
    return lettersWritten(event);
  };
  return { asked: asked.passed, answer: () => answered.open() };
}

describe('a transaction that rolls back', () => {
  it.each(['dataSource', 'recorder'] as const)('drops a record() call that was not awaited: %s', async (by) => {
    for (const moment of moments) {
      letters.fanOut = (event) => microtasks(2 * moment).then(() => lettersWritten(event));
      const failed = transact(app[by], (tx) => Promise.all([record(tx, 'lost'), failAfter(moment)]));
      const next = app.dataSource.transaction((tx) => record(tx, 'kept'));
      await expect(failed).rejects.toThrow(Failed);
      await next;
    }
    expect(await stored()).toEqual(moments.map(() => 'kept'));
  });

  it('drops the first record() on a connection, which checks the transaction in PostgreSQL first', async () => {
    for (const moment of moments) {
      const runner = app.dataSource.createQueryRunner();
      const ended = new Promise(
        (resolve) => void runner.connect().then((client: Client) => client.once('end', resolve)),
      );
      await ((await runner.connect()) as Client).end();
      await ended;
      await runner.release();
      const failed = app.dataSource.transaction((tx) => Promise.all([record(tx, 'lost'), failAfter(moment)]));
      await expect(failed).rejects.toThrow(Failed);
    }
    expect(await stored()).toEqual([]);
  });

  it('rejects record() after a ROLLBACK on the client of `pg`, which TypeORM doesn’t see', async () => {
    const runner = app.dataSource.createQueryRunner();
    await runner.startTransaction();
    const client = (await runner.connect()) as Client;
    await record(runner, 'lost');
    await client.query('ROLLBACK');
    const refused = await record(runner, 'lost').catch((error: unknown) => error);
    await runner.rollbackTransaction();
    await runner.release();
    expect(refused).toBeInstanceOf(TransactionRequiredError);
    expect(await stored()).toEqual([]);
  });

  it('rejects a late record(), even if the connection is already in another transaction', async () => {
    const channel = slowChannel();
    let late!: Promise<unknown>;
    const failed = app.dataSource.transaction(async (tx) => {
      late = record(tx, 'lost');
      await channel.asked;
      throw new Failed();
    });
    await expect(failed).rejects.toThrow(Failed);
    await app.dataSource.transaction(async (tx) => {
      channel.answer();
      await expect(late).rejects.toThrow(TransactionRequiredError);
      await expect(late).rejects.toThrow(/wrote nothing\. Await record/);
      await record(tx, 'kept');
    });
    expect(await stored()).toEqual(['kept']);
  });

  const calls: [string, (tx: Transaction) => Promise<unknown>][] = [
    ['record', (tx) => record(tx, 'lost')],
    ['enqueue', (tx) => app.recorder.enqueue(tx, Letters, { ...letter('lost'), dedupeKey: 'k' })],
    [
      'enqueue of a query',
      (tx) =>
        app.recorder.enqueue(
          tx,
          Letters,
          draftsFrom(`SELECT 'a person' AS destination, '{"text": "lost"}'::jsonb AS payload`),
        ),
    ],
    ['purge', (tx) => app.operations.purge(tx, Letters, { recipient: { person: 1 } })],
    ['WebhookOutbox.enqueue', (tx) => outbox.enqueue(tx, 'key', 'kind', Buffer.from('{}'))],
    ['WebhookReceipts.isFirst', (tx) => app.module.get(WebhookReceipts).isFirst(tx, { source: 'a', id: 'b' })],
  ];
  it.each(calls)('rejects calls while ROLLBACK is in progress: %s', async (_, call) => {
    const kept = { ...letter('kept'), recipient: { person: 1 } };
    await app.dataSource.transaction((tx) => app.recorder.enqueue(tx, Letters, kept));
    for (const moment of moments) {
      const runner = app.dataSource.createQueryRunner();
      await runner.startTransaction();
      const rolledBack = runner.rollbackTransaction();
      await microtasks(moment);
      const [called] = await Promise.allSettled([call(runner), rolledBack]);
      expect(called.status === 'fulfilled' || called.reason instanceof TransactionRequiredError).toBe(true);
      await runner.release();
    }
    expect(await database.query(`SELECT payload->>'text' AS text FROM deliveries.deliveries`)).toEqual([
      { text: 'kept' },
    ]);
    expect(await database.query('SELECT FROM deliveries.webhook_receipts')).toEqual([]);
  });
});

it('keeps deliveries with a key that were committed early in recorder.transaction, even if it fails later', async () => {
  const once = (tx: EntityManager, text: string): Promise<unknown> =>
    app.recorder.enqueue(tx, Letters, { ...letter(text), dedupeKey: text, orderingKey: 'k' });
  const failed = app.recorder.transaction(async (tx) => {
    await once(tx, 'first batch');
    await tx.query('COMMIT');
    await tx.query('BEGIN');
    await once(tx, 'second batch');
    await tx.query('COMMIT');
    await tx.query('BEGIN');
    await once(tx, 'lost');
    throw new Failed();
  });
  await expect(failed).rejects.toThrow(Failed);
  expect(await stored()).toEqual(['first batch', 'second batch']);
});

it('keeps payloads out of query logs', async () => {
  const log = jest.spyOn(app.dataSource.logger, 'logQuery');
  const query = draftsFrom(`SELECT 'a person' AS destination, jsonb_build_object('text', $1::text) AS payload`, [
    'private',
  ]);
  await app.dataSource.transaction(async (tx) => {
    await record(tx, 'private');
    await app.recorder.enqueue(tx, Letters, { ...letter('private'), dedupeKey: 'k', orderingKey: 'o' });
    await app.recorder.enqueue(tx, Letters, query);
  });
  expect(await stored()).toEqual(['private', 'private', 'private']);
  expect(log.mock.calls.map(([sql]) => sql)).toEqual(['START TRANSACTION', 'COMMIT']);
});

describe('a savepoint', () => {
  it('that is rolled back drops its own records only', async () => {
    for (const moment of moments) {
      letters.fanOut = (event) => microtasks(2 * moment).then(() => lettersWritten(event));
      await app.dataSource.transaction(async (tx) => {
        await record(tx, 'before');
        const nested = tx.transaction((inner) => Promise.all([record(inner, 'lost'), failAfter(moment)]));
        await expect(nested).rejects.toThrow(Failed);
        await record(tx, 'after');
      });
    }
    expect(await stored()).toEqual([...moments.map(() => 'after'), ...moments.map(() => 'before')]);
  });

  it('that begins during a record() call never splits it: the call is written completely or rejected', async () => {
    const outcomes: string[] = [];
    for (const moment of moments) {
      letters.fanOut = (event) =>
        microtasks(moment).then(() => [
          { ...letter(`${moment} once`), dedupeKey: `${moment}`, orderingKey: 'k' },
          ...lettersWritten(event),
        ]);
      await app.dataSource.transaction(async (tx) => {
        const [recorded] = await Promise.allSettled([
          record(tx, `${moment} plain`),
          tx.transaction(() => failAfter(0)),
        ]);
        if (recorded.status === 'fulfilled') outcomes.push(`${moment} once`, `${moment} plain`);
        expect(recorded.status === 'fulfilled' || recorded.reason instanceof TransactionRequiredError).toBe(true);
      });
    }
    expect(await stored()).toEqual(outcomes.toSorted());
  });

  it('and a transaction in plain SQL are detected', async () => {
    const runner = app.dataSource.createQueryRunner();
    const run = async (...statements: string[]): Promise<void> => {
      for (const statement of statements) await runner.query(statement);
    };
    await run('BEGIN');
    await record(runner, 'a');
    await run('SAVEPOINT "One"');
    const channel = slowChannel();
    const late = record(runner, 'lost');
    await channel.asked;
    await run('-- again\nROLLBACK TO SAVEPOINT "One"');
    channel.answer();
    await expect(late).rejects.toThrow(TransactionRequiredError);
    await record(runner, 'b');
    await run('RELEASE "One"', "SELECT 1; SELECT 'no; COMMIT'", 'DO $$ BEGIN NULL; END; $$');
    await record(runner, 'c');
    await run('SELECT 1; COMMIT');
    await expect(record(runner, 'lost')).rejects.toThrow(/^No transaction is open/);
    await runner.release();
    expect(await stored()).toEqual(['a', 'b', 'c']);
  });
});

describe('a missing await', () => {
  it.each<[string, (work: (tx: EntityManager) => Promise<unknown>) => Promise<unknown>]>([
    ['dataSource.transaction', (work) => app.dataSource.transaction(work)],
    ['recorder.transaction', (work) => app.recorder.transaction(work)],
    ['recorder.batch', (work) => app.dataSource.transaction((tx) => app.recorder.batch(tx, () => work(tx)))],
    ['a nested transaction', (work) => app.dataSource.transaction((tx) => tx.transaction(work))],
    [
      'COMMIT in plain SQL',
      async (work) => {
        const runner = app.dataSource.createQueryRunner();
        await runner.query('BEGIN');
        await work(runner.manager);
        await runner.query('COMMIT');
        await runner.release();
      },
    ],
  ])('loses nothing, because the commit waits for the call: %s', async (_, transaction) => {
    const channel = slowChannel();
    const committed = transaction(async (tx) => {
      void record(tx, 'kept');
      void app.recorder.enqueue(tx, Letters, { ...letter('once'), dedupeKey: 'once' });
      await channel.asked;
    });
    setImmediate(channel.answer);
    await committed;
    expect(await stored()).toEqual(['kept', 'once']);
  });

  it('before a rollback is logged once with advice, but an awaited call is not', async () => {
    const logged = jest.spyOn(Logger.prototype, 'error').mockImplementation();
    const channel = slowChannel();
    let awaited!: Promise<unknown>;
    const failed = app.dataSource.transaction(async (tx) => {
      void record(tx, 'lost');
      awaited = record(tx, 'lost');
      await channel.asked;
      throw new Failed();
    });
    await expect(failed).rejects.toThrow(Failed);
    channel.answer();
    await expect(awaited).rejects.toThrow(TransactionRequiredError);
    await until('it is logged', () => logged.mock.calls.length > 0);
    expect(logged.mock.calls).toEqual([[expect.stringMatching(/^Missing await: .* Await record, enqueue/)]]);
  });

  it('still allows a subscriber to record in beforeTransactionCommit', async () => {
    const subscriber: EntitySubscriberInterface = {
      beforeTransactionCommit: async ({ queryRunner }) => {
        await record(queryRunner, 'from the subscriber');
        void record(queryRunner, 'and without await');
      },
    };
    letters.fanOut = (event) => new Promise((resolve) => setImmediate(() => resolve(lettersWritten(event))));
    app.dataSource.subscribers.push(subscriber);
    await app.dataSource.transaction((tx) => Promise.resolve(void record(tx, 'from the transaction')));
    app.dataSource.subscribers.splice(app.dataSource.subscribers.indexOf(subscriber), 1);
    expect(await stored()).toEqual(['and without await', 'from the subscriber', 'from the transaction']);
  });

  it('still allows a channel to open a savepoint', async () => {
    letters.fanOut = async (event, tx) => {
      await tx.transaction((inner) => inner.query('SELECT 1'));
      return lettersWritten(event);
    };
    await app.dataSource.transaction((tx) => record(tx, 'kept'));
    expect(await stored()).toEqual(['kept']);
  });
});

/**
 * A random step of a transaction. A record that isn't awaited at once is awaited with others at the end of its level,
 * or never.
 */
type Step =
  | { readonly record: 'awaited' | 'together' | 'forgotten'; readonly isKeyed: boolean; readonly takes: number }
  | { readonly nested: 'typeorm' | 'sql'; readonly steps: readonly Step[]; readonly fails: boolean };
interface Plan {
  readonly poolSize: 1 | 2 | 3;
  readonly by: 'dataSource' | 'recorder';
  readonly steps: readonly Step[];
  readonly fails: boolean;
}
const anyFailure = fc.nat(3).map((chance) => chance === 0);
const { steps: anySteps } = fc.letrec<{ steps: Step[]; step: Step }>((tie) => ({
  steps: fc.array(tie('step'), { maxLength: 3 }),
  step: fc.oneof(
    { maxDepth: 2 },
    fc.record({
      record: fc.constantFrom('awaited', 'together', 'forgotten'),
      isKeyed: fc.boolean(),
      takes: fc.nat(40),
    }),
    fc.record({ nested: fc.constantFrom('typeorm', 'sql'), steps: tie('steps'), fails: anyFailure }),
  ),
}));
const anyPlan: fc.Arbitrary<Plan> = fc.record({
  poolSize: fc.constantFrom(1, 2, 3),
  by: fc.constantFrom('dataSource', 'recorder'),
  steps: anySteps,
  fails: anyFailure,
});

/** A record and its result. */
interface Entry {
  readonly text: string;
  /** It may only be rejected if its transaction or an enclosing savepoint is rolled back. */
  readonly isSafe: boolean;
  isRolledBack: boolean;
  error?: unknown;
}

describe('two thousand random transactions', () => {
  const apps: DeliveriesApp[] = [];
  let shared: TestDatabase;
  let texts = 0;

  beforeAll(async () => {
    shared = await createTestDatabase();
    for (const poolSize of [1, 2, 3]) {
      const started = await startDeliveriesApp(shared.url, [Letters], { logAttempts: 'none', workers: 10 }, poolSize);
      started.module.get(Letters).fanOut = async ({ payload }) => {
        const { text, takes, isKeyed } = payload as { text: string; takes: number; isKeyed: boolean };
        // Most races happen within microtasks, the others while PostgreSQL works.
        await microtasks(takes);
        for (let turn = 30; turn < takes; turn += 1) await new Promise(setImmediate);
        return [{ ...letter(text), ...(isKeyed ? { dedupeKey: text } : {}) }];
      };
      apps.push(started);
    }
  });

  afterAll(async () => {
    for (const each of apps) await each.close();
    await shared.drop();
  });

  /** Runs a transaction until it has ended and all its calls have settled. */
  async function play({ poolSize, by, steps, fails }: Plan): Promise<Entry[]> {
    const { recorder, [by]: owner } = apps[poolSize - 1]!;
    const calls: Promise<unknown>[] = [];
    const call = (tx: EntityManager, isSafe: boolean, isKeyed: boolean, takes: number): [Entry, Promise<unknown>] => {
      const entry: Entry = { text: `${(texts += 1)}`, isSafe, isRolledBack: false };
      const recorded = recorder
        .record(tx, { type: 'any', payload: { text: entry.text, isKeyed, takes } })
        .catch((error) => {
          entry.error = error;
        });
      calls.push(recorded);
      return [entry, recorded];
    };
    const playLevel = async (
      tx: EntityManager,
      level: readonly Step[],
      levelFails: boolean,
      entries: Entry[],
    ): Promise<void> => {
      const together: Promise<unknown>[] = [];
      for (const [index, step] of level.entries()) {
        if ('record' in step) {
          const isAwaited = step.record === 'awaited';
          const isSafe = isAwaited || !level.slice(index).some((later) => 'nested' in later);
          const [entry, recorded] = call(tx, isSafe, step.isKeyed, step.takes);
          entries.push(entry);
          if (isAwaited) await recorded;
          else if (step.record === 'together') together.push(recorded);
        } else entries.push(...(await playNested(tx, step)));
      }
      if (levelFails) throw new Failed();
      await Promise.all(together);
    };
    const playNested = async (tx: EntityManager, step: Extract<Step, { nested: string }>): Promise<Entry[]> => {
      const entries: Entry[] = [];
      const work = (inner: EntityManager): Promise<void> => playLevel(inner, step.steps, step.fails, entries);
      if (step.nested === 'sql') await tx.query('SAVEPOINT one');
      await (step.nested === 'sql' ? work(tx) : tx.transaction(work)).catch(async (error: unknown) => {
        if (!(error instanceof Failed)) throw error;
        if (step.nested === 'sql') await tx.query('ROLLBACK TO SAVEPOINT one');
        for (const entry of entries) entry.isRolledBack = true;
      });
      if (step.nested === 'sql') await tx.query('RELEASE SAVEPOINT one');
      return entries;
    };
    const entries: Entry[] = [];
    let ended!: EntityManager;
    await transact(owner, (tx) => {
      ended = tx;
      return playLevel(tx, steps, fails, entries);
    }).catch((error: unknown) => {
      if (!(error instanceof Failed)) throw error;
      for (const entry of entries) entry.isRolledBack = true;
    });
    const [late] = call(ended, false, false, 0);
    await Promise.all(calls);
    expect(late.error).toBeInstanceOf(TransactionRequiredError);
    return [...entries, late];
  }

  it('store and send what they recorded if they commit, and nothing otherwise', async () => {
    const recorded = new Set<string>();
    const together = fc.array(anyPlan, { minLength: 50, maxLength: 50 });
    const keepsTheRule = async (plans: Plan[]): Promise<void> => {
      const entries = (await Promise.all(plans.map(play))).flat();
      const refused = entries.filter(({ error }) => error !== undefined);
      for (const { error } of refused) expect(error).toBeInstanceOf(TransactionRequiredError);
      expect(refused.filter(({ isSafe, isRolledBack }) => isSafe && !isRolledBack)).toEqual([]);
      for (const { text, error, isRolledBack } of entries) if (!error && !isRolledBack) recorded.add(text);
      expect((await storedTexts(shared)).toSorted()).toEqual([...recorded].toSorted());
      const arrived = (): string[] => apps.flatMap(({ module }) => module.get(Letters).texts());
      await until('all of them arrive', () => arrived().length >= recorded.size);
      expect(arrived().toSorted()).toEqual([...recorded].toSorted());
    };
    // fast-check prints the seed. There is no shrinking, because a shorter history rarely shows the same race.
    await fc.assert(fc.asyncProperty(together, keepsTheRule), {
      numRuns: isLongRun ? 100 : 10,
      endOnFailure: true,
    });
  });
});
