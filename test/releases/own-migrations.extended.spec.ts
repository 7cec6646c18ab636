import { drizzle } from 'drizzle-orm/node-postgres';
import { migrate as migrateWithDrizzle } from 'drizzle-orm/node-postgres/migrator';
import { currentVersion, deliveriesMigrations, migrationScript } from 'nest-deliveries/migrations';
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DataSource, type MigrationInterface, type QueryRunner } from 'typeorm';
import { createTestDatabase, type TestDatabase } from '../support/test-database';
import { readFixture } from './support/fixture';
import { installationOf } from './support/installation';
import { insertRows, migrateTo, useNeighbours } from './support/neighbours';
import { describeSchema } from './support/schema';
import { lastRelease } from '../support/releases/checkout';
import { firstInCi, isLongRun } from '../support/long-run';

const { connect, databaseAt, afterTest } = useNeighbours();
const script = migrationScript('deliveries');

let newest: string[];
beforeAll(async () => {
  const database = await createTestDatabase();
  newest = await describeSchema(database);
  await database.drop();
});

const rowsOf = (database: TestDatabase): Promise<object[]> => database.query('SELECT id FROM deliveries.deliveries');
const hasTable = async (database: TestDatabase, name: string): Promise<unknown> =>
  (await database.query('SELECT to_regclass($1) IS NOT NULL AS found', [name]))[0]!.found;

async function withDrizzle(database: TestDatabase, ...files: string[]): Promise<void> {
  const migrationsFolder = mkdtempSync(join(tmpdir(), 'drizzle-'));
  afterTest(() => rmSync(migrationsFolder, { recursive: true }));
  const entries = files.map((sql, idx) => {
    writeFileSync(join(migrationsFolder, `${idx}.sql`), sql);
    return { idx, when: idx + 1, tag: String(idx), breakpoints: true };
  });
  mkdirSync(join(migrationsFolder, 'meta'));
  writeFileSync(join(migrationsFolder, 'meta/_journal.json'), JSON.stringify({ entries }));
  await database.query('DROP SCHEMA IF EXISTS drizzle CASCADE');
  await migrateWithDrizzle(drizzle(await connect(database.url)), { migrationsFolder });
}

const withPsql = async ({ url }: TestDatabase, input: string): Promise<unknown> =>
  execFileSync('psql', ['-X', '-v', 'ON_ERROR_STOP=1', url], { input, stdio: 'pipe' });

describe('the printed SQL', () => {
  // Depending on its version, Prisma sends a migration as one query, or statement by statement like psql.
  it.each([
    ['as one query', (database: TestDatabase, sql: string) => database.query(sql)],
    ['statement by statement', withPsql],
    ['as a migration of Drizzle', withDrizzle],
  ])('can be run again after a reset of public, %s', async (_, run) => {
    const database = await databaseAt(0);
    await run(database, script);
    await database.query(insertRows());
    await database.query('DROP SCHEMA public CASCADE; CREATE SCHEMA public');
    await run(database, script);
    expect(await describeSchema(database)).toEqual(newest);
    expect(await rowsOf(database)).toHaveLength(1);
  });

  // CI leaves out the versions before the last release.
  it('applies what is missing at every earlier version', async () => {
    const releasedVersion = readFixture(lastRelease).rows.schema_migrations!.length;
    const database = await databaseAt(0);
    const client = await connect(database.url);
    for (let version = 1; version <= currentVersion; version += 1) {
      await migrateTo(client, version);
      if (!isLongRun && version < releasedVersion) continue;
      await database.query(`BEGIN; ${script}`);
      expect({ version, schema: await describeSchema(database) }).toEqual({ version, schema: newest });
      await database.query('ROLLBACK');
    }
  });

  it('upgrades the tables of 0.1.0', async () => {
    const old = await installationOf('0.1.0');
    afterTest(() => old.close());
    await old.database.query(script);
    await old.expectWhole();
    expect(await describeSchema(old.database)).toEqual(newest);
  });

  it('with --from, accepts later versions, and stops without tables', async () => {
    const database = await databaseAt(0);
    await expect(database.query(migrationScript('deliveries', 3))).rejects.toThrow('is at version 0');
    await migrateTo(await connect(database.url), 7);
    await database.query(migrationScript('deliveries', 3));
    expect(await describeSchema(database)).toEqual(newest);
  });

  it('does not commit the transaction of the tool that runs it', async () => {
    const database = await databaseAt(0);
    await expect(withDrizzle(database, 'CREATE TABLE orders ()', script, 'SELECT 1 / 0')).rejects.toThrow('1 / 0');
    expect([await hasTable(database, 'orders'), await hasTable(database, 'deliveries.events')]).toEqual([false, false]);
  });

  it.each([
    [13, 'deliveries.webhook_messages, deliveries.webhook_receipts'],
    [64, 'deliveries.deliveries'],
  ])('from version %i on, does not wait for a transaction that writes %s', async (version, tables) => {
    const database = await databaseAt(version);
    await (await connect(database.url)).query(`BEGIN; LOCK ${tables} IN ROW EXCLUSIVE MODE`);
    await database.query(`SET lock_timeout = '1s'; ${script}`);
    expect(await describeSchema(database)).toEqual(newest);
  });

  it.each(firstInCi([13, 21, 25]))(
    'lets a transaction that has recorded end before it changes the events of version %i',
    async (version) => {
      const database = await databaseAt(version);
      const recording = await connect(database.url);
      await recording.query(`BEGIN; ${insertRows()}`);
      const migrate = () => database.query(`SET lock_timeout = '1s'; ${script}`);
      await expect(migrate()).rejects.toThrow('waiting for a lock on deliveries.events');
      await recording.query('COMMIT');
      await migrate();
      expect(await describeSchema(database)).toEqual(newest);
    },
  );

  it('changes nothing if a statement fails', async () => {
    const database = await databaseAt(0);
    await database.query('CREATE SCHEMA deliveries; CREATE TABLE deliveries.webhook_inbox ()');
    await expect(withPsql(database, script)).rejects.toThrow('already exists');
    expect(await hasTable(database, 'deliveries.events')).toBe(false);
  });

  it('leaves the settings of its transaction as they were', async () => {
    const database = await databaseAt(3);
    const settings = () => database.query('SELECT name, setting FROM pg_settings ORDER BY name');
    await database.query(`LOAD 'plpgsql'; BEGIN`);
    const before = await settings();
    await database.query(script);
    expect(await settings()).toEqual(before);
  });
});

describe('TypeORM', () => {
  class Orders1700000000000 implements MigrationInterface {
    up = (runner: QueryRunner): Promise<void> => runner.query('CREATE TABLE orders ()');
    down = (runner: QueryRunner): Promise<void> => runner.query('DROP TABLE orders');
  }

  async function migrated(): Promise<[TestDatabase, DataSource, jest.SpyInstance]> {
    const database = await databaseAt(0);
    const migrations = [Orders1700000000000, ...deliveriesMigrations()];
    const dataSource = await new DataSource({ type: 'postgres', url: database.url, migrations }).initialize();
    afterTest(() => dataSource.destroy());
    const log = jest.spyOn(dataSource.logger, 'logMigration').mockImplementation();
    await dataSource.runMigrations();
    return [database, dataSource, log];
  }

  it('reverts a migration of the application behind ours, deletes nothing, and runs all again', async () => {
    const [database, dataSource, log] = await migrated();
    await database.query(insertRows());
    for (let step = 0; step <= currentVersion; step += 1) await dataSource.undoLastMigration();
    expect(await hasTable(database, 'orders')).toBe(false);
    expect(log).toHaveBeenCalledWith(expect.stringContaining('The tables in schema "deliveries" stay'));
    expect(await describeSchema(database)).toEqual(newest);

    expect(await dataSource.runMigrations()).toHaveLength(currentVersion + 1);
    expect(await hasTable(database, 'orders')).toBe(true);
    expect(await rowsOf(database)).toHaveLength(1);
  });

  it('brings back a dropped schema after one revert', async () => {
    const [database, dataSource] = await migrated();
    await database.query('DROP SCHEMA deliveries CASCADE');
    await dataSource.undoLastMigration();
    await dataSource.runMigrations();
    expect(await describeSchema(database)).toEqual(newest);
  });
});
