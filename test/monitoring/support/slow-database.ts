import { setTimeout as sleep } from 'node:timers/promises';
import { DataSource } from 'typeorm';
import { QueueCounter } from '../../../libs/monitoring/src';
import { startApplication } from '../../../src/application';
import { post } from '../../../src/demo/api';
import { createTestCa } from '../../support/certificates';
import { startReceiver, type Receiver } from '../../support/partner-receiver';
import { until } from '../../support/until';
import { startTcpProxy } from '../../support/tcp-proxy';
import { createTestDatabase } from '../../support/test-database';
import { startSlowingClock } from '../../support/waits';

/** Response of a health endpoint: HTTP status, content and duration. */
export interface Look {
  readonly status: number;
  readonly says: string;
  readonly deliveries: Readonly<Record<string, unknown>>;
  /** By a clock that slows down with the machine, in ms. */
  readonly took: number;
}

export interface Looks {
  readonly live: Look;
  readonly ready: Look;
}

/** Health of an application whose database was slow for a while. */
export interface SlowSpell {
  /** While one partner is down and everything else works. */
  readonly before: Looks;
  readonly during: readonly Looks[];
  /** Time in ms from the end of the slow period until the application was ready. */
  readonly recoveredIn: number;
  readonly after: Looks;
  /** Number of connections in the host's pool that could run a query at the same time afterwards. */
  readonly usable: number;
  /** Deliveries that arrived at a working partner, recorded before and after the slow period. */
  readonly arrived: readonly string[];
}

const poolSize = 10;

/**
 * Runs the reference application with a proxy that delays every statement by 5 seconds, all connections of its pool in
 * use, and a partner that doesn't respond. Calls its health endpoints twice a second.
 */
export async function slowSpell(seconds: number): Promise<SlowSpell> {
  const database = await createTestDatabase({ empty: true });
  const { hostname, port, pathname, username } = new URL(database.url);
  const proxy = await startTcpProxy({ host: hostname, port: Number(port) });
  const ca = await createTestCa();
  const [well, down] = await Promise.all(
    ['Well', 'Down'].map(async (name) => startReceiver(name, await ca.issue({ hosts: ['127.0.0.1'] }))),
  );
  const application = await startApplication(
    {
      databaseUrl: `postgres://${username}@127.0.0.1:${proxy.port}${pathname}`,
      replica: 'T',
      deliveries: { pollInterval: 100, retry: { first: '1h' } },
      outboundHttp: { testMode: { ca: ca.certificate } },
    },
    0,
    ['fatal'],
  );
  const { nest, url } = application;
  const clock = startSlowingClock();
  const look = (path: string): Promise<Look> => lookAt(`${url}/health/${path}`, clock.now);
  const looks = async (): Promise<Looks> => {
    const [live, ready] = await Promise.all([look('live'), look('ready')]);
    return { live, ready };
  };
  /** A stalled machine also fails a check of readiness, which has two seconds. */
  const looksWhenReady = (): Promise<Looks> =>
    until('it is ready', async () => {
      const found = await looks();
      return found.ready.status === 200 && found;
    });
  const record = (handle: string): Promise<unknown> => post(`${url}/accounts`, { handle });
  try {
    for (const receiver of [well!, down!]) {
      await post(`${url}/partners`, { name: receiver.name, endpoint: receiver.url });
    }
    down!.close();
    await record('before');
    await until('one has arrived, and one waits for its retry', async () => {
      const rows = await database.query(
        `UPDATE deliveries.deliveries SET waiting_since = now() - interval '20 min' WHERE last_error IS NOT NULL AND status = 'pending' RETURNING id`,
      );
      return rows.length === 1 && well!.arrivals.length === 1;
    });
    await nest.get(QueueCounter, { strict: false }).runOnce();
    await nest.get(QueueCounter, { strict: false }).runOnce();
    const before = await looksWhenReady();

    const dataSource = nest.get(DataSource, { strict: false });
    const runners = Array.from({ length: poolSize }, () => dataSource.createQueryRunner());
    await Promise.all(runners.map((runner) => runner.connect()));
    proxy.setLatency(2_500);
    const during: Looks[] = [];
    const end = performance.now() + seconds * 1_000;
    // The interval of an orchestrator's checks, not a wait for something.
    for (; performance.now() < end; await sleep(500)) during.push(await looks());
    proxy.setLatency(0);

    const ended = clock.now();
    await until('it is ready again', async () => (await look('ready')).status === 200, 30_000);
    const recoveredIn = clock.now() - ended;
    await Promise.all(runners.map((runner) => runner.release()));
    const pids = await Promise.all(
      runners.map(async (_, index) => {
        const [row] = await dataSource.query<{ pid: number }[]>(
          'SELECT pg_backend_pid() AS pid, pg_sleep(0.2), $1::int',
          [index],
        );
        return row!.pid;
      }),
    );
    await record('after');
    await until('what was recorded afterwards has arrived', () => well!.arrivals.length === 2, 20_000);
    // Statements that were given up during the slow period take a moment to end on the server.
    await until('no connection is left over', async () => {
      const rows = await database.query<{ name: string; count: number }>(
        `SELECT application_name AS name, count(*)::integer FROM pg_stat_activity WHERE datname = current_database() GROUP BY 1`,
      );
      const count = (name: string): number => rows.find((row) => row.name === name)?.count ?? 0;
      const most = { 'nest-deliveries': 3, 'nest-deliveries operations': 2, 'nest-deliveries health': 1 };
      return Object.entries(most).every(([name, connections]) => count(name) <= connections);
    });
    return {
      before,
      during,
      recoveredIn,
      after: await looksWhenReady(),
      usable: new Set(pids).size,
      arrived: handlesOf(well!),
    };
  } finally {
    proxy.setLatency(0);
    await clock.stop();
    await application.close();
    well!.close();
    await proxy.close();
    await database.drop();
  }
}

async function lookAt(url: string, now: () => number): Promise<Look> {
  const began = now();
  const response = await fetch(url);
  const body = (await response.json()) as { status: string; details: { deliveries: Record<string, unknown> } };
  return {
    status: response.status,
    says: body.status,
    deliveries: body.details.deliveries,
    took: now() - began,
  };
}

const handlesOf = ({ arrivals }: Receiver): string[] => arrivals.map(({ handle }) => handle);

/** Expectations for a slow period of any length. */
export function expectCalm({ before, during, recoveredIn, after, usable }: SlowSpell): void {
  // A partner that is down doesn't affect readiness.
  expect(before).toMatchObject({
    live: { status: 200, says: 'ok', deliveries: { status: 'up' } },
    ready: { status: 200, deliveries: { status: 'up', database: 'up' } },
  });

  for (const { live } of during) expect(live).toMatchObject({ status: 200, deliveries: { status: 'up' } });
  // Liveness doesn't query the database.
  expect(Math.max(...during.map(({ live }) => live.took))).toBeLessThan(1_000);
  // Readiness is cached for a second, so the first results may be from before the slow period.
  const firstDown = during.findIndex(({ ready }) => ready.status === 503);
  expect([0, 1, 2, 3]).toContain(firstDown);
  for (const { ready } of during.slice(firstDown)) {
    expect(ready).toMatchObject({ status: 503, deliveries: { status: 'down', database: 'no answer within 2000 ms' } });
    expect(ready.took).toBeLessThan(4_000);
  }

  expect(recoveredIn).toBeLessThan(15_000);
  expect(after).toMatchObject({ live: { status: 200 }, ready: { status: 200, deliveries: { database: 'up' } } });
  expect(usable).toBe(poolSize);
}
