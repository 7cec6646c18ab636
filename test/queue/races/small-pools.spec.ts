import { DedupeConflictError } from 'nest-deliveries';
import type { EntityManager } from 'typeorm';
import { Letters, backendPid, letter } from '../../support/channels/letters';
import { useApp } from '../../support/fixture';
import { gate } from '../../support/until';
import { startDeliveriesApp, type DeliveriesApp, transact } from '../../support/deliveries-app';

// This must not happen: with a small pool, a call inside a transaction that needs a second connection freezes the
// application.

const { database } = useApp({ database: 'shared' });
let app: DeliveriesApp | undefined;

afterEach(async () => {
  await app?.close();
  await database.query('DELETE FROM deliveries.deliveries');
});

/** Every call that is possible in a transaction. */
async function everyCall({ recorder, module }: DeliveriesApp, tx: EntityManager, name: string): Promise<void> {
  module.get(Letters).fanOut = async ({ payload }, given) => {
    const [row] = await given.query<{ pid: number }[]>('SELECT pg_backend_pid() AS pid');
    return (payload as string[]).map((text) => letter(`${text} by ${row!.pid}`));
  };
  await recorder.record(tx, { type: 'letters_written', payload: [`${name} 1`, `${name} 2`] });
  await recorder.record(tx, [{ type: 'letters_written', payload: Array(100).fill(name) }]);
  await recorder.enqueue(tx, Letters, letter(name));
  // Reads the existing delivery of the dedupe key
  await recorder.enqueue(tx, Letters, [
    { ...letter(name), dedupeKey: `${name} once` },
    { ...letter(name), dedupeKey: `${name} once` },
  ]);
  await recorder.enqueue(tx, Letters, { ...letter(name), orderingKey: name });
}

it.each([
  [1, 2],
  [2, 2],
  [1, 0],
])('transactions on all %i connections finish, with %i workers', async (poolSize, workers) => {
  app = await startDeliveriesApp(database.url, [Letters], { workers }, poolSize);
  const { dataSource, recorder } = app;
  const open = gate();
  let opened = 0;
  const all = Array.from({ length: poolSize }, (_, index) =>
    transact(index === 0 ? recorder : dataSource, async (tx) => {
      if ((opened += 1) === poolSize) open.open();
      await open.passed;
      await everyCall(app!, tx, `transaction ${index}`);
    }),
  );
  await Promise.all(all);
  // 2 + 100 from events, 1 plain, 1 with a dedupe key, 1 with an ordering key
  expect(await database.query('SELECT FROM deliveries.deliveries')).toHaveLength(poolSize * 105);
});

it('uses only the caller’s connection while its transaction is open', async () => {
  app = await startDeliveriesApp(database.url, [Letters], { workers: 0, listen: false, runsOperations: false });
  // Client backends only, because PostgreSQL's own processes, such as autovacuum, run at any time.
  const others = (own: number): Promise<object[]> =>
    database.query(
      `SELECT pid, query_start::text, state, query FROM pg_stat_activity
        WHERE datname = current_database() AND backend_type = 'client backend' AND pid NOT IN (pg_backend_pid(), $1) ORDER BY pid`,
      [own],
    );
  await app.dataSource.transaction(async (tx) => {
    const own = await backendPid(tx);
    const before = await others(own);
    await everyCall(app!, tx, 'open');
    const conflict = app!.recorder.enqueue(tx, Letters, { ...letter('another'), dedupeKey: 'open once' });
    await expect(conflict).rejects.toThrow(DedupeConflictError);
    // Connections of the previous test may still be closing.
    expect(before).toEqual(expect.arrayContaining(await others(own)));
  });
});
