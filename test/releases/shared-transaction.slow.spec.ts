// TypeORM runs our migrations and those of the application in one transaction, unless it is told otherwise.
import { currentVersion, deliveriesMigrations } from 'nest-deliveries/migrations';
import { DataSource, type DataSourceOptions, MigrationExecutor, type QueryRunner } from 'typeorm';
import type { TestDatabase } from '../support/test-database';
import { useNeighbours } from './support/neighbours';

const { databaseAt, afterTest } = useNeighbours();

/** The tables of 1.9.0, whose upgrade locks `delivery_handlers`, which recording reads. */
const oldVersion = 65;

type Work = (runner: QueryRunner) => Promise<unknown>;

const migrationOf = (name: string, up: Work) =>
  class {
    readonly name = name;
    readonly up = up;
    async down(): Promise<void> {}
  };
const earlier = (up: Work) => migrationOf('Earlier1700000000000', up);
const later = (up: Work) => migrationOf('Later1900000000000', up);
const fails: Work = (runner) => runner.query('CREATE TABLE invoices (); SELECT 1 / 0');

/** @param listed the version up to which TypeORM's own table lists our steps */
async function dataSourceOf(database: TestDatabase, own: Function[], listed: number, options = {}) {
  const migrations = [...deliveriesMigrations(), ...own];
  const logger = new Proxy({}, { get: () => () => {} });
  const all = { type: 'postgres', url: database.url, migrations, logger, ...options } as DataSourceOptions;
  const dataSource = await new DataSource(all).initialize();
  afterTest(() => dataSource.destroy());
  await dataSource.showMigrations();
  for (const Step of deliveriesMigrations().slice(0, listed)) {
    await database.query('INSERT INTO migrations (timestamp, name) VALUES (right($1, 13)::bigint, $1)', [
      new Step().name,
    ]);
  }
  return dataSource;
}

/** Our tables for which a reader or a writer would wait now. */
const lockedTables = (database: TestDatabase): Promise<object[]> =>
  database.query(`
    SELECT DISTINCT relname FROM pg_locks l JOIN pg_class c ON c.oid = l.relation AND c.relkind = 'r'
     WHERE l.database = (SELECT oid FROM pg_database WHERE datname = current_database())
       AND c.relnamespace = 'deliveries'::regnamespace AND l.mode NOT IN ('AccessShareLock', 'SIReadLock')`);

async function stateOf(database: TestDatabase) {
  const tables = await database.query(`SELECT tablename FROM pg_tables WHERE tablename IN ('orders', 'invoices')`);
  const [ours] = await database
    .query('SELECT max(version) FROM deliveries.schema_migrations')
    .catch(() => [{ max: 'no tables' }]);
  return { version: ours!.max, tables: tables.map(({ tablename }) => tablename) };
}

it.each([
  ['all', 'has listed each earlier step', oldVersion, {}],
  ['all', 'has not listed the steps that the command has applied', 40, {}],
  ['all', 'starts SERIALIZABLE transactions', oldVersion, { isolationLevel: 'SERIALIZABLE' }],
  ['each', 'has listed each earlier step', oldVersion, {}],
] as const)(
  "in the mode '%s', a slow migration of the application keeps none of our tables locked if TypeORM %s",
  async (transaction, _, listed, options) => {
    const database = await databaseAt(oldVersion);
    const seen: unknown[] = [];
    const slow = later(async () => seen.push(await lockedTables(database), await stateOf(database)));
    const dataSource = await dataSourceOf(database, [slow], listed, options);

    expect(await dataSource.runMigrations({ transaction })).toHaveLength(currentVersion - listed + 1);

    expect(seen).toEqual([[], { version: currentVersion, tables: [] }]);
  },
);

it('rolls back a failed migration of the application, keeps ours, and lists them at the next run', async () => {
  const database = await databaseAt(oldVersion);
  const orders = migrationOf('Orders1800000000000', (runner) => runner.query('CREATE TABLE orders ()'));
  const failing = await dataSourceOf(database, [orders, later(fails)], oldVersion);

  await expect(failing.runMigrations()).rejects.toThrow('division by zero');
  expect(await stateOf(database)).toEqual({ version: currentVersion, tables: [] });

  const repaired = await dataSourceOf(database, [orders], 0);
  expect(await repaired.runMigrations()).toHaveLength(currentVersion - oldVersion + 1);
});

it('keeps the role that a subscriber sets in each transaction', async () => {
  const database = await databaseAt(oldVersion);
  let seen: unknown;
  const showRole = later(async (runner) => (seen = await runner.query('SHOW role')));
  const dataSource = await dataSourceOf(database, [showRole], oldVersion);
  const [{ role }] = await dataSource.query('SELECT current_user AS role');
  dataSource.subscribers.push({
    afterTransactionStart: ({ queryRunner }) => queryRunner.query(`SET LOCAL ROLE ${role}`),
  });

  await dataSource.runMigrations();

  expect(seen).toEqual([{ role }]);
});

it('reports why our step has failed, and runs no later migration', async () => {
  const database = await databaseAt(oldVersion);
  await database.query('CREATE TABLE deliveries.delivery_waitlists ()');
  const orders = later((runner) => runner.query('CREATE TABLE orders ()'));
  const dataSource = await dataSourceOf(database, [orders], oldVersion);

  await expect(dataSource.runMigrations()).rejects.toThrow('"delivery_waitlists" already exists');

  expect(await stateOf(database)).toEqual({ version: 70, tables: [] });
});

describe('commits nothing early', () => {
  it('in a first installation', async () => {
    const database = await databaseAt(0);
    const dataSource = await dataSourceOf(database, [later(fails)], 0);

    await expect(dataSource.runMigrations()).rejects.toThrow('division by zero');

    expect(await stateOf(database)).toEqual({ version: 'no tables', tables: [] });
  });

  it('after a migration of the application', async () => {
    const database = await databaseAt(oldVersion);
    const orders = earlier((runner) => runner.query('CREATE TABLE orders ()'));
    const dataSource = await dataSourceOf(database, [orders, later(fails)], oldVersion);

    await expect(dataSource.runMigrations()).rejects.toThrow('division by zero');

    expect(await stateOf(database)).toEqual({ version: oldVersion, tables: [] });
  });

  it.each(['SELECT pg_advisory_xact_lock(7)', 'LOCK migrations IN EXCLUSIVE MODE'])(
    'in a transaction that keeps other processes out with %s',
    async (lock) => {
      const database = await databaseAt(oldVersion);
      const dataSource = await dataSourceOf(database, [later(fails)], oldVersion);

      const migrated = dataSource.transaction(async ({ queryRunner }) => {
        await queryRunner!.query(lock);
        await new MigrationExecutor(dataSource, queryRunner).executePendingMigrations();
      });

      await expect(migrated).rejects.toThrow('division by zero');
      expect(await stateOf(database)).toEqual({ version: oldVersion, tables: [] });
    },
  );
});
