// `applyMigrations` with `upTo` can't know whether the caller's transaction goes on to the later steps.
import { applyMigrations, currentVersion } from 'nest-deliveries/migrations';
import type { TestDatabase } from '../support/test-database';
import { until } from '../support/until';
import { type Connection, insertRows, migrateTo, useNeighbours } from './support/neighbours';

const { connect, databaseAt } = useNeighbours();

const versionOf = async (database: TestDatabase): Promise<number> =>
  (await database.query<{ max: number }>('SELECT max(version) FROM deliveries.schema_migrations'))[0]!.max;

const apply = (client: Connection, upTo?: number) =>
  applyMigrations(async (sql, values) => (await client.query(sql, values)).rows, 'deliveries', upTo);

/** Opens a transaction that has recorded an event. Step 47 needs a lock that it holds. */
async function besideWriter(version: number, lockTimeout: string) {
  const database = await databaseAt(version);
  const [migrator, writer] = [await connect(database.url), await connect(database.url)];
  await writer.query(`BEGIN; ${insertRows()}`);
  await migrator.query(`SET lock_timeout = '${lockTimeout}'`);
  const notices: string[] = [];
  migrator.on('notice', ({ message = '' }) => notices.push(message));
  return { database, migrator, writer, notices };
}

it('steps that block no writer are applied beside an open transaction, without a wait', async () => {
  const { database, migrator, notices } = await besideWriter(43, '3s');
  await migrateTo(migrator, 45);
  expect(await versionOf(database)).toBe(45);
  expect(notices.filter((notice) => notice.startsWith('Waiting'))).toEqual([]);
});

it.each([
  [40, 41],
  [40, 46],
  [45, 46],
])('the steps from %i to %i are applied although a table of a later step stays in use', async (from, upTo) => {
  const { database, migrator, writer } = await besideWriter(from, '200ms');
  await writer.query('ROLLBACK; BEGIN; LOCK deliveries.deliveries IN ROW EXCLUSIVE MODE');
  await migrateTo(migrator, upTo);
  expect(await versionOf(database)).toBe(upTo);
});

it('a step still gives up if its own table stays in use', async () => {
  const { database, migrator, writer } = await besideWriter(45, '200ms');
  await writer.query('SELECT FROM deliveries.webhook_paces');
  await expect(migrateTo(migrator, 46)).rejects.toMatchObject({
    code: '55P03',
    message: expect.stringContaining(`a lock on deliveries.webhook_paces, held by pid ${writer.pid} `),
  });
  expect(await versionOf(database)).toBe(45);
});

it.each([
  [43, 45],
  [45, 46],
])('a transaction that migrates from %i to %i and then on does not deadlock with a writer', async (from, upTo) => {
  const { database, migrator, writer, notices } = await besideWriter(from, '1min');
  await migrator.query('BEGIN');
  const migrated = apply(migrator, upTo).then(() => apply(migrator));
  await until('the migration has waited for a whole turn', () =>
    notices.some((notice) => notice.startsWith('Waiting')),
  );

  // Step 46 locks this table.
  await writer.query('DELETE FROM deliveries.webhook_paces; COMMIT');
  await migrated;
  await migrator.query('COMMIT');

  expect(await versionOf(database)).toBe(currentVersion);
});

it('a transaction that went ahead without the locks of later steps does not hold its own for another long wait', async () => {
  const { migrator, notices } = await besideWriter(45, '3s');
  await migrator.query('BEGIN');
  await apply(migrator, 46);
  notices.length = 0;

  await expect(apply(migrator)).rejects.toMatchObject({ code: '55P03' });
  expect(notices).toEqual([]);
});

it('a step is applied at once if a writer of a later step’s table waits for the caller’s own change', async () => {
  const { database, migrator, writer } = await besideWriter(45, '1h');
  await database.query('CREATE TABLE orders ()');
  await migrator.query('BEGIN; ALTER TABLE orders ADD total integer');
  const written = writer.query('DELETE FROM orders; COMMIT');

  await apply(migrator, 46);
  await migrator.query('COMMIT');
  await written;

  expect(await versionOf(database)).toBe(46);
});
