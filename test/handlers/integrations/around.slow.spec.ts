import { AsyncLocalStorage } from 'node:async_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Type } from '@nestjs/common';
import {
  type AroundHandler,
  DeliveriesModule,
  deliveryEvent,
  DeliveryRecorder,
  failed,
  skipped,
} from 'nest-deliveries';
import { received, WebhookInbox, WebhooksModule } from 'nest-deliveries/webhooks';
import { Pool } from 'pg';
import { DataSource } from 'typeorm';
import { keyringOf } from '../../support/webhooks/inbox-app';
import { handlerOf, increment, orderPaid, orders, useHandlers } from '../../support/handlers/handlers';
import { hostDatabase, rarePolls, startApp, testPace } from '../../support/deliveries-app';
import { record } from '../../support/fixture';
import { gate, until } from '../../support/until';
import { controlSendTimeout } from '../../support/waits';
import { emailHandlerOf, mailer, once } from './support';

const fixture = useHandlers();
const attempted = () =>
  until('every delivery has an outcome', async () => {
    const all = await fixture.deliveries();
    return all.every(({ status, error }) => status !== 'pending' || error) && all;
  });

it('wraps plain, transactional, email and inbox handlers, and sees what they throw', async () => {
  const context = new AsyncLocalStorage<string>();
  const seen: Record<string, object> = {};
  const fail = () => Promise.reject(new RangeError(`in ${context.getStore()}`));
  const around: AroundHandler = (attempt, run) =>
    context.run(attempt.handler, run).catch(({ message }) => void (seen[message] = attempt));
  const inbox = WebhooksModule.forRoot({ keyring: keyringOf('a'), receive: { orders: { broker: true } } });
  const app = await fixture.start(
    [
      handlerOf(orderPaid, { name: 'plain' }, fail),
      handlerOf(orderPaid, { name: 'ledger', transactional: true }, fail),
      handlerOf(received('orders'), { name: 'inbox' }, fail),
      emailHandlerOf('receipt', fail),
    ],
    { ...once, handlers: { around }, imports: [...mailer(), inbox] },
  );
  await record(app, ...orders(1));
  await app.module.get(WebhookInbox).store({ source: 'orders', id: 'm1', kind: 'paid', body: Buffer.from('[1]') });

  // An error that `around` swallows is still a failure.
  expect(await attempted()).toMatchObject(Array(4).fill({ status: 'pending', error: 'RangeError' }));
  const ofEvent = { payload: { orderId: '0' }, attempt: 1, event: { type: 'order_paid' } };
  expect(seen).toMatchObject({
    'in plain': { ...ofEvent, delivery: { channel: 'handlers' } },
    'in ledger': ofEvent,
    'in receipt': ofEvent,
    'in inbox': { payload: [1], message: { id: 'm1', kind: 'paid' } },
  });
  expect(fixture.errors).toHaveLength(4);
});

const bug = () => Promise.reject(new TypeError('a bug'));

describe('a plain handler', () => {
  let current: AroundHandler;
  const callCurrent: AroundHandler = (attempt, run) => current(attempt, run);
  const withHandler = fixture.shareHandler((run) =>
    fixture.start([handlerOf(orderPaid, { name: 'crm' }, run)], {
      ...once,
      ...rarePolls,
      handlers: { around: callCurrent },
    }),
  );

  it.each<[string, AroundHandler, () => unknown, number, string, string | null]>([
    ['drops the result', async (_, run) => void (await run()), () => failed('no'), 1, 'failed', 'no'],
    ['does not wait', (_, run) => void run(), bug, 1, 'pending', 'TypeError'],
    ['calls run twice', (_, run) => run().then(run), () => 0, 1, 'succeeded', null],
    ['never calls run', () => undefined, bug, 0, 'pending', 'DeliveriesOptionsError'],
    [
      'calls run too late',
      (_, run) => void setImmediate(() => void run()),
      bug,
      0,
      'pending',
      'DeliveriesOptionsError',
    ],
    ['skips', () => skipped('tenant_gone'), bug, 0, 'succeeded', 'tenant_gone'],
    ['turns an error into an outcome', (_, run) => run().catch(() => failed('bug')), bug, 1, 'failed', 'bug'],
    ['throws first', () => JSON.parse('{'), bug, 0, 'pending', 'SyntaxError'],
  ])('stores what happened if around %s', async (_, around, work, calls, status, error) => {
    const handle = jest.fn(work);
    const app = withHandler(handle);
    current = around;
    await record(app, ...orders(1));
    expect(await attempted()).toMatchObject([{ status, error }]);
    expect(handle).toHaveBeenCalledTimes(calls);
  });
});

it('repeats neither a commit nor an email if around throws afterwards', async () => {
  const app = await fixture.start(
    [
      handlerOf(orderPaid, { name: 'ledger', transactional: true }, (_, { tx }) => tx.query(increment)),
      handlerOf(orderPaid, { name: 'plain' }),
      emailHandlerOf('receipt', () => undefined),
    ],
    { ...once, handlers: { around: (_, run) => run().then(bug) }, imports: mailer() },
  );
  await record(app, ...orders(1));
  const unfinished = (await attempted()).filter(({ status }) => status !== 'succeeded');
  expect(unfinished).toMatchObject([{ lane: 'plain', error: 'TypeError' }]);
  expect(await fixture.counter()).toBe(1);
  await until('all three are logged', () => fixture.errors.filter((line) => /around.*a bug/.test(line)).length === 3);
});

it('counts an email as sent if around hangs afterwards', async () => {
  const timeOut = controlSendTimeout();
  const around: AroundHandler = (_, run) =>
    run()
      .then(timeOut)
      .then(() => new Promise(() => undefined));
  const options = { ...once, handlers: { around }, imports: mailer() } as const;
  await record(await fixture.start([emailHandlerOf('receipt', () => undefined)], options), ...orders(1));
  expect(await attempted()).toMatchObject([{ status: 'succeeded', attempts: 1 }]);
});

describe('a transactional job that has waited in around, while an import took the only transaction', () => {
  const importAsked = deliveryEvent<object>('import_asked');
  const countingHandler = (name: string, options = {}) =>
    handlerOf(orderPaid, { name, transactional: true, ...options }, (_, { tx }) => tx.query(increment));

  /** Starts one job of each handler. They call `run` when the import has started. */
  async function startWaiting(handlers: readonly Type[]) {
    const importStarted = gate();
    const importMayEnd = gate();
    const entered: string[] = [];
    const results: string[] = [];
    const around: AroundHandler = async ({ handler, delivery }, run) => {
      if (handler !== 'import') {
        entered.push(delivery.id);
        await importStarted.passed;
        results.push(await run().then(({ type }) => type, String));
      }
      return run();
    };
    const importer = handlerOf(importAsked, { name: 'import', transactional: true, sendTimeout: '5m' }, () => {
      importStarted.open();
      return importMayEnd.passed;
    });
    const options = { sendTimeout: '10s', lease: '15s', handlerTransactions: 1, handlers: { around } } as const;
    const app = await fixture.start([...handlers, importer], { ...once, ...options });
    fixture.keep({ close: async () => importMayEnd.open() });
    await record(app, ...orders(1));
    await until('the jobs wait in around', () => entered.length === handlers.length);
    await record(app, importAsked({}));
    await importStarted.passed;
    return { app, entered, results, endImport: importMayEnd.open };
  }

  it('stays in line beyond its first lease, and uses one attempt', async () => {
    // A renewal of the lease must not make PostgreSQL refuse the success of a serializable transaction.
    const handlers = [countingHandler('ledger'), countingHandler('stock', { isolation: 'SERIALIZABLE' })];
    const { entered, results, endImport } = await startWaiting(handlers);
    const readLeases = () =>
      fixture.database.query<{ endsAt: Date }>(
        `SELECT lease_expires_at AS "endsAt" FROM deliveries.deliveries WHERE lane <> 'import' ORDER BY lane`,
      );
    const firstLeases = await readLeases();
    await until('both leases are renewed, or a job has stopped waiting', async () => {
      const leases = await readLeases();
      return results.length > 0 || leases.every(({ endsAt }, index) => endsAt > firstLeases[index]!.endsAt);
    });
    endImport();

    expect(await attempted()).toMatchObject(Array(3).fill({ status: 'succeeded', attempts: 1, error: null }));
    expect(results).toEqual(['succeeded', 'succeeded']);
    expect(entered).toHaveLength(2);
    expect(await fixture.counter()).toBe(2);
  });

  it('stops waiting when it is cancelled, and leaves the transaction to the next job', async () => {
    const { app, entered, results, endImport } = await startWaiting([countingHandler('ledger')]);
    await app.operations.cancel(entered[0]!, { actor: 'test' });
    await until('run has rejected', () => results.length > 0);
    expect(results).toEqual([expect.stringContaining('The delivery was cancelled')]);

    endImport();
    await record(app, ...orders(1));
    await fixture.ended();
    expect(await fixture.counter()).toBe(1);
  });
});

describe('a transactional job that waits in around', () => {
  /** Far longer than the time after which a waiting job lends its place to the next one. */
  const longWaitMs = 1_000;

  /** Takes a connection of the application's pool for the duration of `work`. */
  type WithConnection = (work: () => Promise<unknown>) => Promise<unknown>;
  type Client = 'TypeORM' | "the module's pool" | 'the option transaction';

  /** Starts an application that has one place for transactional jobs, and records three of them. */
  async function startJobs(
    client: Client,
    around: (run: () => Promise<unknown>, withConnection: WithConnection) => Promise<unknown>,
    poolSize = 10,
  ): Promise<void> {
    const { url } = fixture.database;
    const pool = new Pool({ connectionString: url });
    fixture.onCleanup(() => pool.end());
    const inTransactionOfPool = async (work: (tx: unknown) => Promise<unknown>): Promise<void> => {
      const connection = await pool.connect();
      await connection.query('BEGIN');
      await work(connection);
      await connection.query('COMMIT');
      connection.release();
    };
    const withConnection: Record<Client, WithConnection> = {
      TypeORM: (work) => module.get(DataSource).transaction(work),
      "the module's pool": (work) => recorder.transaction(() => recorder.outside(work)),
      'the option transaction': inTransactionOfPool,
    };
    const deliveries = DeliveriesModule.forRoot({
      ...testPace,
      connection: url,
      handlerTransactions: 1,
      handlers: { around: async (_, run) => void (await around(run, withConnection[client])) },
      ...(client === 'the option transaction' && {
        transaction: inTransactionOfPool,
        standaloneCalls: 'direct' as const,
      }),
    });
    const module = await startApp({
      imports: client === 'TypeORM' ? [hostDatabase(url, { poolSize }), deliveries] : [deliveries],
      providers: [handlerOf(orderPaid, { name: 'ledger', transactional: true })],
    });
    fixture.keep(module);
    const recorder = module.get(DeliveryRecorder);
    await recorder.transaction((tx) => recorder.record(tx, orders(3)));
  }

  const allSucceeded = Array(3).fill({ status: 'succeeded', attempts: 1 });

  // Further jobs would each take a connection too, until the pool has none left for a handler's transaction.
  it.each<Client>(['TypeORM', "the module's pool", 'the option transaction'])(
    'keeps its place while it holds a connection, as for an advisory lock, with %s',
    async (client) => {
      const steps: string[] = [];
      await startJobs(client, (run, withConnection) =>
        withConnection(async () => {
          steps.push('wait');
          await sleep(steps.length === 1 ? longWaitMs : 0);
          steps.push('run');
          return run();
        }),
      );
      expect(await fixture.ended()).toMatchObject(allSucceeded);
      expect(steps).toEqual(['wait', 'run', 'wait', 'run', 'wait', 'run']);
    },
  );

  it('keeps its place before it takes a connection, if an earlier job has called run with one', async () => {
    const steps: string[] = [];
    await startJobs('TypeORM', async (run, withConnection) => {
      steps.push('wait');
      if (steps.length === 3) {
        await sleep(longWaitMs);
      }
      steps.push('run');
      return withConnection(run);
    });
    expect(await fixture.ended()).toMatchObject(allSucceeded);
    expect(steps).toEqual(['wait', 'run', 'wait', 'run', 'wait', 'run']);
  });

  it('lends no more places than the pool has connections to spare, before any job has called run', async () => {
    const steps: string[] = [];
    const poolSize = 3;
    await startJobs(
      'TypeORM',
      async (run, withConnection) => {
        steps.push('wait');
        await sleep(steps.includes('run') ? 0 : longWaitMs);
        steps.push('run');
        // With a third job, the pool would be exhausted for ever.
        return steps.indexOf('run') < poolSize ? withConnection(run) : run();
      },
      poolSize,
    );
    expect(await fixture.ended()).toMatchObject(allSucceeded);
    expect(steps.indexOf('run')).toBeLessThan(poolSize);
  });

  it('lends any number of places after a job has called run without a connection', async () => {
    const thirdJobEntered = gate();
    let entered = 0;
    const poolSize = 2;
    await startJobs(
      'TypeORM',
      async (run) => {
        entered += 1;
        if (entered === 2) {
          await thirdJobEntered.passed;
        } else if (entered === 3) {
          thirdJobEntered.open();
        }
        return run();
      },
      poolSize,
    );
    expect(await fixture.ended()).toMatchObject(allSucceeded);
  });

  it.each<Client>(['TypeORM', "the module's pool"])(
    'lends its place once it has released its connection, with %s',
    async (client) => {
      const secondJobEntered = gate();
      let entered = 0;
      await startJobs(client, async (run, withConnection) => {
        entered += 1;
        if (entered === 1) {
          await withConnection(() => sleep(longWaitMs / 2));
          await secondJobEntered.passed;
        } else {
          secondJobEntered.open();
        }
        return run();
      });
      expect(await fixture.ended()).toMatchObject(allSucceeded);
    },
  );
});

it('refuses an around that is no function', async () => {
  await expect((async () => fixture.start([], { handlers: { around: [] as never } }))()).rejects.toThrow(
    'handlers.around must be a function',
  );
});
