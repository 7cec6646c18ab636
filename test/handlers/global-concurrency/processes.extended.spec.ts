import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Logger } from '@nestjs/common';
import { type DeliveriesOptions, deliveryEvent } from 'nest-deliveries';
import { type Postgres, startPostgres } from '../../../scripts/postgres/start-postgres';
import { startPgBouncer, testWithPgBouncer } from '../../support/servers/pgbouncer';
import { lastRelease, type Release, spawnRelease } from '../../support/releases/checkout';
import { type DeliveriesApp, startDeliveriesApp } from '../../support/deliveries-app';
import { grantsOf } from '../../support/documented-grants';
import { record } from '../../support/fixture';
import { endOf, spawnTs } from '../../support/ts-child';
import { until } from '../../support/until';
import { handlerOf } from '../../support/handlers/handlers';
import { isLongRun, longTest } from '../../support/long-run';

jest.setTimeout(240_000);

const file = 'test/handlers/global-concurrency/worker.child.ts';
const exportAsked = deliveryEvent<{ n: number }>('export_asked');
const directory = join(mkdtempSync(join(tmpdir(), 'nest-deliveries-seats-')), 'data');
const afterwards: (() => unknown)[] = [];
let server: Postgres;
/** It only records. */
let api: DeliveriesApp;
/** In microseconds. */
let runs: { from: number; to?: number }[];

const urlOf = (username: string): string => Object.assign(new URL(server.url), { username, password: 'test' }).href;
const query = (sql: string): Promise<any[]> => api.dataSource.query(sql);
const ask = (count: number) => record(api, ...Array.from({ length: count }, (_, n) => exportAsked({ n })));
const running = (): number => runs.filter(({ to }) => to === undefined).length;
const mostAtOnce = (): number =>
  Math.max(...runs.map((run) => runs.filter(({ from, to = Infinity }) => from <= run.from && run.from < to).length));

const allSucceed = () =>
  until(
    'all have succeeded',
    async () => (await query(`SELECT FROM deliveries.deliveries WHERE status <> 'succeeded'`)).length === 0,
    120_000,
  );

beforeAll(async () => {
  for (const level of ['error', 'warn', 'log'] as const) jest.spyOn(Logger.prototype, level).mockImplementation();
  // With a slow WAL writer, a crash loses every commit that didn't wait for the disk.
  server = await startPostgres({ directory, settings: { wal_writer_delay: '10s' } });
  api = await startDeliveriesApp(server.url, [handlerOf(exportAsked, { name: 'export' })], { workers: 0 });
  for (const role of ['application', 'web']) await query(`CREATE ROLE ${role} LOGIN PASSWORD 'test'`);
  const grants = [
    ...grantsOf('rights', 'application', 'application'),
    ...grantsOf('rights-of-recording', 'web', 'web'),
  ];
  for (const grant of grants) await query(grant);
});

beforeEach(() => void (runs = []));

afterEach(async () => {
  for (const end of afterwards.splice(0).toReversed()) await end();
  await query('DELETE FROM deliveries.deliveries');
});

afterAll(async () => {
  await api.close();
  await server.stop();
  rmSync(join(directory, '..'), { recursive: true });
});

/** It has the role of the guide, and runs at most two of the three attempts. */
async function startWorker(options: DeliveriesOptions & { isHeld?: boolean } = {}, release?: Release) {
  const usual = {
    connection: urlOf('application'),
    migrate: false,
    pollInterval: 200,
    sendTimeout: '3s',
    lease: '12s',
  };
  const args = [JSON.stringify({ ...usual, limit: { globalConcurrency: 3 }, ...options })];
  const child = release ? spawnRelease(release, file, { args }) : spawnTs(file, { args });
  const open = new Map<string, (typeof runs)[number]>();
  const ended = endOf(child);
  const kill = async (): Promise<void> => {
    child.kill('SIGKILL');
    await ended;
    for (const run of open.values()) run.to = Number(process.hrtime.bigint() / 1_000n);
    open.clear();
  };
  afterwards.push(kill);
  await new Promise((ready, reject) => {
    void ended.then(({ stderr }) => reject(new Error(`The process has ended: ${stderr}`)));
    child.on('message', ({ what, id, at }: { what: string; id: string; at: number }) => {
      if (what === 'ready') return ready(undefined);
      if (what === 'start') return runs.push(open.set(id, { from: at }).get(id)!);
      open.get(id)!.to = at;
      return open.delete(id);
    });
  });
  return { kill, open, send: (message: 'hold' | 'flow' | 'drain') => child.send(message) };
}

type Worker = Awaited<ReturnType<typeof startWorker>>;

const startThree = (options?: Parameters<typeof startWorker>[0]) =>
  Promise.all([1, 2, 3].map(() => startWorker(options)));

/** Ends when three attempts hang, and the other processes have had time to start a fourth. */
async function fillSeats(workers: readonly Worker[]): Promise<void> {
  for (const worker of workers) worker.send('hold');
  await ask(20);
  const hanging = () => runs.filter(({ from, to }) => !to && Number(process.hrtime.bigint() / 1_000n) - from > 600_000);
  await until('all seats are used', () => hanging().length >= 3, 60_000);
}

async function flow(workers: readonly Worker[], count: number): Promise<void> {
  const wanted = runs.length + count;
  for (const worker of workers) worker.send('flow');
  await until('attempts come and go', () => runs.length >= wanted, 60_000);
}

async function replaceHolder(workers: Worker[], options?: DeliveriesOptions): Promise<void> {
  const index = workers.findIndex(({ open }) => open.size > 0);
  await workers[index]!.kill();
  workers[index] = await startWorker(options);
}

it('keeps the limit through kills and a crash of PostgreSQL, and then uses all seats again', async () => {
  const workers = await startThree();
  await fillSeats(workers);
  await server.stop('immediate');
  server = await startPostgres({ directory, port: Number(new URL(server.url).port) });
  await until('the API is connected again', () => query('SELECT 1').catch(() => false));
  // Time for the waiting process to reconnect, and to ask for a seat.
  await sleep(3_500);
  for (let kills = 0; kills < (isLongRun ? 2 : 1); kills += 1) {
    await replaceHolder(workers);
    await flow(workers, 15);
    await fillSeats(workers);
  }
  expect(running()).toBe(3);
  await flow(workers, 1);
  await allSucceed();
  expect(mostAtOnce()).toBe(3);
});

async function behindPgBouncer(): Promise<void> {
  const pooler = await startPgBouncer(urlOf('application'));
  afterwards.push(() => pooler.close());
  const options = { connection: pooler.url, listen: false };
  const workers = await Promise.all([startWorker(options), startWorker({ ...options, workers: 0, isHeld: true })]);
  workers[0].send('hold');
  await ask(20);
  workers[1].send('drain');
  await fillSeats(workers);
  expect(workers[1].open.size).toBeGreaterThan(0);
  await flow(workers, 1);
  await allSucceed();
  expect(mostAtOnce()).toBe(3);
}

testWithPgBouncer('keeps it behind PgBouncer, also with a drain', behindPgBouncer);

longTest(`runs every waiting delivery after a rollback to ${lastRelease}`, async () => {
  const workers = await Promise.all([startWorker(), startWorker()]);
  await fillSeats(workers);
  await Promise.all(workers.map((worker) => worker.kill()));
  await query('UPDATE deliveries.deliveries SET lease_expires_at = now() WHERE claim_token IS NOT NULL');
  await startWorker({}, lastRelease);
  await allSucceed();
  expect(runs).toHaveLength(23);
});

it('gives no seat to a role that only records', async () => {
  const taken = api.dataSource.transaction((tx) =>
    tx.query(
      `SET LOCAL ROLE web; SELECT deliveries.take_seat('export', 1, gen_random_uuid(), gen_random_uuid(), '{}')`,
    ),
  );
  await expect(taken).rejects.toThrow('Only a role that may send');
});
