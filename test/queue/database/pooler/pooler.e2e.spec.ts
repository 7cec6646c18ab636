import type { Client } from 'pg';
import { succeeded } from 'nest-deliveries';
import { WakeUps } from '../../../../libs/queue/src';
import { startApplication } from '../../../../src/application';
import { newSecrets } from '../../../../src/secrets';
import { WorkerDatabase } from '../../../../libs/queue/src/database/connections/worker-database';
import { captureLog } from '../../../support/captured-log';
import { enqueue } from '../../../support/channels/enqueue';
import { useApp } from '../../../support/fixture';
import { until } from '../../../support/until';
import { countByStatus } from '../../../support/database/rows';
import { scriptedChannel } from '../../../support/channels/scripted-channel';
import { type DeliveriesApp, startDeliveriesApp } from '../../../support/deliveries-app';
import { createTestDatabase } from '../../../support/test-database';
import { startPgBouncer, testWithPgBouncer } from '../../../support/servers/pgbouncer';
import { poolerLineTo } from './pooler-line';

let app: DeliveriesApp | undefined;
let closing: (() => Promise<void>)[] = [];

const { database } = useApp({
  async tearDown() {
    await app?.close();
    app = undefined;
    for (const close of closing) await close();
    closing = [];
  },
});

const settings = `SELECT current_setting('transaction_isolation') AS isolation, current_setting('enable_seqscan') AS seqscan, current_setting('jit') AS jit`;
const ours = [{ isolation: 'read committed', seqscan: 'off', jit: 'off' }];

async function workers(url: string, more: object = {}): Promise<WorkerDatabase> {
  await database.query(
    `DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET default_transaction_isolation TO serializable', current_database()); END $$`,
  );
  const workerDatabase = new WorkerDatabase({ connectionString: url, max: 2, ...more });
  closing.unshift(() => workerDatabase.close());
  return workerDatabase;
}

test('a direct connection uses prepared statements, and has its settings from the start, in addition to those of the application', async () => {
  const direct = await workers(database.url, { options: '-c work_mem=5MB' });
  const statement = `${settings}, current_setting('work_mem') AS memory`;
  expect(await direct.query('settings', statement, [])).toEqual([{ ...ours[0], memory: '5MB' }]);
  expect(await direct.query('prepared', 'SELECT name FROM pg_prepared_statements ORDER BY name', [])).toEqual([
    { name: 'prepared' },
    { name: 'settings' },
  ]);
});

test.each([
  ['options in the URL', '?options=-c%20work_mem%3D5MB&application_name=shop', {}],
  ['timeouts in the URL', '?statement_timeout=77000&lock_timeout=5', { options: '-c work_mem=5MB' }],
  ['timeouts beside the URL', '', { options: '-c work_mem=5MB', statement_timeout: 77_000, lock_timeout: 5 }],
  ['binary results', '', { options: '-c work_mem=5MB', binary: true }],
  [
    'a hook that changes settings',
    '',
    { onConnect: (client: Client) => client.query(`SET work_mem = '5MB'; SET jit = on`) },
  ],
])('a direct connection with %s keeps its settings, and is not taken for a pooler', async (_what, query, more) => {
  const direct = await workers(database.url + query, more);
  const statement = `${settings}, current_setting('work_mem') AS memory, current_setting('statement_timeout') AS timeout,
    current_setting('lock_timeout') AS locks, $1::integer AS n`;
  expect(await direct.query('settings', statement, [7])).toEqual([
    { ...ours[0], memory: '5MB', timeout: '9s', locks: '0', n: 7 },
  ]);
  expect(direct.isPooled).toBe(false);
});

test('a pooler is detected even if the database has the same settings as the workers', async () => {
  await database.query(`ALTER DATABASE ${database.name} SET enable_seqscan = off`);
  const line = await poolerLineTo(database.url, 'ignores');
  closing.push(() => line.close());
  expect(await (await workers(line.url)).query('settings', settings, [])).toEqual(ours);
  expect(line.prepared).not.toContain('settings');
  await database.query(`ALTER DATABASE ${database.name} RESET enable_seqscan`);
});

test.each(['refuses', 'refuses with XX000', 'ignores'] as const)(
  'behind a pooler that %s settings, statements are prepared under their digests, and each has the settings',
  async (how) => {
    const line = await poolerLineTo(database.url, how);
    closing.push(() => line.close());
    const log = captureLog();
    const pooled = await workers(line.url);
    expect(await Promise.all([1, 2, 3].map(() => pooled.query('settings', settings, [])))).toEqual([ours, ours, ours]);
    const signal = new AbortController().signal;
    const inTransaction = await pooled.transaction((run) => run(settings), { deadline: 1_000, signal });
    expect(inTransaction).toEqual(ours);
    // The settings don't affect the next session.
    const host = await pooled.transaction((run) => run('SHOW default_transaction_isolation'), {
      deadline: 1_000,
      signal,
    });
    expect(host).toEqual([{ default_transaction_isolation: 'serializable' }]);
    expect([...new Set(line.prepared)]).toEqual(Array(4).fill(expect.stringMatching(/^deliveries_[0-9a-f]{32}$/)));
    expect(log.filter((text) => text.includes('behind a pooler'))).toHaveLength(1);
  },
);

test('statements that are waiting when the pooler is detected still run, and PostgreSQL is not reported as down', async () => {
  const line = await poolerLineTo(database.url, 'refuses');
  closing.push(() => line.close());
  const log = captureLog();
  const pooled = await workers(line.url);
  const answers = await Promise.all(Array.from({ length: 20 }, () => pooled.query('settings', settings, [])));
  expect(answers).toEqual(answers.map(() => ours));
  expect(log).toEqual([expect.stringContaining('behind a pooler')]);
});

test('a statement that fails behind a pooler is rolled back, and the next one works', async () => {
  const line = await poolerLineTo(database.url, 'refuses');
  closing.push(() => line.close());
  const pooled = await workers(line.url);
  await expect(pooled.query('bad', 'SELECT 1/0', [])).rejects.toMatchObject({ code: '22012' });
  expect(await pooled.query('good', 'SELECT $1::integer AS n', [1])).toEqual([{ n: 1 }]);
});

testWithPgBouncer(
  'behind PgBouncer everything arrives, ordered and not; LISTEN knows that it is deaf, and polls serve',
  async () => {
    const bouncer = await startPgBouncer(database.url);
    closing.push(() => bouncer.close());
    const channel = scriptedChannel({ name: 'mail', maxAge: '1d', workers: 2, concurrency: 5 });
    const sent: number[] = [];
    channel.on('ordered', ({ payload }) => {
      sent.push(payload.n!);
      return succeeded();
    });
    app = await startDeliveriesApp(bouncer.url, [channel.type], { pollInterval: 50 });
    const ordered = Array.from({ length: 20 }, (_, n) => ({ script: 'ordered', n }));
    await enqueue(app, channel, ordered, { orderingKey: 'k' });
    await enqueue(
      app,
      channel,
      Array.from({ length: 50 }, () => ({})),
    );
    await enqueue(
      app,
      channel,
      Array.from({ length: 50 }, () => ({})),
      { lane: 'a' },
    );
    await until('all are settled', async () => (await countByStatus(database))['succeeded'] === 120, 15_000);
    // oxlint-disable-next-line jest/no-standalone-expect -- testWithPgBouncer declares a test
    expect(sent).toEqual(ordered.map(({ n }) => n));
    await until('LISTEN knows', () => app!.module.get(WakeUps).state === 'deaf');
  },
);

testWithPgBouncer(
  'replicas of the reference application start together behind PgBouncer on an empty database',
  async () => {
    const empty = await createTestDatabase({ empty: true });
    closing.push(() => empty.drop());
    const bouncer = await startPgBouncer(empty.url);
    closing.unshift(() => bouncer.close());
    const secrets = newSecrets();
    // More than PgBouncer's connections to the server.
    const replicas = ['A', 'B', 'C', 'D', 'E', 'F'].map((replica) =>
      startApplication({ databaseUrl: bouncer.url, replica, secrets, deliveries: { run: [] } }, 0, ['fatal']),
    );
    const started = await Promise.allSettled(replicas);
    for (const each of started) if (each.status === 'fulfilled') await each.value.close();
    // oxlint-disable-next-line jest/no-standalone-expect -- testWithPgBouncer declares a test
    expect(started.map(({ status }) => status)).toEqual(replicas.map(() => 'fulfilled'));
  },
  60_000,
);
