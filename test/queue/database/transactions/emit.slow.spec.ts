import { ScheduleModule } from '@nestjs/schedule';
import {
  DeliveriesModule,
  deliveriesToken,
  DeliveryRecorder,
  DeliveryChannel,
  type DeliveryEvent,
  draftsFrom,
  InvalidDraftError,
  succeeded,
} from 'nest-deliveries';
import { stubRecorder } from 'nest-deliveries/testing';
import { Client } from 'pg';
import { handlerOf, orderPaid } from '../../../support/handlers/handlers';
import { startApp } from '../../../support/deliveries-app';
import { gate } from '../../../support/until';
import { outcomeOf, paid, undo, Undone, useNotes } from './support';

const fixture = useNotes();
const plain = handlerOf(orderPaid, { name: 'plain' });

const textOf = (query: any): string => query.text ?? query;

/** The statements on the connection that `work` records on. */
async function roundTrips(work: () => Promise<unknown>): Promise<number> {
  const spy = jest.spyOn(Client.prototype, 'query');
  await work();
  const { calls, contexts } = spy.mock;
  const used = contexts[calls.findIndex((call) => /record_(one|many)/.test(textOf(call[0])))];
  const trips = contexts.filter((client) => client === used).length;
  spy.mockRestore();
  return trips;
}

@DeliveryChannel({ name: 'reading', maxAge: '1d' })
class Reading {
  async deliveries({ type }: DeliveryEvent, tx: any) {
    if (type === 'queried') return draftsFrom(`SELECT 'a' AS destination, '{}'::jsonb AS payload`);
    return type === 'read' ? [{ destination: 'a', payload: await tx.query('SELECT value FROM counter') }] : [];
  }
  async send() {
    return succeeded();
  }
}

it.each(['TypeORM', 'pg', 'Prisma', 'typeorm-transactional'] as const)(
  'takes one round trip outside a transaction and wakes the workers, with %s',
  async (name) => {
    const { recorder } = await fixture.application(name, [plain, Reading], { pollInterval: '30m' });
    expect(await roundTrips(() => recorder.emit(paid))).toBe(1);
    await fixture.ended();
    expect(await roundTrips(() => recorder.emit([paid, { ...paid, subject: 'order 1' }]))).toBe(1);
    expect(await fixture.ended()).toMatchObject(Array(3).fill({ status: 'succeeded' }));
  },
);

it.each(['typeorm', 'pg', 'knex', 'kysely', 'sequelize'] as const)(
  'adds no check to a transaction of %s in which nothing fails',
  async (name) => {
    const recorder = await fixture.client(name, [plain], { workers: 0 });
    const order = () => recorder.transaction((tx) => recorder.record(tx, paid));
    await order();
    // BEGIN, entering a transaction that has not written, the insert and COMMIT.
    expect(await roundTrips(order)).toBe(4);
  },
);

it('opens a transaction for keys, queries and channels that read', async () => {
  const ordered = handlerOf(orderPaid, { name: 'ordered', orderingKey: () => 'key' });
  const { recorder } = await fixture.application('TypeORM', [ordered, Reading]);
  const inserted = { deliveries: [{ state: 'inserted' }] };
  expect(await recorder.emit(paid)).toMatchObject(inserted);
  expect(await recorder.emit({ type: 'queried' })).toMatchObject({ queried: 1 });
  expect(await recorder.emit([paid, { type: 'read' }])).toMatchObject([inserted, inserted]);
  for (let n = 0; n < 2; n += 1) expect(await recorder.emit({ type: 'read' })).toMatchObject(inserted);
  expect(await recorder.emit([])).toEqual([]);
  expect(await fixture.ended()).toHaveLength(6);
  expect(await fixture.stored()).toHaveLength(6);
});

it('rejects invalid input like record, and stores nothing', async () => {
  const { recorder } = await fixture.application('TypeORM', [plain]);
  for (const given of [
    undefined,
    'order_paid',
    { type: '' },
    [paid, null],
    [paid, { type: 'a', payload: 1n }],
  ] as never[]) {
    const expected = await outcomeOf(recorder.transaction((tx) => recorder.record(tx, given)));
    expect(expected).toBeInstanceOf(InvalidDraftError);
    await expect(recorder.emit(given)).rejects.toEqual(expected);
    await recorder.transaction(() => expect(recorder.emit(given)).rejects.toEqual(expected));
  }
  expect(await fixture.stored()).toEqual([]);
});

it('commits with its transaction without await, stands alone after a commit, and is refused after a rollback', async () => {
  const { recorder } = await fixture.application('Prisma', [plain]);
  const over = gate();
  const later: Promise<unknown>[] = [];
  const order = (then: () => unknown) =>
    recorder.transaction(async () => {
      void recorder.emit(paid);
      later.push(outcomeOf(over.passed.then(() => recorder.emit(paid))).then(String));
      await then();
    });
  await order(() => undefined);
  await outcomeOf(order(undo));
  expect(await fixture.stored()).toHaveLength(1);
  over.open();
  expect(await Promise.all(later)).toEqual(['resolved', expect.stringContaining('recorder.outside')]);
  expect(await fixture.stored()).toHaveLength(2);
});

it('each module has its own transactions and mode, and outside leaves those of all', async () => {
  const common = { connection: fixture.database.url, metrics: false } as const;
  const named = DeliveriesModule.forRoot({
    ...common,
    name: 'billing',
    schema: 'billing',
    nestedTransactions: 'separate',
  });
  const app = fixture.keep(
    await startApp({ imports: [ScheduleModule.forRoot(), DeliveriesModule.forRoot(common), named] }),
  );
  const shop = app.get<DeliveryRecorder>(deliveriesToken(DeliveryRecorder));
  const billing = app.get<DeliveryRecorder>(deliveriesToken(DeliveryRecorder, 'billing'));
  for (const recorder of [shop, billing]) {
    const work = async () => {
      await recorder.emit({ type: 'undone' });
      await recorder.transaction(() => recorder.emit({ type: 'nested' }));
      await billing.outside(() => recorder.emit({ type: 'outside' }));
      await undo();
    };
    await expect(recorder.transaction(work)).rejects.toThrow(Undone);
  }
  const typesIn = (schema: string) => fixture.database.query(`SELECT type FROM ${schema}.events ORDER BY 1`);
  expect(await typesIn('deliveries')).toEqual([{ type: 'outside' }]);
  expect(await typesIn('billing')).toEqual([{ type: 'nested' }, { type: 'outside' }]);
});

it('stubRecorder has emit and outside', async () => {
  const recorder = stubRecorder();
  expect(await recorder.outside(() => recorder.emit([paid]))).toHaveLength(1);
  expect(recorder.events).toEqual([paid]);
});

it('records events without a payload in a transaction that turns off triggers, as seed scripts do', async () => {
  const { recorder } = await fixture.application('TypeORM', [plain]);
  await recorder.transaction(async (tx: any) => {
    await tx.query('SET LOCAL session_replication_role = replica');
    await recorder.emit({ type: paid.type });
    await recorder.emit([{ type: paid.type }, paid]);
  });
  expect(await fixture.ended()).toMatchObject(Array(3).fill({ status: 'succeeded' }));
});
