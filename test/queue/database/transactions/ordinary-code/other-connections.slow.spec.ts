// A write on another connection would stay after the rollback of the transaction that awaits it, and a retry would repeat it.
import { EventEmitter } from 'node:events';
import { TransactionHost } from '@nestjs-cls/transactional';
import { deliveryEvent } from 'nest-deliveries';
import { Propagation, runInTransaction } from 'typeorm-transactional';
import { handlerOf, orderPaid } from '../../../../support/handlers/handlers';
import { gate, until } from '../../../../support/until';
import { outcomeOf, paid, undo, Undone } from '../support';
import { inRunner, Note, useShops, write } from './shop';

const fixture = useShops();
const refusal = /\.spec\.ts:\d+.* on another connection.*\btx\b.*recorder\.outside/;

describe('with TypeORM alone', () => {
  const errors: unknown[] = [];
  const handler = handlerOf(orderPaid, { name: 'a', transactional: true, maxAttempts: 2 }, async (_, { attempt }) => {
    try {
      await notes().insert({ text: `attempt ${attempt}` });
    } catch (error) {
      errors.push(error);
      throw error;
    }
    if (attempt === 1) await undo();
  });
  const rowsUploaded = deliveryEvent('rows_uploaded');
  let importRows: () => Promise<unknown>;
  const importer = handlerOf(rowsUploaded, { name: 'import', transactional: true, maxAttempts: 2 }, async () => {
    await importRows();
  });
  const providers = [handler, importer];
  const shop = fixture.share(() => fixture.start('TypeORM', { providers, typeorm: { cache: true } }));
  const notes = () => shop().dataSource.getRepository(Note);
  const query = (text: string) => shop().dataSource.query(text);

  it("refuses a transactional handler's write through an injected repository", async () => {
    await shop().recorder.emit(paid);

    expect(await fixture.ended()).toMatchObject([{ status: 'failed' }]);
    expect(await fixture.count('notes')).toBe(0);
    expect(errors.map(String)).toEqual([expect.stringMatching(refusal), expect.stringMatching(refusal)]);
  });

  it.each<[string, () => Promise<unknown>]>([
    ['save', () => notes().save({ text: 'new' })],
    ['update', () => notes().update({ text: 'old' }, { text: 'new' })],
    ['a query builder', () => notes().createQueryBuilder().delete().execute()],
    ['Promise.all', () => Promise.all([notes().count(), notes().insert({ text: 'new' })])],
    ['SQL behind a comment', () => query(`/* tag */ -- note\n delete from notes`)],
    ['a common table expression', () => query(`WITH gone AS (DELETE FROM notes RETURNING text) SELECT * FROM gone`)],
    ['a second statement', () => query(`SELECT 1; TRUNCATE notes`)],
    ['dataSource.transaction', () => shop().dataSource.transaction((tx) => tx.insert(Note, { text: 'new' }))],
    ['a QueryRunner', () => inRunner(shop().dataSource, ({ manager }) => manager.insert(Note, { text: 'new' }))],
  ])('refuses a write with %s in recorder.transaction, which stays usable', async (_, change) => {
    await notes().insert({ text: 'old' });
    let refused: unknown;

    await shop().recorder.transaction(async (tx) => {
      try {
        await change();
      } catch (error) {
        refused = error;
      }
      await write(tx, 'order');
    });

    expect(String(refused)).toMatch(refusal);
    expect(await fixture.names()).toEqual(['old', 'order']);
  });

  it('refuses a write in a recorder.transaction that has joined another transaction', async () => {
    const { dataSource, recorder } = shop();
    const nested = () => recorder.transaction(() => notes().insert({ text: 'new' }));

    await expect(recorder.transaction(nested)).rejects.toThrow(refusal);
    await expect(dataSource.transaction(nested)).rejects.toThrow(refusal);
  });

  it.each<[string, (text: string) => Promise<unknown>]>([
    ['save', (text) => notes().save({ text })],
    [
      'an insert after a read',
      (text) =>
        notes()
          .count()
          .then(() => notes().insert({ text })),
    ],
    ['dataSource.transaction', (text) => shop().dataSource.transaction((tx) => tx.save(Note, { text }))],
  ])("refuses every item of a handler's Promise.all with %s, also after the rollback", async (_, save) => {
    const items: Promise<unknown>[] = [];
    importRows = () => {
      const started = Array.from({ length: 30 }, (__, row) => save(`row ${items.length + row}`));
      items.push(...started);
      return Promise.all(started);
    };

    await shop().recorder.emit(rowsUploaded());

    expect(await fixture.ended()).toMatchObject([{ status: 'failed' }]);
    await Promise.allSettled(items);
    expect([items.length, await fixture.count('notes')]).toEqual([60, 0]);
  });

  it('after a refusal that a nested call has caught, passes only reads and recorder.outside', async () => {
    const { recorder, dataSource } = shop();
    const ended = gate();
    await dataSource.queryResultCache!.synchronize();
    const later = (work: () => Promise<unknown>) => outcomeOf(ended.passed.then(work));

    const listeners = await recorder.transaction(async () => {
      await outcomeOf(recorder.transaction(() => notes().insert({ text: 'first' })));
      return [
        later(() => notes().insert({ text: 'second' })),
        later(() => notes().find({ cache: { id: 'later', milliseconds: 1 } })),
        later(() => recorder.outside(() => notes().insert({ text: 'outside' }))),
      ];
    });
    ended.open();

    expect((await Promise.all(listeners)).map(String)).toEqual([
      expect.stringMatching(/another connection/),
      'resolved',
      'resolved',
    ]);
    expect(await fixture.names()).toEqual(['outside']);
    await query('DELETE FROM "query-result-cache"');
  });

  it('lets reads pass, also those that fill the query cache', async () => {
    await shop().dataSource.queryResultCache!.synchronize();

    await shop().recorder.transaction(async () => {
      await notes().find({ cache: true });
      await query(`SELECT text AS "update", 'x; DELETE FROM notes' FROM notes FOR UPDATE`);
      await query(`WITH locked AS (SELECT text FROM notes FOR UPDATE OF notes) TABLE locked`);
    });

    expect(await fixture.count('"query-result-cache"')).toBe(1);
  });

  it('lets writes pass that nothing awaits, or that recorder.outside starts', async () => {
    const floating: Promise<unknown>[] = [];
    const log = (text: string) => void floating.push(notes().save({ text }));
    const events = new EventEmitter().on('placed', log);
    shop().dataSource.subscribers.push({
      afterInsert: ({ entity }) => void (entity.text === 'order' && log('subscriber')),
    });
    fixture.onCleanup(() => void shop().dataSource.subscribers.pop());

    const request = shop().recorder.transaction(async (tx) => {
      events.emit('placed', 'listener');
      await tx.save(Note, { text: 'order' });
      await shop().recorder.outside(() => notes().save({ text: 'outside' }));
      await until('the rows are written', async () => (await fixture.count('notes')) === 3);
      await undo();
    });

    await expect(request).rejects.toThrow(Undone);
    await Promise.all(floating);
    expect(await fixture.names()).toEqual(['listener', 'outside', 'subscriber']);
  });
});

it("lets writes pass with nestedTransactions: 'separate'", async () => {
  const { recorder } = await fixture.start('TypeORM', { run: [], nestedTransactions: 'separate' });

  await outcomeOf(recorder.transaction(() => recorder.transaction((tx) => tx.insert(Note, { text: 'a' })).then(undo)));

  expect(await fixture.names()).toEqual(['a']);
});

it('with typeorm-transactional, lets the propagations pass that leave the transaction', async () => {
  const { recorder, dataSource } = await fixture.start('typeorm-transactional', { run: [] });
  const propagations = [Propagation.NESTED, Propagation.NOT_SUPPORTED, Propagation.REQUIRES_NEW];

  for (const propagation of [...propagations, Propagation.REQUIRED]) {
    const insert = () => dataSource.getRepository(Note).insert({ text: propagation });
    await outcomeOf(recorder.transaction(() => runInTransaction(insert, { propagation }).then(undo)));
  }

  expect(await fixture.names()).toEqual(propagations);
});

it('with nestjs-cls, lets those pass too, but refuses an injected repository in a method that joins', async () => {
  const { recorder, dataSource, module } = await fixture.start('TypeORM with nestjs-cls', { run: [] });
  const host = module.get<TransactionHost<any>>(TransactionHost);
  const propagations = [Propagation.NOT_SUPPORTED, Propagation.REQUIRES_NEW];

  for (const propagation of propagations) {
    const insert = () => host.tx.insert(Note, { text: propagation });
    await outcomeOf(recorder.transaction(() => host.withTransaction(propagation as never, insert).then(undo)));
  }
  const injected = () => host.withTransaction(() => dataSource.getRepository(Note).insert({ text: 'injected' }));

  await expect(recorder.transaction(injected)).rejects.toThrow(refusal);
  expect(await fixture.names()).toEqual(propagations);
});
