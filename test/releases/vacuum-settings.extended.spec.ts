import { currentVersion, migrationScript } from 'nest-deliveries/migrations';
import { applySteps } from '../../migrations/deliveries/apply';
import { startPostgres } from '../../scripts/postgres/start-postgres';
import type { TestDatabase } from '../support/test-database';
import { until } from '../support/until';
import { insertRows, migrateTo, useNeighbours } from './support/neighbours';

const { connect, databaseAt, afterTest } = useNeighbours();

const versionBefore = 43;
/** The version of the release that brought these settings. Later versions lock other tables. */
const versionOfRelease = 45;
const largeTables = ['delivery_removals', 'events', 'webhook_attempts', 'webhook_messages'];

/** The storage options of the large tables, by table. */
async function optionsOf(database: Pick<TestDatabase, 'query'>): Promise<Record<string, string[] | null>> {
  const rows = await database.query<{ relname: string; reloptions: string[] | null }>(
    `SELECT relname, reloptions FROM pg_class WHERE relnamespace = 'deliveries'::regnamespace AND relname = ANY ($1)`,
    [largeTables],
  );
  return Object.fromEntries(rows.map(({ relname, reloptions }) => [relname, reloptions]));
}

const everyTableHas = (options: string[] | null): object =>
  Object.fromEntries(largeTables.map((table) => [table, options]));

it('the tables that hold the history are vacuumed when 2% of their rows are dead', async () => {
  const database = await databaseAt(currentVersion);
  expect(await optionsOf(database)).toEqual(everyTableHas(['autovacuum_vacuum_scale_factor=0.02']));
});

it("the migration keeps a table's own scale factor, and its other options", async () => {
  const database = await databaseAt(versionBefore);
  await database.query(`
    ALTER TABLE deliveries.events SET (autovacuum_vacuum_scale_factor = 0.3);
    ALTER TABLE deliveries.webhook_messages SET (AUTOVACUUM_VACUUM_SCALE_FACTOR = 0, autovacuum_vacuum_threshold = 50000);
    ALTER TABLE deliveries.webhook_attempts SET (fillfactor = 90, autovacuum_vacuum_insert_scale_factor = 0.1)`);
  await migrateTo(await connect(database.url));
  expect(await optionsOf(database)).toEqual({
    events: ['autovacuum_vacuum_scale_factor=0.3'],
    webhook_messages: ['autovacuum_vacuum_scale_factor=0', 'autovacuum_vacuum_threshold=50000'],
    webhook_attempts: [
      'fillfactor=90',
      'autovacuum_vacuum_insert_scale_factor=0.1',
      'autovacuum_vacuum_scale_factor=0.02',
    ],
    delivery_removals: ['autovacuum_vacuum_scale_factor=0.02'],
  });
});

it.each([
  ['0.019', null],
  ['0.021', ['autovacuum_vacuum_scale_factor=0.02']],
])('on a server with a scale factor of %s, the tables get the options %j', async (scaleFactor, options) => {
  const server = await startPostgres({ settings: { autovacuum_vacuum_scale_factor: scaleFactor } });
  afterTest(() => server.stop('immediate'));
  const client = await connect(server.url);
  await migrateTo(client);
  const query = async (sql: string, values?: unknown[]) => (await client.query(sql, values)).rows;
  expect(await optionsOf({ query })).toEqual(everyTableHas(options));
});

it('the migration passes open transactions that write, and lets others write while it holds its locks', async () => {
  const database = await databaseAt(versionBefore);
  const allTables = await database.query<{ name: string }>(
    `SELECT 'deliveries.' || tablename AS name FROM pg_tables WHERE schemaname = 'deliveries'`,
  );
  const lockForWriting = `LOCK ${allTables.map(({ name }) => name).join()} IN ROW EXCLUSIVE MODE NOWAIT`;
  const writer = await connect(database.url);
  await writer.query(`BEGIN; ${lockForWriting}`);

  const migrator = await connect(database.url);
  await migrator.query(`BEGIN; SET LOCAL lock_timeout = '1s'`);
  await applySteps(async (sql, values) => (await migrator.query(sql, values)).rows, 'deliveries', {
    choose: (missing) => missing.filter(({ version }) => version <= versionOfRelease),
    commitsAfter: true,
  });
  await expect(database.query(`BEGIN; ${lockForWriting}; ${insertRows()}; COMMIT`)).resolves.not.toThrow();
  await migrator.query('COMMIT');
  expect((await optionsOf(database)).events).toEqual(['autovacuum_vacuum_scale_factor=0.02']);
});

// From version 37, the same transaction also locks the deliveries. It must not hold that lock while it waits for the vacuum.
it.each([versionBefore, 37])(
  'from version %i, no writer waits while an autovacuum runs on the events',
  async (from) => {
    const server = await startPostgres({ settings: { autovacuum_naptime: '1' } });
    afterTest(() => server.stop('immediate'));
    const client = await connect(server.url);
    await migrateTo(client, from);
    await client.query(`
    ALTER TABLE deliveries.events SET (autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1);
    INSERT INTO deliveries.events (id, type, payload, occurred_at)
    SELECT gen_random_uuid(), 'sale', '{}', now() FROM generate_series(1, 20000);
    DELETE FROM deliveries.events; SELECT pg_stat_force_next_flush()`);
    const vacuum = `SELECT FROM pg_stat_activity WHERE query LIKE 'autovacuum: %deliveries.events%'`;
    await until('the autovacuum runs', async () => (await client.query(vacuum)).rowCount);

    const migrator = await connect(server.url);
    // PostgreSQL cancels an autovacuum after this time, so the migration waits until the test cancels it.
    await migrator.query(`SET deadlock_timeout = '1h'`);
    const migrated = migrator.query(migrationScript('deliveries', from));
    const waiting = `SELECT FROM pg_locks WHERE pid = ${migrator.pid} AND NOT granted`;
    await until('the migration waits for it', async () => (await client.query(waiting)).rowCount);
    await client.query(`SET lock_timeout = '1ms'; ${insertRows()}; RESET lock_timeout`);

    await client.query(vacuum.replace('SELECT', 'SELECT pg_cancel_backend(pid)'));
    await migrated;
    const { rows } = await client.query(`SELECT reloptions FROM pg_class WHERE oid = 'deliveries.events'::regclass`);
    expect(rows[0].reloptions).toEqual([
      'autovacuum_vacuum_cost_delay=100',
      'autovacuum_vacuum_cost_limit=1',
      'autovacuum_vacuum_scale_factor=0.02',
    ]);
  },
);
