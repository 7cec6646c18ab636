import { rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { applyMigrations } from '../../../migrations';
import { type Postgres, startPostgres } from '../../../scripts/postgres/start-postgres';
import { Client, Pool } from 'pg';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { until } from '../../support/until';
import { startSlowingClock } from '../../support/waits';
import { type Receiver, startReceiver } from './support/receiver';
import { recordFor, type Replica, type ReplicaOrder, startReplica } from './support/replica';
import { countByStatus, rowsOf } from '../../support/database/rows';

describe('PostgreSQL is down for 10 s under load', () => {
  const directory = join(tmpdir(), `nest-deliveries-outage-${process.pid}`);
  let server: Postgres;
  let pool: Pool;

  beforeAll(async () => {
    // Slow WAL writer: a crash loses every commit that didn't flush the WAL itself.
    server = await startPostgres({ directory, settings: { wal_writer_delay: '10s' } });
    pool = new Pool({ connectionString: server.url });
    pool.on('error', () => {});
    const client = await pool.connect();
    await client.query('BEGIN');
    await applyMigrations(async (sql, parameters) => (await client.query(sql, parameters)).rows, 'deliveries');
    await client.query('COMMIT');
    client.release();
  });

  afterAll(async () => {
    await pool.end();
    await server.stop();
    rmSync(directory, { recursive: true });
  });

  it('keeps all processes running, resumes within 5 s, and delivers everything', async () => {
    const database = {
      query: async <Row extends object>(sql: string, parameters: unknown[] = []) =>
        (await pool.query<Row & Record<string, unknown>>(sql, parameters)).rows as Row[],
    };
    const receiver = await startReceiver();
    // Slow enough that some deliveries are in flight before, during and after the outage.
    receiver.answer = (_, response) => void setTimeout(() => response.end(), 50);
    const options = {
      migrate: false,
      pollInterval: 500,
      sendTimeout: '5s',
      lease: '30s',
      retry: { first: '1s' },
    } as const;
    const replicas = [1, 2].map(() => startReplica({ url: server.url, receiver: receiver.url, options }));
    try {
      await Promise.all(replicas.map(({ ready }) => ready));
      const ids = await recordFor(
        database,
        Array.from({ length: 1_500 }, () => ({})),
      );
      await until('work is under way', () => receiver.arrivals.length > 100);
      await server.stop('immediate');
      const down = performance.now();
      await until('it was down for 10 s', () => performance.now() - down > 10_000);
      server = await startPostgres({ directory, port: Number(new URL(server.url).port) });
      const sinceBack = startSlowingClock(() => database.query('SELECT').catch(() => undefined));
      const before = receiver.arrivals.length;
      await until('work resumes', () => receiver.arrivals.length > before, 30_000).finally(() => void sinceBack.stop());
      expect(sinceBack.now()).toBeLessThan(5_000);
      // A claim whose reply was lost with the connection lasts until its lease ends, so end the leases from before the outage now.
      await database.query(
        `UPDATE deliveries.deliveries SET due_at = clock_timestamp(), lease_expires_at = clock_timestamp()
          WHERE claim_token IS NOT NULL AND lease_expires_at < clock_timestamp() + interval '22 s'`,
      );
      await until(
        'all are delivered',
        async () => (await countByStatus(database as never))['succeeded'] === ids.length,
        30_000,
      );

      expect(new Set(receiver.arrivals.map(({ id }) => id))).toEqual(new Set(ids));
      for (const replica of replicas) {
        expect(replica.child.exitCode).toBeNull();
        expect(replica.child.signalCode).toBeNull();
        // One line per change of state, regardless of the number of connections, retries and outcomes.
        const said = replica.lines();
        expect(said.filter((text) => text.includes('PostgreSQL does not respond'))).toHaveLength(1);
        expect(said.filter((text) => text.includes('PostgreSQL responds again'))).toHaveLength(1);
        expect(said.filter((text) => /unhandled|Warning/i.test(text))).toEqual([]);
      }
    } finally {
      for (const { child } of replicas) child.kill('SIGKILL');
      await Promise.all(replicas.map(({ ended }) => ended));
      receiver.close();
    }
  }, 90_000);
});

describe('pg_terminate_backend on every connection, of the workers and of the application', () => {
  let database: TestDatabase;
  let receiver: Receiver;
  let replica: Replica;
  let killer: Client;

  afterEach(async () => {
    await killer.end();
    replica.child.kill('SIGKILL');
    await replica.ended;
    receiver.close();
    await database.drop();
  });

  async function start(pollInterval: number, host: Partial<ReplicaOrder>): Promise<void> {
    [database, receiver] = await Promise.all([createTestDatabase(), startReceiver()]);
    const options = { migrate: false, pollInterval, sendTimeout: '5s', lease: '10s' } as const;
    replica = startReplica({ url: database.url, receiver: receiver.url, options, ...host });
    killer = new Client({ connectionString: database.url });
    await Promise.all([killer.connect(), replica.ready]);
  }

  /**
   * Counts the replica's connections.
   *
   * @param and SQL that also terminates them
   */
  async function connections(
    and: '' | ', pg_terminate_backend(pid)' = '',
    condition = 'true',
  ): Promise<{ workers: number; host: string[] }> {
    const [own] = await database.query<{ pid: number }>('SELECT pg_backend_pid() AS pid');
    const { rows } = await killer.query<{ name: string; state: string }>(
      `SELECT application_name AS name, state ${and} FROM pg_stat_activity
        WHERE datname = current_database() AND backend_type = 'client backend' AND pid NOT IN (pg_backend_pid(), $1)
          AND ${condition}`,
      [own!.pid],
    );
    const host = rows.filter(({ name }) => !name.startsWith('nest-deliveries'));
    const workers = rows.filter(({ name }) => name === 'nest-deliveries').length;
    return { workers, host: host.map(({ state }) => state) };
  }
  /**
   * SQL condition: the workers' last query ended a moment ago, and long before their next poll. It is part of the
   * statement that terminates the connections, because a query could begin in the meantime.
   */
  const workersRest = `(SELECT bool_and(state = 'idle') AND min(clock_timestamp() - state_change) BETWEEN interval '0.1 s' AND interval '0.4 s'
      FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'nest-deliveries')`;
  const endAll = (condition = 'true') => connections(', pg_terminate_backend(pid)', condition);
  const untilSettled = () =>
    until('all are settled', async () => ((await countByStatus(database))['pending'] ?? 0) === 0, 15_000);
  const linesOf = (pattern: RegExp): string[] => replica.lines().filter((text) => pattern.test(text));

  it('does no harm while they are idle', async () => {
    await start(1_000, { hostConnections: 3 });
    await recordFor(database, [{}]);
    await untilSettled();
    const host: string[] = [];
    let outages = 1;
    // A statement can begin between the check and the termination, and is then reported. That hardly happens three times.
    for (let round = 0; round < 3 && outages > 0; round += 1) {
      const before = linesOf(/does not respond/).length;
      await until('idle connections are terminated', async () => {
        const ended = await endAll(workersRest);
        host.push(...ended.host);
        return ended.workers > 0;
      });
      await recordFor(database, [{}, {}]);
      await untilSettled();
      outages = linesOf(/does not respond/).length - before;
    }
    expect(outages).toBe(0);
    expect(host.slice(0, 3)).toEqual(['idle', 'idle', 'idle']);
    // Connections in the host's pool were terminated too, so the next query gets a new one.
    replica.child.send('record');
    await until('the application records', () => replica.committed.length > 0);
    replica.child.send('rest');
    // Lost idle connections are logged at level debug, which this process doesn't show.
    expect(linesOf(/connection of the workers was lost/)).toEqual([]);
    expect(linesOf(/unhandled|Warning/i)).toEqual([]);
    expect([replica.child.exitCode, replica.child.signalCode]).toEqual([null, null]);
  });

  it('does no harm while they are busy, and everything that was committed arrives', async () => {
    await start(10, {});
    receiver.answer = (_, response) => void setTimeout(() => response.end(), 5);
    replica.child.send('record');
    let ended = 0;
    // Continues until a worker was hit during a statement, since the pool replaces idle connections silently.
    for (let round = 0; round < 5 || (round < 50 && linesOf(/does not respond/).length === 0); round += 1) {
      const before = replica.committed.length;
      await until('the application records and the workers send', async () => {
        const { workers, host } = await connections();
        const recorded = replica.committed.slice(before).some(Boolean);
        return recorded && workers > 0 && host.some((state) => state !== 'idle');
      });
      ended += (await endAll()).workers;
    }
    const before = replica.committed.length;
    await until('the application records again', () => replica.committed.slice(before).some(Boolean));
    replica.child.send('rest');
    // The host knows which transactions failed. Some did; the deliveries of all others are stored.
    await until('the application has stopped', () => replica.committed.at(-1) === 'rested');
    const committed = replica.committed.filter((each) => each !== undefined && each !== 'rested');
    expect(replica.committed).toContain(undefined);
    expect(await rowsOf(database, committed as string[])).toHaveLength(committed.length);
    // A claim whose reply was lost with the connection lasts until its lease ends.
    await database.query(
      `UPDATE deliveries.deliveries SET due_at = clock_timestamp(), lease_expires_at = clock_timestamp()
        WHERE claim_token IS NOT NULL`,
    );
    await untilSettled();
    expect(Object.keys(await countByStatus(database))).toEqual(['succeeded']);
    expect([replica.child.exitCode, replica.child.signalCode]).toEqual([null, null]);
    const outages = linesOf(/does not respond/).length;
    expect(outages).toBeGreaterThan(0);
    expect(outages).toBeLessThanOrEqual(ended);
    expect(linesOf(/unhandled|Warning/i)).toEqual([]);
  }, 40_000);
});
