// Deployments with real processes and default intervals. Either the right process does the work, or a start fails with
// an error whose cure works as printed.
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { useApp } from '../../../support/fixture';
import { startMailSink } from '../../../support/mail-sink';
import { runBin } from '../../../support/operators/commands';
import { firstLine } from '../../../support/operators/first-line';
import { lastRelease, spawnRelease } from '../../../support/releases/checkout';
import { createTestDatabase } from '../../../support/test-database';
import { endOf, spawnTs } from '../../../support/ts-child';
import { until } from '../../../support/until';
import { psql, Servers } from '../../database/hosts/servers';
import type { ReplicaTask } from './replica.child';

const fixture = useApp();
const entryFile = join(__dirname, 'replica.child.ts');
const barred = /belong to production/;
const outside = { hasNodeEnv: false };
const laptop = { ...outside, entry: 'script' };
jest.setTimeout(300_000);

interface Deployed extends Partial<ReplicaTask> {
  readonly isOld?: boolean;
  readonly hasNodeEnv?: boolean;
}

/** Starts a process with its own relay, or runs a job to its end. Rejects with its output if it fails instead. */
async function start({ isOld = false, hasNodeEnv = true, ...given }: Deployed = {}) {
  const relay = fixture.keep(await startMailSink());
  const defaults = { entry: 'main', ownSchema: 'production', sender: 'hello@shop.example' };
  const task: ReplicaTask = { url: fixture.database.url, relayUrl: relay.url, ...defaults, ...given };
  const options = { args: [JSON.stringify(task)], env: { NODE_ENV: hasNodeEnv ? 'production' : undefined } };
  const child = isOld ? spawnRelease(lastRelease, entryFile, options) : spawnTs(entryFile, options);
  const ended = endOf(child);
  const stop = (signal: NodeJS.Signals = 'SIGTERM') => (child.kill(signal), ended);
  fixture.onCleanup(() => stop('SIGKILL'));
  let jobCount = 0;
  child.on('message', (message) => (jobCount += Number(message === 'ran')));
  const exited = ended.then(({ code, stderr }) => code === 0 || Promise.reject(new Error(stderr)));
  await (task.job ? exited : Promise.race([once(child, 'message'), exited]));
  return {
    url: task.url,
    stop,
    order: () => child.send('order'),
    work: () => ({ jobs: jobCount, emails: relay.arrivals.length }),
  };
}

type Replica = Awaited<ReturnType<typeof start>>;

const countOf = (url: string, where = 'true'): number =>
  Number(psql(url, `SELECT count(*) FROM deliveries.deliveries WHERE ${where}`));

/** Places orders, each with a job and an email, and waits until they are recorded. */
async function recordOrders(replica: Replica, count: number): Promise<void> {
  const total = countOf(replica.url) + 2 * count;
  for (let order = 0; order < count; order += 1) replica.order();
  await until('all are recorded', () => countOf(replica.url) === total, 120_000);
}

const allSucceeded = (url: string) =>
  until('all have succeeded', () => countOf(url, "status <> 'succeeded'") === 0, 120_000);

async function placeOrders(replica: Replica, count: number): Promise<void> {
  await recordOrders(replica, count);
  await allSucceeded(replica.url);
}

/** Starts a process that must be refused, and returns the commands that its error prints. */
async function curesOf(deployed: Deployed): Promise<string[][]> {
  const error = await start(deployed).then(
    () => 'It has started.',
    ({ message }: Error) => message,
  );
  expect(error).toMatch(barred);
  const commands = [...error.matchAll(/"npx nest-deliveries ([^"]+)"/g)].map(([, words]) => words!);
  return [...new Set(commands)].map((words) => words.split(' '));
}

async function run(url: string, ...commands: string[][]): Promise<void> {
  for (const args of commands) expect(await runBin(args, { DATABASE_URL: url })).toMatchObject({ code: 0 });
}

/** Lets the reports expire, as they do on a copy within minutes. */
const expireReports = (url: string) =>
  psql(url, "UPDATE deliveries.delivery_processes SET live_until = live_until - interval '3 minutes'");

async function emptyDatabase(): Promise<string> {
  const database = await createTestDatabase({ empty: true });
  fixture.onCleanup(() => database.drop());
  return database.url;
}

async function restoreDump(url: string): Promise<string> {
  const copy = await emptyDatabase();
  psql(copy, execFileSync('pg_dump', [url], { encoding: 'utf8' }));
  return copy;
}

it('restarts all replicas while a staging of the last release lives, and refuses a new environment', async () => {
  await (await start()).stop();
  // The staging got in while production had been down for a day.
  await fixture.database.query('DELETE FROM deliveries.delivery_processes');
  await start({ isOld: true, ownSchema: 'staging' });
  const [restarted] = await Promise.all([start(), start()]);
  await start({ entry: 'weekly-report' });
  await placeOrders(restarted, 5);
  await expect(start({ ownSchema: 'preview' })).rejects.toThrow(/DeliveriesOptionsError.*"preview"/);
});

it('changes the sender in an API and a worker, one after the other', async () => {
  const [api, worker] = await Promise.all([start({ isOld: true }), start({ isOld: true, entry: 'worker' })]);
  const sender = 'new@shop.example';
  const newApi = await start({ sender });
  await api.stop();
  await worker.stop();
  await start({ sender, entry: 'worker' });
  await placeOrders(newApi, 5);
  await expect(start({ sender: 'hello@blog.example', entry: 'blog' })).rejects.toThrow(/hello@blog\.example/);
});

it('gives a laptop no work beside production, during its restart, or while it is down', async () => {
  const killed = await start();
  await expect(start(laptop)).rejects.toThrow(barred);
  const script = await start({ ...laptop, options: { run: [] } });
  await killed.stop('SIGKILL');
  const [restarted] = await Promise.all([start(), expect(start(laptop)).rejects.toThrow(barred)]);
  await placeOrders(script, 20);
  await restarted.stop();
  await recordOrders(script, 20);
  await expect(start(laptop)).rejects.toThrow(barred);
  const next = await start();
  await allSucceeded(script.url);
  expect([restarted, next, script].map(({ work }) => work().emails)).toEqual([20, 20, 0]);
});

it('sends nothing by itself from a dump or a copied data directory, except on a staging without paused', async () => {
  const servers = fixture.keep(new Servers());
  const server = await servers.start();
  await run(server.url, ['migrate']);
  await start({ url: server.url, job: 'drain' });
  psql(server.url, 'DELETE FROM deliveries.delivery_processes');
  await recordOrders(await start({ url: server.url, options: { run: [] } }), 3);
  async function copyDirectory(): Promise<string> {
    const { url } = await servers.standbyOf(server);
    psql(url, 'SELECT pg_promote()');
    return url;
  }

  for (const url of [await restoreDump(server.url), await copyDirectory()]) {
    const [cure] = await curesOf({ ...outside, url });
    expect(await runBin(cure!, { DATABASE_URL: url })).toMatchObject({ code: 1 });
    expireReports(url);
    await run(url, cure!);
    const developer = await start({ ...outside, url });
    expect(await firstLine({ url })).toMatch(/copy/);
    expect(developer.work()).toEqual({ jobs: 0, emails: 0 });
    await run(url, ['resume', '--all']);
    await allSucceeded(url);
    await developer.stop();
  }

  const onDump = await start({ url: await restoreDump(server.url), job: 'drain' });
  const onDirectory = await start({ url: await copyDirectory(), job: 'drain' });
  const paused = await start({ url: await copyDirectory(), job: 'drain', options: { paused: true } });
  // With NODE_ENV=production, a copied data directory can't be told from a failover.
  expect([onDump, onDirectory, paused].map(({ work }) => work().emails)).toEqual([0, 3, 0]);
});

it("needs one command for a production image that runs on a developer's database now and then", async () => {
  await (await start()).stop();
  await run(fixture.database.url, ...(await curesOf(outside)));
  await (await start()).stop();
  const developer = await start(outside);
  await placeOrders(developer, 2);
  expect(developer.work().emails).toBe(2);
});

it('refuses a deployment that has lost NODE_ENV, and the old replica keeps sending', async () => {
  const old = await start();
  await expect(start(outside)).rejects.toThrow(barred);
  await placeOrders(old, 2);
});

it('lets a fleet without NODE_ENV send and restart beside a cron job that has it', async () => {
  const cron = { entry: 'cron', job: 'drain', options: { workers: 0 } } as const;
  const fleet = await start(outside);
  await start(cron);
  expect(await firstLine(fixture.database)).toContain('sends without NODE_ENV=production');
  await fleet.stop();
  await start(cron);
  const restarted = await start(outside);
  await placeOrders(restarted, 2);
  expect(restarted.work().emails).toBe(2);
});

it('lets a worker without NODE_ENV send for an API in production with run: []', async () => {
  const api = await start({ options: { run: [] } });
  const worker = await start({ ...outside, entry: 'worker' });
  await placeOrders(api, 2);
  expect(worker.work().emails).toBe(2);
});

it('keeps a laptop from draining between the drains of a serverless production', async () => {
  const serverless = { options: { workers: 0 } };
  await start({ ...serverless, job: 'drain' });
  await recordOrders(await start({ ...laptop, ...serverless }), 2);
  await expect(start({ ...laptop, ...serverless, job: 'drain' })).rejects.toThrow(barred);
  expect((await start({ ...serverless, job: 'drain' })).work().emails).toBe(2);
});

it('gives a worker the event of a job that calls process.exit', async () => {
  const worker = await start({ ...outside, entry: 'worker' });
  await start({ ...outside, entry: 'job', job: 'emit' });
  await until('the handler has run', () => worker.work().jobs > 0, 120_000);
  expect(await fixture.ended()).toMatchObject([{ lane: 'crm', status: 'succeeded' }]);
});

it('upgrades from the last release and rolls back under traffic, and a laptop never sends or migrates', async () => {
  const url = await emptyDatabase();
  const replicas = [await start({ url, isOld: true, options: { migrate: true } })];
  let orderCount = 0;
  let serving = replicas[0]!;
  const traffic = setInterval(() => (serving.order(), (orderCount += 1)), 500);
  fixture.onCleanup(() => clearInterval(traffic));

  const dump = await restoreDump(url);
  const cures = await curesOf({ ...laptop, url });
  expect((await runBin(['migrate', '--status'], { DATABASE_URL: url })).code).toBe(1);
  expireReports(dump);
  await run(dump, ...cures);
  await (await start({ ...laptop, url: dump })).stop();

  await run(url, ['migrate']);
  for (const isOld of [false, true, false]) {
    const previous = serving;
    serving = await start({ url, isOld });
    replicas.push(serving);
    await expect(start({ ...laptop, url })).rejects.toThrow(barred);
    expect(await firstLine({ url })).not.toMatch(/share these tables|misses events/);
    await previous.stop();
  }
  clearInterval(traffic);
  await until('all are recorded', () => countOf(url) === 2 * orderCount);
  await allSucceeded(url);
  expect(replicas.reduce((sum, { work }) => sum + work().emails, 0)).toBe(orderCount);
});
