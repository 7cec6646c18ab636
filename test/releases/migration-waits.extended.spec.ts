import { currentVersion, deliveriesMigrations, migrationScript } from 'nest-deliveries/migrations';
import { spawn } from 'node:child_process';
import { setTimeout as delay } from 'node:timers/promises';
import type { Client } from 'pg';
import { DataSource } from 'typeorm';
import { startPostgres } from '../../scripts/postgres/start-postgres';
import { runCommand } from '../support/operators/commands';
import { spawnTs } from '../support/ts-child';
import { until } from '../support/until';
import { insertRows, migrateTo, useNeighbours } from './support/neighbours';
import { firstInCi } from '../support/long-run';

const { connect, databaseAt, afterTest } = useNeighbours();

const withTimeout = (url: string, ms: number): string => `${url}?options=-c%20lock_timeout%3D${ms}`;
const versionOf = async (client: Client): Promise<number> =>
  (await client.query('SELECT max(version) FROM deliveries.schema_migrations')).rows[0].max;
const exists = async (client: Client, from: string): Promise<boolean> =>
  (await client.query(`SELECT FROM ${from}`)).rowCount! > 0;
const migrationLock = `pg_locks WHERE locktype = 'advisory' AND granted
  AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`;

/** Repeats a statement. The result stops it, and throws its error. */
function repeat(client: Client, sql: string): () => Promise<void> {
  const stopped = new AbortController();
  const ended = (async () => {
    while (!stopped.signal.aborted) await client.query(sql);
  })();
  ended.catch(() => undefined);
  return () => (stopped.abort(), ended);
}

async function byCommand(url: string): Promise<void> {
  const { code, stderr } = await runCommand(['migrate'], url);
  if (code !== 0) throw new Error(stderr);
}

async function byScript(url: string): Promise<void> {
  const client = await connect(url);
  await client.query(migrationScript('deliveries', await versionOf(client)));
}

async function byTypeOrm(url: string): Promise<void> {
  const logger = {
    logMigration() {},
    logQuery() {},
    logQueryError() {},
    logQuerySlow() {},
    logSchemaBuild() {},
    log() {},
  };
  const dataSource = new DataSource({ type: 'postgres', url, migrations: deliveriesMigrations(), logger });
  await dataSource.initialize();
  afterTest(() => dataSource.destroy());
  await dataSource.runMigrations();
}

const ways = { 'the command': byCommand, 'the script': byScript, TypeORM: byTypeOrm };

/** Runs a check for each way to migrate, all at once, because they mostly wait. */
const inEachWay = (check: (migrate: (url: string) => Promise<void>) => Promise<void>) => async (): Promise<void> => {
  const failures = Object.entries(ways).map(([way, migrate]) =>
    check(migrate).then(
      () => [],
      (error: Error) => [`By ${way}: ${error.stack}`],
    ),
  );
  expect((await Promise.all(failures)).flat()).toEqual([]);
};

describe('a migration by the command, the script or TypeORM', () => {
  it(
    'gets its locks beside overlapping transactions of 600 ms, and fails none',
    inEachWay(async (migrate) => {
      const { url } = await databaseAt(63);
      const stops = [];
      for (let writer = 0; writer < 4; writer += 1) {
        stops.push(repeat(await connect(url), `${insertRows()}; SELECT pg_sleep(0.6)`));
        await delay(150);
      }
      await migrate(withTimeout(url, 15_000));
      await Promise.all(stops.map((stop) => stop()));
      expect(await versionOf(await connect(url))).toBe(currentVersion);
    }),
  );

  it(
    'stalls no writer beside pg_dump, and gives up with its pid and age',
    inEachWay(async (migrate) => {
      const database = await databaseAt(63);
      const writer = await connect(database.url);
      await writer.query(insertRows(5_000));
      // Its output is never read, so it stops while it copies the rows.
      const dump = spawn('pg_dump', [database.url], { stdio: ['ignore', 'pipe', 'ignore'] });
      afterTest(() => dump.kill('SIGKILL'));
      const { pid } = await until('it copies rows', async () => {
        const copying = `SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND query LIKE 'COPY%'`;
        return (await database.query(copying))[0];
      });
      await writer.query(`SET lock_timeout = '1ms'`);
      const stop = repeat(writer, `${insertRows()}; SELECT pg_sleep(0.01)`);
      const failure = await migrate(withTimeout(database.url, 1_000)).catch((error: Error) => error.message);
      await stop();
      expect(failure).toMatch(
        new RegExp(
          `Gave up after \\d+ s.* on deliveries\\.\\w+, held by pid ${Number(pid)} \\(pg_dump, .*open for \\d+ s`,
        ),
      );
      expect(await versionOf(writer)).toBe(63);
    }),
  );
});

it('gets its locks beside an autovacuum, and stalls no writer until that has ended', async () => {
  const server = await startPostgres({ settings: { autovacuum_naptime: '1' } });
  afterTest(() => server.stop('immediate'));
  const client = await connect(server.url);
  await migrateTo(client, 63);
  await client.query(`
    ALTER TABLE deliveries.deliveries SET (autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1);
    ${insertRows(20_000)}; DELETE FROM deliveries.deliveries; SELECT pg_stat_force_next_flush()`);
  const vacuum = `pg_stat_activity WHERE query LIKE 'autovacuum: %deliveries.deliveries%'`;
  await until('the autovacuum runs', () => exists(client, vacuum));

  const migrated = byCommand(withTimeout(server.url, 10_000));
  let stalls = 0;
  const stalling = `${vacuum} AND EXISTS (SELECT FROM pg_locks WHERE NOT granted AND mode <> 'ShareUpdateExclusiveLock')`;
  const vacuumEnded = until('the autovacuum is cancelled', async () => {
    if (await exists(client, stalling)) stalls += 1;
    return !(await exists(client, vacuum));
  });
  await Promise.all([migrated, vacuumEnded]);
  expect({ stalls, version: await versionOf(client) }).toEqual({ stalls: 0, version: currentVersion });
});

it('says whom it waits for, keeps the steps before, and continues when that transaction ends', async () => {
  const { url } = await databaseAt(63);
  const [report, other] = [await connect(url, 'report'), await connect(url)];
  await report.query('BEGIN; SELECT FROM deliveries.delivery_counts');
  const command = spawnTs('libs/commands/src/bin.ts', { args: ['migrate'], env: { DATABASE_URL: url } });
  afterTest(() => command.kill('SIGKILL'));
  let output = '';
  command.stdout!.on('data', (text) => (output += text));
  await until('it reports', () => output.includes('Waiting'));
  expect(output).toMatch(
    new RegExp(`Waiting for a lock on deliveries.delivery_counts, held by pid ${report.pid} \\(report, .*after 60 s`),
  );
  expect(await versionOf(other)).toBe(64);
  await report.query('COMMIT');
  await until('it has ended', () => command.exitCode !== null);
  expect([command.exitCode, await versionOf(other)]).toEqual([0, currentVersion]);
});

describe.each([
  [
    'the command',
    (url: string) => spawnTs('libs/commands/src/bin.ts', { args: ['migrate'], env: { DATABASE_URL: url } }),
  ],
  [
    'psql',
    (url: string) => {
      const psql = spawn('psql', ['-X', url], { stdio: ['pipe', 'ignore', 'ignore'] });
      psql.stdin.on('error', () => {}).end(migrationScript('deliveries', 63));
      return psql;
    },
  ],
])('when %s is killed', (program, start) => {
  const obstacles = [
    ['waits for a lock', 'BEGIN; SELECT FROM deliveries.deliveries'],
    [
      'holds its locks',
      `CREATE FUNCTION slow() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(600); END';
       CREATE EVENT TRIGGER slow ON ddl_command_end WHEN TAG IN ('ALTER TABLE') EXECUTE FUNCTION slow()`,
    ],
  ] as const;

  it.each(firstInCi(program === 'psql' ? obstacles.toReversed() : obstacles))(
    'while it %s, the migration ends on the server',
    async (_what, obstacle) => {
      const { url } = await databaseAt(63);
      const watcher = await connect(url);
      await (await connect(url)).query(obstacle);
      const child = start(url);
      afterTest(() => child.kill('SIGKILL'));
      const sleeping = `${migrationLock} AND pid IN (SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep')`;
      await until('it waits', () => exists(watcher, sleeping));
      child.kill('SIGKILL');
      await until('its locks are released', async () => !(await exists(watcher, migrationLock)), 10_000);
      expect(await versionOf(watcher)).toBe(63);
    },
  );
});

describe('behind another migration', () => {
  async function startOther(url: string) {
    const other = await connect(url, 'deployment');
    await other.query(
      `BEGIN; SELECT pg_advisory_xact_lock(hashtextextended('nest-deliveries migrations of deliveries', 0))`,
    );
    return other;
  }

  it('gives up after --timeout if that one hangs', async () => {
    const { url } = await databaseAt(63);
    const { pid } = await startOther(url);
    const { code, stderr } = await runCommand(['migrate', '--timeout', '1s'], url);
    expect(code).toBe(1);
    expect(stderr).toMatch(new RegExp(`another migration.* pid ${pid} \\(deployment, .*idle in transaction`));
  });

  it('waits for as long as that one works', async () => {
    const { url } = await databaseAt(63);
    const [other, watcher] = [await startOther(url), await connect(url)];
    const working = other.query('DO $$ BEGIN LOOP END LOOP; END $$').catch(() => other.query('ROLLBACK'));
    const migrated = runCommand(['migrate', '--timeout', '100ms'], url);
    const waitedLong = `pg_stat_activity WHERE datname = current_database() AND wait_event = 'advisory'
      AND xact_start < clock_timestamp() - interval '500 ms'`;
    try {
      await until('it has waited longer than its timeout', () => exists(watcher, waitedLong));
    } finally {
      await watcher.query('SELECT pg_cancel_backend($1)', [other.pid]);
    }
    await working;
    expect(await migrated).toMatchObject({ code: 0, stderr: '' });
  });
});
