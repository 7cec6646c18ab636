import { Module } from '@nestjs/common';
import { LazyModuleLoader } from '@nestjs/core';
import { DeliveriesHealthIndicator, succeeded } from 'nest-deliveries';
import { QueueWatch } from '../../../../libs/operations/src/judging/situation/facts/queue-watch';
import { runCommand } from '../../../support/operators/commands';
import { captureLog } from '../../../support/captured-log';
import { enqueue } from '../../../support/channels/enqueue';
import { useApp } from '../../../support/fixture';
import { gate, until } from '../../../support/until';
import { countByStatus } from '../../../support/database/rows';
import { scriptedChannel } from '../../../support/channels/scripted-channel';
import type { DeliveriesApp } from '../../../support/deliveries-app';
import { insertRows } from '../../../support/database/ended-rows';

const mail = scriptedChannel({ name: 'mail', maxAge: '1d' });
const fax = scriptedChannel({ name: 'fax', maxAge: '1d' });

const fixture = useApp();
const { database } = fixture;
let app: DeliveriesApp;

const readiness = async (): Promise<object> => (await app.module.get(DeliveriesHealthIndicator).readiness()).deliveries;

/** Skips the wait for the periodic check. The last test waits for it. */
const checkNow = (): void => app.module.get(QueueWatch)['loop'].wake();

test('deliveries of a removed channel are reported, and deleted only by a command', async () => {
  app = await fixture.start([mail.type, fax.type], { workers: 0 });
  await enqueue(app, fax, [{}, {}]);
  await enqueue(app, fax, [{}], { orderingKey: 'k' });
  await app.close();
  await database.query(`UPDATE deliveries.deliveries SET due_at = now() - interval '2 min'`);
  await insertRows(database, { count: 2, channel: 'fax', settledAgo: "interval '60 days'" });
  await insertRows(database, { count: 2, channel: 'webhooks.shop', settledAgo: "interval '60 days'" });

  app = await fixture.start([mail.type], { listen: false });
  const lines = captureLog();
  const sentence = /^Deliveries of channel "fax" are waiting, but no process sends them\. .*"delete-channel fax"\.$/;
  checkNow();
  await until('it is logged', () => lines.some((line) => sentence.test(line)));
  expect(await readiness()).toMatchObject({ status: 'up', notes: [expect.stringMatching(sentence)] });

  await app.cleaner.runOnce();
  expect(await countByStatus(database)).toEqual({ pending: 3, succeeded: 4 });
  const { operations } = app;
  const actor = 'ada';
  await expect(operations.deleteChannel('mail', { actor })).rejects.toMatchObject({ path: 'channel' });
  await expect(operations.deleteChannel('webhooks.shop', { actor })).rejects.toMatchObject({ path: 'channel' });
  await database.query(
    `INSERT INTO deliveries.delivery_lanes (channel, lane, held_since, held_until, turn_at)
     VALUES ('fax', 'customer', now(), now() + interval '1 h', now())`,
  );
  expect(await operations.deleteChannel('fax', { actor })).toBe(5);
  expect(await operations.pauses()).toEqual([]);
  expect(await countByStatus(database)).toEqual({ succeeded: 2 });
  expect(await database.query('SELECT FROM deliveries.delivery_orderings')).toEqual([]);
  expect((await operations.audit()).events).toMatchObject([
    { type: 'channel_deleted', actor, payload: { channel: 'fax', deliveries: 5 } },
  ]);
});

test('a channel with a backlog is not reported while another application sends it, or while it is paused', async () => {
  const names = ['busy', 'finishing', 'retrying', 'paused', 'removed'];
  const channels = names.map((name) => scriptedChannel({ name, maxAge: '1d', concurrency: 1 }));
  const types = channels.map(({ type }) => type);
  const recording = await fixture.start(types, { workers: 0 });
  const longAttempt = gate();
  channels[0]!.on('long', () => longAttempt.passed.then(() => succeeded()));
  const backlog = Array.from({ length: 20 }, () => ({ script: 'long' }));
  for (const channel of channels) await enqueue(recording, channel, backlog);
  await fixture.start([types[0]], { workers: 1 });
  fixture.onCleanup(longAttempt.open);
  await until('the long attempt runs', () => channels[0]!.inFlight().length > 0);
  await insertRows(database, { count: 1, channel: 'finishing', settledAgo: "interval '0 s'" });
  await database.query(`
    INSERT INTO deliveries.delivery_counts (channel, lane, at, retried) VALUES ('retrying', '', now(), 5);
    UPDATE deliveries.deliveries SET due_at = now() - interval '3 min' WHERE status = 'pending' AND attempts = 0`);
  await recording.operations.pause({ channel: 'paused' }, { actor: 'ada' });

  app = await fixture.start([mail.type], { listen: false });
  checkNow();
  const notes = await until('it has checked', async () => Reflect.get(await readiness(), 'notes'));
  const { stdout } = await runCommand(['doctor'], database.url);

  const advice = [notes.join(), stdout].map((text) => text.match(/delete-channel \w+/g));
  expect(advice).toEqual([['delete-channel removed'], ['delete-channel removed']]);
});

test('a channel loaded by LazyModuleLoader is reported, because nothing is recorded for it', async () => {
  @Module({ providers: [fax.type] })
  class LazyModule {}

  app = await fixture.start([mail.type], { listen: false });
  const lines = captureLog();
  await app.module.get(LazyModuleLoader).load(() => LazyModule);
  const sentence =
    /^The class Scripted was loaded after startup, so it gets no deliveries\. Import its module in the root/;
  await until('it is logged', () => lines.some((line) => sentence.test(line)));
  expect(await readiness()).toMatchObject({ status: 'degraded', degraded: [expect.stringMatching(sentence)] });
  await expect(enqueue(app, fax, [{}])).rejects.toThrow(/Modules loaded by LazyModuleLoader are too late/);
});
