import { DeliveriesHealthIndicator, type DeliveriesOptions } from 'nest-deliveries';
import { currentVersion } from 'nest-deliveries/migrations';
import { WakeUps } from '../../libs/queue/src';
import { QueueCounter } from '../../libs/monitoring/src';
import { DatabaseCheck } from '../../libs/monitoring/src/health/health';
import { enqueue } from '../support/channels/enqueue';
import { useApp } from '../support/fixture';
import { gate, until } from '../support/until';
import { scriptedChannel, type ScriptedChannel } from '../support/channels/scripted-channel';
import { type DeliveriesApp, startDeliveriesApp } from '../support/deliveries-app';
import { startTcpProxy, type TcpProxy } from '../support/tcp-proxy';
import { withWait } from '../support/waits';

const { database } = useApp({ database: 'shared' });
let app: DeliveriesApp;
let health: DeliveriesHealthIndicator;
let mail: ScriptedChannel;
let proxy: TcpProxy | undefined;

afterEach(async () => {
  jest.restoreAllMocks();
  await app.close();
  await proxy?.close();
  proxy = undefined;
  await database.query('DELETE FROM deliveries.deliveries');
});

async function start(options: DeliveriesOptions = {}, url = database.url): Promise<void> {
  mail = scriptedChannel({ name: 'mail', maxAge: '1d' });
  app = await startDeliveriesApp(url, [mail.type], options);
  health = app.module.get(DeliveriesHealthIndicator);
}

/** Starts behind a proxy that can be frozen or refuse connections. */
async function startBehindProxy(options: DeliveriesOptions): Promise<TcpProxy> {
  const { hostname, port, pathname, username } = new URL(database.url);
  proxy = await startTcpProxy({ host: hostname, port: Number(port) });
  await start(options, `postgres://${username}@127.0.0.1:${proxy.port}${pathname}`);
  return proxy;
}

const readiness = async (): Promise<Record<string, unknown>> => (await health.readiness()).deliveries;

/** Readiness results are cached for a second. */
const untilReady = (status: string): Promise<unknown> =>
  until(`readiness is ${status}`, async () => (await readiness())['status'] === status);

it('is up, under the given name, if there is no problem', async () => {
  await start();
  await until('it listens', () => app.module.get(WakeUps).state === 'listening');
  expect(health.liveness()).toEqual({ deliveries: { status: 'up' } });
  expect(await health.readiness('queue')).toEqual({
    queue: { status: 'up', listen: 'listening', database: 'up', schema: `version ${currentVersion}` },
  });
  expect(health.liveness('queue')).toEqual({ queue: { status: 'up' } });
});

it('is degraded if deliveries wait too long, notifications don’t arrive, or clean-up doesn’t run', async () => {
  await start({ workers: 0, cleanUpInterval: '10m', health: { maxPendingAge: '1m' } });
  await enqueue(app, mail, [{}]);
  const count = (): Promise<void> => app.module.get(QueueCounter).runOnce();
  await count();
  expect(await readiness()).toMatchObject({ status: 'up' });
  await database.query(
    `UPDATE deliveries.deliveries SET waiting_since = now() - interval '2 min', due_at = now() - interval '2 min'`,
  );
  await count();
  expect(await readiness()).toMatchObject({
    status: 'degraded',
    database: 'up',
    degraded: [
      expect.stringMatching(
        /^channel "mail": a delivery has been due for 12\d s, and no worker has claimed it; the limit is 60 s$/,
      ),
    ],
  });
  // For Terminus versions that don't know this status.
  expect(await health.readiness('deliveries', { degradedAs: 'up' })).toMatchObject({
    deliveries: { status: 'up', degraded: [expect.any(String)] },
  });
  await database.query('DELETE FROM deliveries.deliveries');
  await count();
  expect(await readiness()).toMatchObject({ status: 'up' });

  const listening = jest.spyOn(app.module.get(WakeUps), 'state', 'get');
  listening.mockReturnValue('deaf');
  expect(await readiness()).toMatchObject({
    status: 'degraded',
    listen: 'deaf',
    degraded: [expect.stringMatching(/^notifications do not arrive/)],
  });
  listening.mockReturnValue('connecting');
  expect(await readiness()).toMatchObject({
    status: 'degraded',
    degraded: [expect.stringMatching(/^the connection for notifications is down/)],
  });
  // Listening is disabled.
  listening.mockReturnValue('off');
  expect(await readiness()).toMatchObject({ status: 'up', listen: 'off' });

  const ran = jest.spyOn(app.cleaner, 'lastRun', 'get');
  ran.mockReturnValue({ completeAt: undefined, idleFor: 1_799_000 });
  expect(await readiness()).toMatchObject({ status: 'up' });
  ran.mockReturnValue({ completeAt: undefined, idleFor: 1_801_000 });
  expect(await readiness()).toMatchObject({ status: 'degraded', degraded: ['no clean-up has run for 1801 s'] });

  await database.query('ALTER TABLE deliveries.deliveries RENAME TO away');
  await count();
  ran.mockRestore();
  const uncounted = await readiness();
  await database.query('ALTER TABLE deliveries.away RENAME TO deliveries');
  expect(uncounted).toMatchObject({ status: 'degraded', degraded: ['pending deliveries could not be counted'] });
});

it('reuses the answer of the database for a second, and the counts for 35 seconds', async () => {
  await start({ workers: 0, metrics: false, health: { timeout: '30s' } });
  const clock = jest.spyOn(performance, 'now');
  const readAt = (ms: number) => (clock.mockReturnValue(1e9 + ms), readiness());
  await readAt(0);
  const [probes, counts] = [
    jest.spyOn(DatabaseCheck.prototype as any, 'queryVersion'),
    jest.spyOn(QueueCounter.prototype as any, 'countAll'),
  ];
  const calls: string[] = [];
  for (const ms of [999, 1_000, 35_000, 35_001]) {
    await readAt(ms);
    calls.push(`${probes.mock.calls.length} ${counts.mock.calls.length}`);
  }
  expect(calls).toEqual(['0 0', '1 0', '2 0', '2 1']);
});

it('is down if the schema is outdated or missing', async () => {
  await start({ workers: 0 });
  await database.query('UPDATE deliveries.schema_migrations SET version = version - 100');
  await untilReady('down');
  expect(await readiness()).toMatchObject({
    database: 'up',
    schema: `version ${currentVersion - 100}, needs ${currentVersion}`,
  });
  await database.query('ALTER TABLE deliveries.schema_migrations RENAME TO away');
  await until('it is noticed', async () => (await readiness())['schema'] === `version 0, needs ${currentVersion}`);
  await database.query('ALTER TABLE deliveries.away RENAME TO schema_migrations');
  await database.query('UPDATE deliveries.schema_migrations SET version = version + 100');
  await untilReady('up');
  expect(health.liveness()).toMatchObject({ deliveries: { status: 'up' } });
});

it('is down while PostgreSQL is unreachable, runs one query at a time, and recovers', async () => {
  const line = await startBehindProxy({ health: { timeout: 300 }, listen: false });
  await untilReady('up');
  line.freeze();
  await untilReady('down');
  const before = line.connections();
  const { result: answers, waited } = await withWait(() => Promise.all(Array.from({ length: 50 }, readiness)));
  // One after another, they would wait 15 s.
  expect(waited).toBeLessThan(6_000);
  for (const answer of answers) {
    expect(answer).toMatchObject({ status: 'down', database: 'no answer within 300 ms' });
  }
  expect(line.connections() - before).toBeLessThanOrEqual(1);
  expect(health.liveness()).toMatchObject({ deliveries: { status: 'up' } });
  line.thaw();
  await untilReady('up');
  line.refuse();
  line.cut();
  await until('the reason is reported', async () => /^ECONN/.test(String((await readiness())['database'])));
  line.accept();
  await untilReady('up');
});

it('reports the last poll of each worker and the duration of its claim', async () => {
  await start();
  const [pulse] = app.workers.pulses();
  expect(pulse).toMatchObject({ channel: 'mail', inFlight: 0 });
  await until('it has just polled', () => app.workers.pulses()[0]!.sincePoll < 50);
  const locked = gate();
  const { passed: released, open: release } = gate();
  const lock = app.dataSource.transaction(async (tx) => {
    await tx.query('LOCK TABLE deliveries.deliveries IN ACCESS EXCLUSIVE MODE');
    locked.open();
    await released;
  });
  await locked.passed;
  app.workers.wake();
  await until('a claim is in progress', () => app.workers.pulses()[0]!.claiming > 100);
  expect(health.liveness()).toMatchObject({ deliveries: { status: 'up' } });
  release();
  await lock;
  await until('the claim has ended', () => app.workers.pulses()[0]!.claiming < 100);
  await app.close();
  // A process that is shutting down must not be restarted.
  expect(app.workers.pulses()).toEqual([]);
  expect(health.liveness()).toMatchObject({ deliveries: { status: 'up' } });
});

it.each([
  [{ sincePoll: 62_000, claiming: 119_000 }, 'up', undefined],
  [{ sincePoll: 64_000, claiming: 0 }, 'down', ['channel "mail": last poll 64 s ago, current claim running for 0 s']],
  [{ sincePoll: 0, claiming: 121_000 }, 'down', ['channel "mail": last poll 0 s ago, current claim running for 121 s']],
])('liveness after a poll and claim of %j is %s', async (signs, status, stuck) => {
  await start({ workers: 0, pollInterval: '1s', lease: '60s' });
  jest.spyOn(app.workers, 'pulses').mockReturnValue([
    { channel: 'post', inFlight: 0, sincePoll: 0, claiming: 0 },
    { channel: 'mail', inFlight: 1, ...signs },
  ]);
  expect(health.liveness()).toEqual({ deliveries: stuck ? { status, stuck } : { status } });
});
