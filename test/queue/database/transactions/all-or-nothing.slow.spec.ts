import { EntitySchema, MikroORM } from '@mikro-orm/postgresql';
import { deliveryEvent, DeliveryRecorder } from 'nest-deliveries';
import { DataSource, Repository } from 'typeorm';
import { Propagation, runInTransaction } from 'typeorm-transactional';
import { startWith } from '../../../support/clients/plain-app';
import { handlerOf, orderPaid } from '../../../support/handlers/handlers';
import { record } from '../../../support/fixture';
import { gate } from '../../../support/until';
import { controlSendTimeout } from '../../../support/waits';
import { everyClient, note, outcomeOf, paid, runnerOf, undo, Undone, useNotes } from './support';

const fixture = useNotes();
const orderShipped = deliveryEvent('order_shipped');
const inTransaction = () =>
  fixture.database.query(
    "SELECT query FROM pg_stat_activity WHERE datname = current_database() AND state LIKE 'idle in%' AND application_name NOT LIKE 'nest-deliveries%'",
  );

/** Runs `work` while the savepoint of a listener is open, which then fails. */
const besideFailingListener = (recorder: DeliveryRecorder, work: (tx: any) => unknown) =>
  recorder.transaction(async (tx) => {
    const [begun, written] = [gate(), gate()];
    const listener = outcomeOf(recorder.transaction(() => (begun.open(), written.passed.then(undo))));
    await begun.passed;
    await work(tx);
    written.open();
    await listener;
  });

describe.each(everyClient)('with %s', (name) => {
  const run = runnerOf(name);
  const ordered = handlerOf(orderShipped, { name: 'ordered', orderingKey: () => 'key' });
  const shared = fixture.share(() => fixture.client(name, [ordered], { workers: 0 }));

  it('rejects if a failing listener would undo an event or a write of its caller', async () => {
    const recorder = shared();
    for (const work of [(tx: any) => recorder.record(tx, paid), (tx: any) => run(tx, note('order'))]) {
      await expect(besideFailingListener(recorder, work)).rejects.toThrow(/undone alone.*recorder\.outside/);
    }
    expect(await fixture.stored()).toEqual([]);
  });

  it('rejects if a failed statement was caught, awaited or not', async () => {
    const recorder = shared();
    for (const awaits of [true, false]) {
      const order = recorder.transaction(async (tx) => {
        await run(tx, note('order'));
        const again = outcomeOf(run(tx, note('order')));
        if (awaits) await again;
      });
      await expect(order).rejects.toThrow(/current transaction is aborted|Failed query: SELECT '' AS intact/);
    }
    expect(await fixture.stored()).toEqual([]);
  });

  it('undoes all of a joined call that fails, and nothing else', async () => {
    const recorder = shared();
    await recorder.transaction(async (tx) => {
      const failing = (work: () => unknown) =>
        expect(recorder.transaction(() => run(tx, note('undone')).then(work))).rejects.toBeDefined();
      await run(tx, note('before'));
      await failing(() => run(tx, note('before')));
      await failing(() => outcomeOf(run(tx, note('before'))));

      const [over, begun] = [gate(), gate()];
      let late!: Promise<unknown>;
      await failing(() => ((late = outcomeOf(over.passed.then(() => run(tx, note('late'))))), undo()));
      over.open();
      expect(await late).not.toBe('resolved');

      const inner = () => recorder.transaction(() => (begun.open(), run(tx, note('inner'))));
      await failing(() => Promise.all([inner(), begun.passed.then(undo)]));
      await run(tx, note('after'));
    });
    expect(await fixture.stored()).toEqual(['after', 'before']);
  });

  it('commits the statements and events whose await was forgotten', async () => {
    const recorder = shared();
    let forgotten!: Promise<unknown>;
    await recorder.transaction(async (tx) => {
      forgotten = outcomeOf(
        run(tx, note('a'))
          .then(() => recorder.record(tx, orderShipped()))
          .then(() => run(tx, note('b'))),
      );
    });
    expect(await forgotten).toBe('resolved');
    expect(await fixture.stored()).toEqual(['a', 'b', 'event']);
    expect(await fixture.deliveries()).toHaveLength(1);
  });
});

it("sees the operations of Prisma's models, and tx.query of its TransactionHost", async () => {
  await fixture.database.query(
    'CREATE TABLE IF NOT EXISTS account (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), handle text)',
  );
  const { recorder } = await fixture.application('Prisma and @nestjs-cls/transactional');
  for (const work of [(tx: any) => tx.account.deleteMany(), (tx: any) => tx.query(note('order'))]) {
    await expect(besideFailingListener(recorder, work)).rejects.toThrow(/undone alone/);
  }
  expect(await recorder.transaction((tx: any) => tx.account.findFirst())).toBeNull();
});

it("doesn't commit if a failed call has changed what MikroORM would flush", async () => {
  const Note = new EntitySchema<{ text: string }>({
    name: 'notes',
    properties: { text: { type: 'string', primary: true } },
  });
  const orm = fixture.keep(await MikroORM.init({ clientUrl: fixture.database.url, entities: [Note] }));
  const app = await startWith(fixture.database.url, [], { transaction: (run) => orm.em.fork().transactional(run) });
  const recorder = fixture.keep(app).get(DeliveryRecorder);
  const order = (text: string, flushes: boolean, inner: (em: any) => unknown) =>
    recorder.transaction(async (em: any) => {
      em.create(Note, { text });
      if (flushes) await em.flush();
      await outcomeOf(recorder.transaction(async () => (await inner(em), undo())));
    });
  await expect(order('a', false, (em) => em.flush())).rejects.toThrow(/unflushed/);
  await expect(order('b', true, (em) => em.create(Note, { text: 'undone' }))).rejects.toThrow(/unflushed/);
  await order('c', false, () => undefined);
  await order('d', true, (em) => (em.create(Note, { text: 'undone' }), em.flush()));
  await order('e', true, (em) => em.findAll(Note));
  expect(await fixture.stored()).toEqual(['c', 'd', 'e']);
});

it.each([
  ['returns', () => undefined, /nested tx\.transaction was still open/],
  ['throws', undo, Undone],
])('rolls back if the callback %s while a nested transaction of TypeORM is open', async (_, then, error) => {
  const { recorder } = await fixture.application('TypeORM');
  const [begun, over] = [gate(), gate()];
  const order = recorder.transaction(async (tx) => {
    await tx.query(note('order'));
    void outcomeOf(tx.transaction(() => (begun.open(), over.passed)));
    await begun.passed.then(then);
  });
  await expect(order).rejects.toThrow(error);
  over.open();
  expect(await inTransaction()).toEqual([]);
  expect(await fixture.stored()).toEqual([]);
});

/** Writes in the current transaction of typeorm-transactional, whose version 0.1 patches only repositories. */
const writeWith = (source: DataSource, text: string) =>
  ('manager' in Repository.prototype ? source : source.getRepository(Object)).query(note(text));

it.each(['times out', 'rolls back'])('a REQUIRES_NEW method ends its transaction if its caller %s', async (how) => {
  const [debited, over] = [gate(), gate()];
  const requiresNew = (work: () => Promise<unknown>) =>
    outcomeOf(runInTransaction(work, { propagation: Propagation.REQUIRES_NEW }));
  let late!: Promise<unknown>;
  const options = { name: 'transfer', transactional: true, maxAttempts: 1 } as const;
  const handler = handlerOf(orderPaid, options, async () => {
    const transfer = requiresNew(async () => {
      await writeWith(source, 'debit');
      debited.open();
      await over.passed;
      await writeWith(source, 'credit');
    });
    late = transfer.then(() => requiresNew(() => writeWith(source, 'late')));
    await (how === 'times out' ? transfer : debited.passed.then(undo));
  });
  const app = await fixture.application('typeorm-transactional', [handler]);
  const source: DataSource = app.module.get(DataSource);
  const timeOut = how === 'times out' ? controlSendTimeout() : undefined;
  await record(app, paid);
  await debited.passed.then(timeOut);
  await fixture.ended();
  over.open();
  expect(String(await late)).toMatch(/rolled back or has timed out/);
  expect(await inTransaction()).toEqual([]);
  await writeWith(source, 'unrelated');
  expect(['event unrelated', 'credit debit event unrelated']).toContain((await fixture.stored()).join(' '));
});

it('a joined call keeps its transaction beside a REQUIRES_NEW method, and its timer leaves it at the commit', async () => {
  const { recorder, module } = await fixture.application('typeorm-transactional');
  const write = (text: string) => writeWith(module.get(DataSource), text);
  const [begun, over] = [gate(), gate()];
  const order = recorder.transaction(async () => {
    const joined = recorder.transaction(() => begun.passed.then(() => write('undone')));
    await runInTransaction(() => (begun.open(), joined), { propagation: Propagation.REQUIRES_NEW });
    await undo();
  });
  await expect(order).rejects.toThrow(Undone);
  const later = await recorder.transaction(() =>
    recorder.transaction(async () => [over.passed.then(() => write('later'))]),
  );
  over.open();
  await Promise.all(later);
  expect(await fixture.stored()).toEqual(['later']);
});

it('a REQUIRES_NEW method that is not awaited commits nothing of its caller', async () => {
  const { recorder, module } = await fixture.application('typeorm-transactional');
  const write = (text: string) => writeWith(module.get(DataSource), text);
  const [begun, over] = [gate(), gate()];
  const order = recorder.transaction(async () => {
    const audit = runInTransaction(() => (begun.open(), over.passed.then(() => write('audit'))), {
      propagation: Propagation.REQUIRES_NEW,
    });
    await begun.passed;
    await write('undone');
    await recorder.transaction(() => recorder.emit(paid));
    over.open();
    await audit.then(undo);
  });
  await expect(order).rejects.toThrow(Undone);
  expect(await fixture.stored()).toEqual(['audit']);
});
