import { DeliveryOperations, DeliveryRecorder, OrderedPurgeError } from 'nest-deliveries';
import { stubRecorder } from 'nest-deliveries/testing';
import { openers } from '../../../support/clients/clients';
import { startWith } from '../../../support/clients/plain-app';
import { handlerOf, orderPaid } from '../../../support/handlers/handlers';
import { outcomeOf, paid, undo, Undone, useNotes } from './support';

const fixture = useNotes();
const key = ({ orderId }: { orderId: string }) => orderId;
const recipient = ({ orderId }: { orderId: string }) => ({ orderId });
const latest = handlerOf(orderPaid, { name: 'latest', latestOnly: key, recipient });
const ordered = handlerOf(orderPaid, { name: 'ordered', orderingKey: key, recipient });
const second = orderPaid({ orderId: '2' });

async function start(name: 'knex' | 'sequelize' | 'pg' | 'typeorm', handlers = [latest]) {
  const client = fixture.keep(await openers(require)[name](fixture.database.url));
  const transaction = (run: (tx: any) => Promise<unknown>) => client.transaction(run);
  const app = fixture.keep(await startWith(fixture.database.url, handlers, { transaction, workers: 0 }));
  const recorder = app.get(DeliveryRecorder);
  return {
    recorder,
    transaction,
    batch: (work: (tx: any) => Promise<unknown>) => transaction((tx) => recorder.batch(tx, () => work(tx))),
    purge: (tx: any, channel = 'handlers') =>
      app.get(DeliveryOperations).purge(tx, channel, { recipient: { orderId: '1' } }),
  };
}

async function storedOrders(): Promise<string[]> {
  const all = "SELECT payload->>'orderId' AS id FROM deliveries.deliveries ORDER BY 1";
  return (await fixture.database.query<{ id: string }>(all)).map(({ id }) => id);
}

describe('a callback that commits', () => {
  it.each([true, false])('stores the deliveries with keys in a batch of Knex; awaited: %s', async (isAwaited) => {
    const { recorder, transaction } = await start('knex', [latest, ordered]);
    await transaction(async (tx) => {
      let committed: unknown;
      await recorder.batch(tx, async () => {
        await recorder.record(tx, paid);
        committed = tx.commit();
        if (isAwaited) await committed;
      });
      await committed;
    });
    expect(await storedOrders()).toEqual(['1', '1']);
  });

  it('stores them with Sequelize', async () => {
    const { recorder, batch } = await start('sequelize');
    const tx = await ((await batch(async ({ sequelize }) => sequelize)) as any).transaction();
    await recorder.batch(tx, () => recorder.record(tx, paid).then(() => tx.commit()));
    expect(await storedOrders()).toEqual(['1']);
  });

  it('resolves recorder.transaction with Knex only if it has committed', async () => {
    const { recorder } = await start('knex');
    const endWith = (end: (tx: any) => unknown) =>
      recorder.transaction(async (tx) => {
        await end(tx);
        return 'result';
      });
    expect(await endWith((tx) => recorder.emit(paid).then(() => tx.commit()))).toBe('result');
    await expect(endWith((tx) => recorder.emit(second).then(() => tx.rollback()))).rejects.toThrow('tx.rollback()');
    await expect(endWith((tx) => tx.raw('SELECT 1 / 0').catch(() => tx.commit()))).rejects.toThrow('aborted');
    expect(await storedOrders()).toEqual(['1']);
  });

  it.each(['pg', 'knex'] as const)('is told what a COMMIT in plain SQL has lost, with %s', async (name) => {
    const { recorder, batch } = await start(name);
    let eventId = '';
    const { message } = await outcomeOf(
      batch(async (tx) => {
        ({ eventId } = await recorder.record(tx, paid));
        await tx[name === 'pg' ? 'query' : 'raw']('COMMIT');
      }),
    );
    expect(message).toMatch(new RegExp(`not stored.*${eventId}`));
  });
});

describe.each(['knex', 'typeorm'] as const)('purge, with %s', (name) => {
  const shared = fixture.share(() => start(name));

  it('deletes what the same batch has recorded before, and nothing else', async () => {
    const { recorder, batch, purge } = shared();
    await batch(async (tx) => {
      await recorder.record(tx, [paid, second]);
      expect(await purge(tx, 'email.handlers')).toBe(0);
      expect(await Promise.all([purge(tx), purge(tx)])).toEqual([1, 0]);
      await recorder.record(tx, second);
    });
    expect(await storedOrders()).toEqual(['2', '2']);
  });

  it('loses nothing if its savepoint is rolled back', async () => {
    const { recorder, purge } = shared();
    await recorder.transaction(async () => {
      await recorder.emit([paid, second]);
      const undone = recorder.transaction(async (tx) => {
        expect(await purge(tx)).toBe(1);
        await undo();
      });
      await expect(undone).rejects.toThrow(Undone);
    });
    expect(await storedOrders()).toEqual(['1', '2']);
  });

  it('leaves an ordered delivery of the same batch, and refuses it afterwards', async () => {
    const { recorder, purge } = await start(name, [ordered, latest]);
    await recorder.transaction(async (tx) => {
      await recorder.emit(paid);
      expect(await purge(tx)).toBe(1);
    });
    await expect(recorder.transaction((tx) => purge(tx))).rejects.toThrow(OrderedPurgeError);
    expect(await storedOrders()).toEqual(['1']);
  });
});

it('refuses a second event, but not the index that map passes', async () => {
  for (const recorder of [(await start('pg')).recorder, stubRecorder()] as any[]) {
    await expect(recorder.emit(paid, second)).rejects.toThrow('one list');
    await expect(recorder.emit([paid], [second])).rejects.toThrow('one list');
    await expect(recorder.transaction((tx: object) => recorder.record(tx, paid, second))).rejects.toThrow('one list');
    await Promise.all([paid, second].map<Promise<unknown>>(recorder.emit.bind(recorder)));
  }
  expect(await storedOrders()).toEqual(['1', '2']);
});
