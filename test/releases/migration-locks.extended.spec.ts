import { applyMigrations, currentVersion } from 'nest-deliveries/migrations';
import { Client } from 'pg';
import { tablesTurn } from '../../migrations/deliveries/locks.sql';
import { runCommand } from '../support/operators/commands';
import type { TestDatabase } from '../support/test-database';
import { until } from '../support/until';
import { insertRows, migrateTo, useNeighbours } from './support/neighbours';

const { connect, databaseAt, afterTest } = useNeighbours();

async function isWaiting(database: TestDatabase, pid: number, event: string): Promise<boolean> {
  const found = await database.query('SELECT FROM pg_stat_activity WHERE pid = $1 AND wait_event = $2', [pid, event]);
  return found.length > 0;
}

const waitsFor = (database: TestDatabase, pid: number, event: string): Promise<unknown> =>
  until(`${pid} waits for ${event}`, () => isWaiting(database, pid, event));

/**
 * Hides two of PostgreSQL's functions in a session. One stops the clock, so that a migration waits for open
 * transactions in a single turn. The other reports each `LOCK` statement with the `lock_timeout` that applies to it.
 */
const watchSession = `
  CREATE SCHEMA watch;
  CREATE FUNCTION watch.clock_timestamp() RETURNS timestamptz LANGUAGE sql AS 'SELECT now()';
  CREATE FUNCTION watch.format(text, text, text) RETURNS text LANGUAGE plpgsql AS $$ BEGIN
    RAISE NOTICE '% within %', pg_catalog.format($1, $2, $3), current_setting('lock_timeout');
    RETURN pg_catalog.format($1, $2, $3);
  END $$;
  SET search_path = watch, pg_catalog`;

/** Starts a migration, and returns when it has requested the lock that an open transaction holds on `table`. */
async function migrationBehind(table: string) {
  const database = await databaseAt(13);
  const [migrator, earlier, application] = await Promise.all([1, 2, 3].map(() => connect(database.url)));
  const notices: string[] = [];
  migrator!.on('notice', ({ message = '' }) => notices.push(message));
  await migrator!.query(watchSession);
  // A migration requests no lock until the transactions that it found have ended.
  await earlier!.query(`BEGIN; DELETE FROM deliveries.${table}`);
  const migrated = migrateTo(migrator!).then(() =>
    database.query('SELECT max(version) FROM deliveries.schema_migrations'),
  );
  await waitsFor(database, migrator!.pid, 'PgSleep');
  await application!.query(`BEGIN; DELETE FROM deliveries.${table}`);
  await earlier!.query('COMMIT');
  await until('it waits for the lock, or has already given way', async () => {
    const hasGivenWay = notices.some((notice) => notice.startsWith('Waiting for a lock on'));
    return hasGivenWay || isWaiting(database, migrator!.pid, 'relation');
  });
  return { database, application: application!, migrated, notices };
}

it.each([
  ['deliveries', 'events'],
  ['deliveries', 'delivery_attempts'],
  ['events', 'deliveries'],
  ['delivery_attempts', 'deliveries'],
])('an upgrade does not deadlock with a transaction that uses %s, then %s', async (first, second) => {
  const { application, migrated } = await migrationBehind(first);
  // The migration has waited longer, so it would find a deadlock first, unless its backend stalls.
  await application.query(`SET deadlock_timeout = '1h'; DELETE FROM deliveries.${second}; COMMIT`);
  expect(await migrated).toEqual([{ max: currentVersion }]);
});

it('a step lets writers pass a transaction that stays open, and tries again', async () => {
  const { database, application, migrated, notices } = await migrationBehind('webhook_inbox');
  await database.query('DELETE FROM deliveries.webhook_inbox');
  const request = await until('the request is reported', () => notices.find((text) => /^LOCK .*_inbox /.test(text)));
  expect(request).toMatch(/ within 800ms$/);
  await application.query('COMMIT');
  expect(await migrated).toEqual([{ max: currentVersion }]);
});

it('the command migrates while transactions take their keys before and after their events', async () => {
  const database = await databaseAt(26);
  // A plain `record` takes its ordinal first, and a batch takes it last.
  const [key, event] = ['DELETE FROM deliveries.delivery_orderings', insertRows()];
  const stop = new AbortController();
  const clients = await Promise.all([0, 1, 2, 3, 4, 5].map(() => connect(database.url)));
  const writers = clients.map(async (client, n) => {
    const steps = n % 2 === 0 ? [key, event] : [event, key];
    while (!stop.signal.aborted) await client.query(steps.join(`; SELECT pg_sleep(0.0${n + 3}); `));
  });
  await runCommand(['migrate', '--timeout', '20s'], database.url).finally(() => stop.abort());
  await Promise.all(writers);
  expect(await database.query('SELECT max(version) FROM deliveries.schema_migrations')).toEqual([
    { max: currentVersion },
  ]);
});

it('applyMigrations also works without a transaction', async () => {
  const database = await databaseAt(3);
  const steps = await applyMigrations((sql, values) => database.query(sql, values), 'deliveries');
  expect(steps).toHaveLength(currentVersion - 3);
});

it('takes no lock on a table that its steps do not change', async () => {
  const database = await databaseAt(7);
  await database.query(
    'BEGIN; LOCK deliveries.deliveries, deliveries.events, deliveries.webhook_endpoints IN ROW EXCLUSIVE MODE',
  );
  const migrator = await connect(database.url);
  await migrator.query(`SET lock_timeout = '1s'`);
  await expect(migrateTo(migrator, 9)).resolves.toBeUndefined();
});

it('gives up at once if a writer waits for what the transaction has locked before the migration', async () => {
  const database = await databaseAt(63);
  const [migrator, application] = [await connect(database.url), await connect(database.url)];
  await database.query('CREATE TABLE orders ()');
  await migrator.query('BEGIN; ALTER TABLE orders ADD total integer');
  const written = application.query('DELETE FROM deliveries.deliveries; DELETE FROM orders');
  await waitsFor(database, application.pid, 'relation');
  await expect(migrateTo(migrator)).rejects.toThrow(
    new RegExp(`held by pid ${application.pid} .*which waits for a lock of this transaction`),
  );
  await written;
});

it("a first migration takes no turns for the locks of its tables, which other sessions can't see yet", async () => {
  const queries = jest.spyOn(Client.prototype, 'query');
  afterTest(() => queries.mockRestore());
  const turnsFrom = async (version: number): Promise<number> => {
    const { url } = await databaseAt(version);
    queries.mockClear();
    expect(await runCommand(['migrate'], url)).toMatchObject({ code: 0 });
    return queries.mock.calls.filter(([statement]: any[]) => (statement.text ?? statement) === tablesTurn).length;
  };
  expect(await turnsFrom(0)).toBe(0);
  expect(await turnsFrom(43)).toBeGreaterThan(0);
});
