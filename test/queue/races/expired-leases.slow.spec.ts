import { succeeded } from 'nest-deliveries';
import { Client } from 'pg';
import { enqueueOne } from '../../support/channels/enqueue';
import { useApp } from '../../support/fixture';
import { gate, until } from '../../support/until';
import { attemptsOf, expireLease, rowOf } from '../../support/database/rows';
import { scriptedChannel, type ScriptedChannel } from '../../support/channels/scripted-channel';
import { type DeliveriesApp, startDeliveriesApp } from '../../support/deliveries-app';

// This must not happen: the recovery of expired claims resets a delivery that has succeeded. Here recovery isn't a
// separate job: the claim statement itself takes over expired claims. It skips locked rows and checks changed rows
// again.

let holder: Client;
const apps: DeliveriesApp[] = [];

const { database } = useApp({
  async tearDown() {
    await holder.end();
    await Promise.all(apps.splice(0).map((app) => app.close()));
  },
});

beforeEach(async () => {
  holder = new Client({ connectionString: database.url });
  await holder.connect();
});

const sendsWhen = (passed: Promise<void>, concurrency = 1): ScriptedChannel => {
  const channel = scriptedChannel({
    name: 'mail',
    maxAge: '1d',
    workers: 1,
    concurrency,
    sendTimeout: '20s',
    lease: '60s',
  });
  channel.on('', () => passed.then(succeeded));
  return channel;
};

async function start(channel: ScriptedChannel, pollInterval: '1h' | '50ms' = '50ms'): Promise<DeliveriesApp> {
  const app = await startDeliveriesApp(database.url, [channel.type], { pollInterval });
  apps.push(app);
  return app;
}

it('keeps an outcome that waited for a lock until after the lease had expired, and does not send again', async () => {
  const answer = gate();
  // Nothing looks for expired leases until the test wakes the worker: there are no polls, and the last claim found fewer deliveries than
  // free slots, so a freed slot doesn't cause another claim.
  const channel = sendsWhen(answer.passed, 2);
  const app = await start(channel, '1h');
  const id = await enqueueOne(app, channel, {});
  app.workers.wake();
  await until('it is in flight', () => channel.inFlight().length === 1);
  await holder.query('BEGIN');
  await holder.query(
    `UPDATE deliveries.deliveries SET due_at = clock_timestamp(), lease_expires_at = clock_timestamp() WHERE id = $1`,
    [id],
  );
  answer.open();
  await until('the slot is free again', () => app.workers.inFlight === 0);
  await holder.query('COMMIT');
  await until('it is settled', async () => (await rowOf(database, id)).status === 'succeeded');
  const next = await enqueueOne(app, channel, {});
  app.workers.wake();
  await until('the next one has arrived', async () => (await rowOf(database, next)).status === 'succeeded');
  expect(await rowOf(database, id)).toMatchObject({ status: 'succeeded', attempts: 1, crashes: 0, claim_token: null });
  expect(channel.calls.map((call) => call.id)).toEqual([id, next]);
  await until('both are counted', () => app.tally.of('mail').succeeded === 2);
  expect(app.tally.of('mail').lease_lost).toBe(0);
});

it('does not change a newer claim when the outcome of the expired one arrives', async () => {
  const late = gate();
  const slow = sendsWhen(late.passed);
  const first = await start(slow);
  const id = await enqueueOne(first, slow, {});
  await until('it is in flight', () => slow.inFlight().length === 1);
  const fresh = gate();
  const quick = sendsWhen(fresh.passed);
  const second = await start(quick);
  await expireLease(database, id);
  await until('another replica has claimed it', () => quick.inFlight().length === 1);
  const claimed = await rowOf(database, id);
  late.open();
  await until('the late outcome is dropped', () => first.tally.of('mail').lease_lost === 1);
  // A process that reports an outcome has not crashed. It reports that in a separate statement.
  await until('the crash is no longer counted', async () => (await rowOf(database, id)).crashes === 0);
  expect(await rowOf(database, id)).toEqual({ ...claimed, crashes: 0 });
  fresh.open();
  await until('it is counted', () => second.tally.of('mail').succeeded === 1);
  expect(await rowOf(database, id)).toMatchObject({ status: 'succeeded', attempts: 2, crashes: 0 });
  expect(await attemptsOf(database, id)).toEqual([{ number: 1, outcome: 'crashed', error: 'crashed' }]);
});

it('claims an expired lease once when several replicas look for it at the same time', async () => {
  const channels = [1, 2, 3].map(() => sendsWhen(Promise.resolve()));
  const running = await Promise.all(channels.map((channel) => start(channel)));
  const id = await enqueueOne(running[0]!, channels[0]!, {}, { notBefore: new Date(Date.now() + 3_600_000) });
  await database.query(
    `UPDATE deliveries.deliveries SET attempts = 1, claim_token = gen_random_uuid(), due_at = clock_timestamp(),
            lease_expires_at = clock_timestamp() WHERE id = $1`,
    [id],
  );
  for (const app of running) app.workers.wake();
  await until('it has arrived', async () => (await rowOf(database, id)).status === 'succeeded');
  expect(channels.flatMap(({ calls }) => calls)).toMatchObject([{ id, attempt: 2 }]);
  expect(await rowOf(database, id)).toMatchObject({ attempts: 2, crashes: 1 });
});
