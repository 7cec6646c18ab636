import type { ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import type { DeliveriesOptions } from 'nest-deliveries';
import { startPgBouncer, testWithPgBouncer } from '../../support/servers/pgbouncer';
import { grantsOf } from '../../support/documented-grants';
import { useApp } from '../../support/fixture';
import { endOf, spawnTs } from '../../support/ts-child';
import { until } from '../../support/until';
import { isLongRun } from '../../support/long-run';

const file = 'test/handlers/output/process.child.ts';
/** Roles are shared by all databases of the server. */
const [role, webRole] = ['application', 'web'].map((name) => `${name}_${randomBytes(4).toString('hex')}`) as [
  string,
  string,
];
const onlyRecords = { handlers: { byName: { export: { concurrency: 0 } } } };
const afterwards: (() => unknown)[] = [];

const { database } = useApp({
  database: 'shared',
  tearDown: () => database.query(`DROP OWNED BY ${role}, ${webRole}; DROP ROLE ${role}, ${webRole}`),
});

beforeAll(async () => {
  for (const name of [role, webRole]) await database.query(`CREATE ROLE ${name} LOGIN PASSWORD 'test'`);
  for (const grant of [
    ...grantsOf('rights', 'application', role),
    ...grantsOf('rights-of-recording', 'web', webRole),
  ]) {
    await database.query(grant);
  }
});

afterEach(async () => {
  for (const end of afterwards.splice(0).toReversed()) await end();
  await database.truncate('deliveries.deliveries');
});

const urlOf = (username: string): string => Object.assign(new URL(database.url), { username, password: 'test' }).href;

/** No process polls during a test, so a job runs only after a notification or a start. */
async function start(options: DeliveriesOptions = {}) {
  const usual = {
    connection: urlOf(role),
    migrate: false,
    pollInterval: '1h',
    shutdownGrace: 50,
    cleanUpInterval: false,
  };
  const args = [JSON.stringify({ ...usual, ...options })];
  const child: ChildProcess = spawnTs(file, { args });
  const ended = endOf(child);
  const answerTo = (id: number) =>
    new Promise<any>((resolve, reject) => {
      child.on('message', function listen(answer: { id: number; value?: unknown; error?: string }) {
        if (answer.id !== id) return;
        child.off('message', listen);
        if (answer.error) reject(new Error(answer.error));
        else resolve(answer.value);
      });
      void ended.then(({ stderr }) => reject(new Error(`The process has ended: ${stderr}`)));
    });
  const stop = (signal: NodeJS.Signals) => (child.kill(signal), ended);
  afterwards.push(() => stop('SIGKILL'));
  await answerTo(0);
  let calls = 0;
  return { stop, call: (...message: unknown[]) => (child.send([(calls += 1), ...message]), answerTo(calls)) };
}

type Process = Awaited<ReturnType<typeof start>>;

/** Resolves when it listens for notifications. */
async function startWorker(...given: Parameters<typeof start>): Promise<Process> {
  const listeners = `SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND query LIKE 'LISTEN%'`;
  const before = (await database.query(listeners)).map(({ pid }) => pid);
  const worker = await start(...given);
  await until('it listens', async () => (await database.query(listeners)).some(({ pid }) => !before.includes(pid)));
  return worker;
}

const reaches = (api: Process, eventId: string, step: number) =>
  until(`step ${step} is stored`, async () => (await api.call('wait', eventId, 0)).output === step);

/** @returns what the API's wait has resolved with */
async function throughDeploymentAndKill(options: DeliveriesOptions): Promise<unknown> {
  const first = await startWorker(options);
  const api = await start({ ...options, ...onlyRecords });
  await api.call('allow', 100);
  const eventId = await api.call('ask', 5);
  const waiting = api.call('wait', eventId, '5m');
  await first.call('allow', 2);
  await reaches(api, eventId, 2);
  await first.stop('SIGTERM');

  const second = await start(options);
  await second.call('allow', 1);
  await reaches(api, eventId, 3);
  expect(await second.call('done')).toEqual([3]);
  await second.stop('SIGKILL');
  await database.query('UPDATE deliveries.deliveries SET lease_expires_at = now()');

  const third = await start(options);
  await third.call('allow', 100);
  const job = await waiting;
  expect([await third.call('done'), await api.call('done')]).toEqual([[4, 5], []]);
  return job;
}

const resumed = { status: 'succeeded', attempts: 3, output: 5, payload: { steps: 5 } };

it("resumes a job through a deployment and a kill while an API waits, with the guide's role", async () => {
  expect(await throughDeploymentAndKill({})).toMatchObject(resumed);
}, 240_000);

async function behindPgBouncer(): Promise<void> {
  const pooler = await startPgBouncer(urlOf(role));
  afterwards.push(() => pooler.close());
  const options = { connection: pooler.url, listen: { connection: urlOf(role) } };
  expect(await throughDeploymentAndKill(options)).toMatchObject(resumed);
}

if (isLongRun) testWithPgBouncer('does so behind PgBouncer', behindPgBouncer, 240_000);

it('lets a role that only records start a job, but not wait for it', async () => {
  const web = await start({ connection: urlOf(webRole), workers: 0, metrics: false });
  await expect(web.call('wait', await web.call('ask', 1), 0)).rejects.toThrow('permission denied');
}, 240_000);
