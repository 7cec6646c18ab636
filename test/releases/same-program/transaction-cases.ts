// Calls that commit by themselves, in programs that have their own ways to open transactions, and in their tests.
import { AsyncLocalStorage } from 'node:async_hooks';
import { mock } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { TypeOrmModule } from '@nestjs/typeorm';
import { deliveryEvent, DeliveryHandler, DeliveryRecorder } from 'nest-deliveries';
import { stubRecorder } from 'nest-deliveries/testing';
import { Pool, type PoolClient } from 'pg';
import { DataSource, EntityManager } from 'typeorm';
import { openPrisma } from '../../support/clients/prisma';
import type { Readings } from './shop';
import { type App, letter, openApp } from './small-app';
import { keep, outcomeOf, stage, storedDeliveries } from './stage';

const orderPaid = deliveryEvent<string>('order_paid');

class Ledger {
  @DeliveryHandler(orderPaid, { name: 'ledger', orderingKey: () => 'all' })
  book(): void {}
}

const loneCalls: Record<string, (app: App) => Promise<unknown>> = {
  sendMail: ({ queue }) => queue.sendMail(letter),
  'emit with a key': ({ recorder }) => recorder.emit(orderPaid('1')),
};

/** Makes each lone call in `around`, and reads how it has ended and what it has stored. */
async function readLoneCalls(app: App, around = (call: () => Promise<unknown>) => call()): Promise<Readings> {
  const readings: Readings = {};
  for (const [name, call] of Object.entries(loneCalls)) {
    const before = (await storedDeliveries()).length;
    const outcome = await outcomeOf(around(() => call(app)).then(() => 'resolved'));
    readings[name] = `${String(outcome)}, ${(await storedDeliveries()).length - before} stored`;
  }
  return readings;
}

/** Returns an application's own helper for transactions. A nested call joins the outer one. */
function ownTransactions(begin = 'BEGIN') {
  const pool = new Pool({ connectionString: stage.connection });
  keep({ close: () => pool.end() });
  const current = new AsyncLocalStorage<PoolClient>();
  return async <T>(run: (tx: any) => Promise<T>): Promise<T> => {
    if (current.getStore()) return run(current.getStore());
    const tx = await pool.connect();
    try {
      await tx.query(begin);
      const result = await current.run(tx, () => run(tx));
      await tx.query('COMMIT');
      return result;
    } catch (error) {
      await tx.query('ROLLBACK');
      throw error;
    } finally {
      tx.release();
    }
  };
}

const refuse = (): Promise<never> => Promise.reject(new RangeError('The card is refused.'));
const typeorm = () => TypeOrmModule.forRoot({ type: 'postgres', url: stage.connection });

export const transactionCases = {
  'an option transaction that joins a transaction, which is rolled back': async () => {
    const transaction = ownTransactions();
    const app = await openApp({ transaction, standaloneCalls: 'transaction', providers: [Ledger] });
    return readLoneCalls(app, (call) => transaction(() => call().then(refuse)));
  },

  'an option transaction whose setting a constraint needs': async () => {
    const { client } = stage;
    await client.query(
      `ALTER TABLE deliveries.events ADD CONSTRAINT has_tenant CHECK (coalesce(current_setting('app.tenant', true), '') <> '') NOT VALID`,
    );
    keep({ close: () => client.query('ALTER TABLE deliveries.events DROP CONSTRAINT has_tenant') });
    const transaction = ownTransactions(`BEGIN; SET LOCAL app.tenant = 'acme'`);
    return readLoneCalls(await openApp({ transaction, standaloneCalls: 'transaction', providers: [Ledger] }));
  },

  'an option transaction with TypeORM, whose calls a test counts': async () => {
    let dataSource!: DataSource;
    const transaction = mock.fn((run: (tx: any) => Promise<any>) => dataSource.transaction(run));
    const app = await openApp({
      transaction,
      standaloneCalls: 'transaction',
      imports: [typeorm()],
      providers: [Ledger],
    });
    dataSource = app.app.get(DataSource);
    return { ...(await readLoneCalls(app)), calls: transaction.mock.callCount() };
  },

  'an event right after a pause of its handler': async () => {
    const calls: string[] = [];
    class Crm {
      @DeliveryHandler(orderPaid, { name: 'crm' })
      sync(order: string): void {
        calls.push(order);
      }
    }
    const { recorder, tester } = await openApp({ imports: [typeorm()], providers: [Crm], hasWorkers: true });
    const record = (order: string) => recorder.transaction((tx) => recorder.record(tx, orderPaid(order)));
    await record('before');
    await tester.settled({ within: '1m' });
    await tester.operations.pause({ channel: 'handlers', lane: 'crm' }, { actor: 'ada' });
    await record('after');
    await sleep(1_000);
    return { calls, stored: await storedDeliveries() };
  },

  'an awaited email whose transaction has ended': async () => {
    const { app, queue } = await openApp({ imports: [typeorm()] });
    const dataSource = app.get(DataSource);
    const runner = dataSource.createQueryRunner();
    keep({ close: () => runner.release() });
    const send = (tx: EntityManager) => outcomeOf(queue.sendMail(letter, { tx }).then(() => 'resolved'));
    const readings: Readings = { 'without a transaction': await send(dataSource.manager) };
    await runner.startTransaction();
    await runner.query('SELECT 1 / 0').catch(() => undefined);
    readings['after a swallowed error'] = await send(runner.manager);
    await runner.rollbackTransaction();
    readings['after a rollback'] = await send(runner.manager);
    await runner.startTransaction();
    await runner.commitTransaction();
    readings['after a commit'] = await send(runner.manager);
    return { ...readings, stored: await storedDeliveries() };
  },

  'a test that replaces the recorder with its stub': async () => {
    const recorder = stubRecorder();
    const { queue, tester } = await openApp({ override: [DeliveryRecorder, recorder] });
    const outcome = await outcomeOf(queue.sendMail(letter, { group: 'resets' }).then(() => 'resolved'));
    const events = recorder.events.map(({ type, payload }) => [type, (payload as { group: string }).group]);
    return { outcome, events, emails: await tester.queuedEmails(), stored: await storedDeliveries() };
  },

  'a test that spies on TypeORM': async () => {
    const { app, queue } = await openApp({ imports: [typeorm()] });
    const dataSource = app.get(DataSource);
    const readings: Readings = {};
    const work = async () => 'real';
    const stub = mock.method(EntityManager.prototype, 'transaction', async () => 'mocked');
    readings['class'] = await dataSource.transaction(work).finally(() => stub.mock.restore());
    for (const [name, target] of Object.entries({ dataSource, manager: dataSource.manager })) {
      const spy = mock.method(target as EntityManager, 'transaction');
      readings[name] = [await dataSource.transaction(work), spy.mock.calls.map((call) => call.arguments[0] === work)];
      spy.mock.restore();
    }
    const runners = mock.method(dataSource, 'createQueryRunner');
    await queue.sendMail(letter);
    return { ...readings, runners: runners.mock.callCount(), afterwards: await dataSource.transaction(work) };
  },

  'providers that stand in for Prisma': async () => {
    const prisma = openPrisma(stage.connection, require);
    keep({ close: () => prisma.$disconnect() });
    // Services forward to a client in this way, to add methods or to swap the client in a test.
    const forwarding = new Proxy({} as any, {
      has: (own, name) => name in own || name in prisma,
      get: (own, name) => (name in own ? own[name] : (prisma[name]?.bind?.(prisma) ?? prisma[name])),
    });
    const mocked = { $transaction: mock.fn(async () => 'mocked'), $queryRawUnsafe: mock.fn() };
    const clients: Record<string, any> = { forwarding, extended: prisma.$extends({}), mocked };
    await openApp({ providers: Object.entries(clients).map(([provide, useValue]) => ({ provide, useValue })) });
    const readings: Readings = {};
    for (const [name, client] of Object.entries(clients)) {
      readings[name] = await outcomeOf((async () => client.$transaction(async () => 'real', { maxWait: 60_000 }))());
    }
    return { ...readings, calls: mocked.$transaction.mock.callCount() };
  },
} satisfies Record<string, () => Promise<Readings>>;
