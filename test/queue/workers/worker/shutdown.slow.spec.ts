import { setTimeout as sleep } from 'node:timers/promises';
import { Module } from '@nestjs/common';
import { ScheduleModule } from '@nestjs/schedule';
import { DeliveriesModule, DeliveryRecorder, retry, succeeded } from 'nest-deliveries';
import { AttemptTally } from '../../../../libs/queue/src';
import { captureLog } from '../../../support/captured-log';
import { enqueue, enqueueOne } from '../../../support/channels/enqueue';
import { useApp } from '../../../support/fixture';
import { gate, until } from '../../../support/until';
import { type Line, lineTo } from '../../../support/database/proxy';
import { attemptsOf, makeDue, rowOf, rowsOf } from '../../../support/database/rows';
import { hang, scriptedChannel, type ScriptedChannel } from '../../../support/channels/scripted-channel';
import {
  type DeliveriesApp,
  hostDatabase,
  startApp,
  startDeliveriesApp,
  testPace,
} from '../../../support/deliveries-app';
import { withWait } from '../../../support/waits';

let apps: { close(): Promise<void> }[] = [];
let line: Line | undefined;

const { database } = useApp({
  async tearDown() {
    line?.thaw();
    await Promise.all(apps.map((app) => app.close()));
    await line?.close();
    apps = [];
    line = undefined;
  },
});

const settings = { name: 'mail', maxAge: '1d', workers: 1, sendTimeout: '20s', lease: '60s' } as const;

async function start(
  channel: ScriptedChannel,
  options: Parameters<typeof startDeliveriesApp>[2] = {},
): Promise<DeliveriesApp> {
  const app = await startDeliveriesApp(database.url, [channel.type], options);
  apps.push(app);
  return app;
}

@Module({})
class Imports {}

it.each(['before', 'after'])(
  'waits for sends in flight and stores their outcomes, with DeliveriesModule imported %s TypeOrmModule',
  async (place) => {
    const channel = scriptedChannel(settings);
    const { passed, open } = gate();
    channel.on('gated', (_, { number }) => passed.then(() => (number === 1 ? retry(503) : succeeded())));
    const typeOrm = hostDatabase(database.url);
    const deliveries = DeliveriesModule.forRoot({ ...testPace, shutdownGrace: '10s' });
    const both = place === 'before' ? [deliveries, typeOrm] : [typeOrm, deliveries];
    const module = await startApp({
      imports: [{ module: Imports, imports: [ScheduleModule.forRoot(), ...both] }],
      providers: [channel.type],
    });
    apps.push(module);
    const log = captureLog();
    const ids = await enqueue({ recorder: module.get(DeliveryRecorder) }, channel, [
      { script: 'gated' },
      { script: 'gated' },
    ]);
    await until('both are in flight', () => channel.inFlight().length === 2);
    const waiting = await enqueueOne(
      { recorder: module.get(DeliveryRecorder) },
      channel,
      {},
      { notBefore: new Date(Date.now() + 3_600_000) },
    );
    const closed = module.close();
    // During the shutdown nothing more is claimed, although it is due and slots are free.
    await makeDue(database, waiting);
    await sleep(200);
    open();
    await closed;
    for (const row of await rowsOf(database, ids)) {
      expect(row).toMatchObject({ status: 'pending', attempts: 1, claim_token: null, last_error: '503' });
    }
    expect(await rowOf(database, waiting)).toMatchObject({ status: 'pending', attempts: 0, claim_token: null });
    expect(channel.calls).toHaveLength(2);
    expect(module.get(AttemptTally).of('mail')).toMatchObject({ retried: 2, lease_lost: 0 });
    expect(log.filter((text) => !text.startsWith('Delivery'))).toEqual([]);
  },
);

it('aborts sends after the grace period and releases them, counting one attempt and due immediately', async () => {
  const channel = scriptedChannel(settings);
  channel.on('hang', (_, attempt) => hang(attempt));
  const app = await start(channel, { shutdownGrace: 200 });
  const ids = await enqueue(app, channel, [{ script: 'hang' }, { script: 'hang' }]);
  await until('both are in flight', () => channel.inFlight().length === 2);
  expect((await withWait(() => app.close())).waited).toBeLessThan(10_000);
  expect(channel.inFlight()).toEqual([]);
  for (const row of await rowsOf(database, ids)) {
    expect(row).toMatchObject({
      status: 'pending',
      attempts: 1,
      claim_token: null,
      crashes: 0,
      last_error: 'shutdown',
    });
    expect(row.due_at.getTime()).toBeLessThanOrEqual(Date.now());
  }
  expect(await attemptsOf(database, ...ids)).toEqual([
    { number: 1, outcome: 'retried', error: 'shutdown' },
    { number: 1, outcome: 'retried', error: 'shutdown' },
  ]);
  const next = scriptedChannel(settings);
  await start(next);
  await until('the next process has sent them', async () =>
    (await rowsOf(database, ids)).every(({ status, attempts }) => status === 'succeeded' && attempts === 2),
  );
});

it('releases a claim that was just committed when shutdown began, without counting an attempt', async () => {
  line = await lineTo(database.url);
  const channel = scriptedChannel(settings);
  const app = await start(channel, { connection: line.connection, pollInterval: '1h' });
  await enqueueOne(app, channel, {});
  app.workers.wake();
  await until('the first claim has ended', () => app.tally.of('mail').succeeded === 1);
  const ids = await enqueue(app, channel, [{ n: 1 }, { n: 2 }]);
  const before = await rowsOf(database, ids);
  const frozen = line.freezeReplyTo('deliveries_claim\0');
  app.workers.wake();
  await frozen;
  await until('the claim is committed', async () => (await rowOf(database, ids[0]!)).claim_token !== null);
  const closed = app.close();
  line.thaw();
  await closed;
  const after = await rowsOf(database, ids);
  // Compared in microseconds, which JavaScript's dates don't have.
  expect(after).toEqual(before);
  expect(after[0]).toMatchObject({ attempts: 0, claim_token: null, lease_expires_at: null });
  expect(channel.calls).toHaveLength(1);
});

it('releases a suspect that is waiting for the other sends to end', async () => {
  const channel = scriptedChannel(settings);
  const { passed, open } = gate();
  channel.on('gated', () => passed.then(succeeded));
  const app = await start(channel, { shutdownGrace: '10s' });
  await enqueueOne(app, channel, { script: 'gated' });
  await until('it is in flight', () => channel.inFlight().length === 1);
  const suspect = await enqueueOne(app, channel, { n: 1 }, { notBefore: new Date(Date.now() + 60_000) });
  await database.query(
    'UPDATE deliveries.deliveries SET crashes = 3, attempts = 3, due_at = clock_timestamp() WHERE id = $1',
    [suspect],
  );
  await until('the suspect is claimed', async () => (await rowOf(database, suspect)).claim_token !== null);
  const closed = app.close();
  await until('the suspect is released immediately', async () => (await rowOf(database, suspect)).claim_token === null);
  expect(channel.inFlight()).toHaveLength(1);
  open();
  await closed;
  expect(await rowOf(database, suspect)).toMatchObject({
    status: 'pending',
    attempts: 3,
    crashes: 3,
    last_error: null,
  });
  expect(channel.calls).toHaveLength(1);
});

it('does not wait longer than the grace period for a database that doesn’t respond', async () => {
  line = await lineTo(database.url);
  const channel = scriptedChannel(settings);
  const { passed, open } = gate();
  channel.on('gated', () => passed.then(succeeded));
  const app = await start(channel, { connection: line.connection, shutdownGrace: '1s' });
  await enqueueOne(app, channel, { script: 'gated' });
  await until('it is in flight', () => channel.inFlight().length === 1);
  line.freeze();
  open();
  const { waited } = await withWait(() => app.close());
  // The send has returned; this allows 5 s for its outcome and the claim in progress, and 1 s for the connections.
  expect(waited).toBeLessThan(10_000);
});
