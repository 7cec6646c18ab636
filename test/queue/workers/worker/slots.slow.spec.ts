import { succeeded } from 'nest-deliveries';
import { Client } from 'pg';
import { Claimer } from '../../../../libs/queue/src/workers/claim/claimer';
import { captureLog } from '../../../support/captured-log';
import { enqueue, enqueueOne } from '../../../support/channels/enqueue';
import { useApp } from '../../../support/fixture';
import { gate, type Gate, until } from '../../../support/until';
import { type Line, lineTo } from '../../../support/database/proxy';
import { attemptsOf, countByStatus, rowOf } from '../../../support/database/rows';
import { hang, scriptedChannel } from '../../../support/channels/scripted-channel';
import { type DeliveriesApp, startDeliveriesApp } from '../../../support/deliveries-app';

let app: DeliveriesApp | undefined;
let line: Line | undefined;

const { database } = useApp({
  async tearDown() {
    await app?.close();
    await line?.close();
    app = line = undefined;
  },
});

it('sends 500 deliveries while another one hangs', async () => {
  const channel = scriptedChannel({
    name: 'mail',
    maxAge: '1d',
    workers: 1,
    concurrency: 10,
    sendTimeout: '10m',
    lease: '11m',
  });
  const release = gate();
  channel.on('gated', () => release.passed.then(succeeded));
  app = await startDeliveriesApp(database.url, [channel.type], { pollInterval: '1s' });
  const hung = await enqueueOne(app, channel, { script: 'gated' });
  await enqueue(
    app,
    channel,
    Array.from({ length: 500 }, (_, n) => ({ n })),
  );
  app.workers.wake();

  await until('all 500 have arrived', async () => (await countByStatus(database))['succeeded'] === 500);
  expect(channel.inFlight().map(({ id }) => id)).toEqual([hung]);
  expect(channel.calls.filter(({ id }) => id !== hung)).toHaveLength(500);
  release.open();
});

it('lets an attempt hang until its timeout, and retries it', async () => {
  const channel = scriptedChannel({ name: 'mail', maxAge: '1d', workers: 1, sendTimeout: '1s', lease: '60s' });
  channel.on('hang', (_, attempt) => hang(attempt));
  app = await startDeliveriesApp(database.url, [channel.type], { retry: ['1h'] });
  const began = performance.now();
  const hung = await enqueueOne(app, channel, { script: 'hang' });

  const attempt = await until('it has ended', async () => (await attemptsOf(database, hung))[0]);
  expect(attempt).toEqual({ number: 1, outcome: 'retried', error: 'timeout' });
  expect(channel.calls[0]!.endedAt! - began).toBeGreaterThanOrEqual(1_000);
});

it('claims only as many deliveries as it can send immediately', async () => {
  const channel = scriptedChannel({
    name: 'mail',
    maxAge: '1d',
    workers: 2,
    concurrency: 4,
    sendTimeout: '30s',
    lease: '60s',
  });
  const gates = new Map<string, Gate>();
  channel.on('gated', async ({ id }) => {
    const own = gate();
    gates.set(id, own);
    await own.passed;
    return succeeded();
  });
  app = await startDeliveriesApp(database.url, [channel.type]);
  const total = 30;
  await enqueue(
    app,
    channel,
    Array.from({ length: total }, () => ({ script: 'gated' })),
  );

  for (let done = 0; done < total; done += 3) {
    const expected = Math.min(8, total - done);
    await until(
      'all ended deliveries are settled',
      async () => ((await countByStatus(database))['succeeded'] ?? 0) === done,
    );
    await until(`${expected} in flight, ${done} done`, () => channel.inFlight().length === expected);
    const seen = app.workers.inFlight;
    const claimed = await database.query<{ id: string }>(
      'SELECT id FROM deliveries.deliveries WHERE claim_token IS NOT NULL ORDER BY id',
    );
    const inFlight = channel.inFlight().map(({ id }) => id);
    expect(claimed.map(({ id }) => id)).toEqual(inFlight.toSorted());
    expect(seen).toBe(expected);
    for (const id of inFlight.slice(0, 3)) gates.get(id)!.open();
  }
  await until('all have arrived', async () => (await countByStatus(database))['succeeded'] === total);
  expect(channel.calls).toHaveLength(total);
});

it('sends in the order in which deliveries became due, without an open transaction', async () => {
  const channel = scriptedChannel({ name: 'mail', maxAge: '1d', workers: 1, concurrency: 1 });
  const held = gate();
  channel.on('held', async () => {
    await held.passed;
    return succeeded();
  });
  // A process that only records, so that nothing is sent before all deliveries have their times.
  app = await startDeliveriesApp(database.url, [channel.type], { run: [] });
  const ids = await enqueue(app, channel, [{ n: 1 }, { n: 2 }, { n: 3 }, { script: 'held' }]);
  await app.close();
  await database.query(
    `UPDATE deliveries.deliveries SET due_at = now() - array_position($1::uuid[], id) * interval '1 minute'`,
    [ids],
  );
  app = await startDeliveriesApp(database.url, [channel.type]);
  await until('the first is being sent', () => channel.inFlight().length === 1);
  // The claim is committed, and no transaction stays open during the send.
  expect(await rowOf(database, ids[3]!)).toMatchObject({ status: 'pending', attempts: 1 });
  const open = await database.query(
    `SELECT query FROM pg_stat_activity WHERE datname = current_database() AND state LIKE 'idle in transaction%'`,
  );
  expect(open).toEqual([]);
  held.open();
  await until('all have arrived', () => channel.calls.length === 4);
  expect(channel.calls.map(({ id }) => id)).toEqual(ids.toReversed());
});

it('queries only at the poll interval while idle, and not at all while its slots are full', async () => {
  line = await lineTo(database.url);
  const channel = scriptedChannel({
    name: 'mail',
    maxAge: '1d',
    workers: 2,
    concurrency: 3,
    sendTimeout: '30s',
    lease: '60s',
  });
  const release = gate();
  channel.on('gated', async () => {
    await release.passed;
    return succeeded();
  });
  // Not counted on the line, where a statement's name appears twice when a connection prepares it.
  const query = jest.spyOn(Client.prototype, 'query');
  const poll = jest.spyOn(Claimer.prototype, 'waiting');
  const sent = (name: string) => query.mock.calls.filter(([each]: any[]) => each.name?.startsWith(name)).length;
  app = await startDeliveriesApp(database.url, [channel.type], { connection: line.connection, pollInterval: 100 });
  const before = await until(
    'the workers have polled',
    () => sent('deliveries_waiting') > 0 && sent('deliveries_waiting'),
  );
  const claimsBefore = sent('deliveries_claim');
  const polls = () => sent('deliveries_waiting') - before;
  // Timers of the same length take turns, however busy the machine is.
  let ticks = 0;
  const timer = setInterval(() => (ticks += 1), 100);
  await until('ten polls have passed', () => polls() >= 10).finally(() => clearInterval(timer));
  // At each tick, one of the workers checks for waiting deliveries. Two ticks may have come before this timer's first.
  expect(polls()).toBeLessThanOrEqual(ticks + 2);
  // At the start, each worker runs each kind of claim once.
  expect(sent('deliveries_claim') - claimsBefore).toBeLessThanOrEqual(2 * 3);

  await enqueue(
    app,
    channel,
    Array.from({ length: 20 }, () => ({ script: 'gated' })),
  );
  await until('all slots are full', () => channel.inFlight().length === 6);
  // A poll that began before may still wait for a connection, or behind the other worker's.
  await Promise.all(poll.mock.results.map(({ value }) => value));
  poll.mockRestore();
  // The line would also count a statement that was sent before, and is still on its way.
  query.mockClear();
  const since = performance.now();
  await until('five polls have passed', () => performance.now() - since > 500);
  expect(sent('deliveries_claim') + sent('deliveries_waiting')).toBe(0);
  query.mockRestore();
  release.open();
  await until('all have arrived', async () => (await countByStatus(database))['succeeded'] === 20);
});

it('does not lose a wake-up that arrives while the reply to a claim is on its way', async () => {
  line = await lineTo(database.url);
  const channel = scriptedChannel({ name: 'mail', maxAge: '1d', workers: 1 });
  // No polls that could find the delivery instead.
  app = await startDeliveriesApp(database.url, [channel.type], { connection: line.connection, pollInterval: '1h' });
  await enqueueOne(app, channel, {});
  app.workers.wake();
  await until('the first claim has ended', () => app!.tally.of('mail').succeeded === 1);

  const frozen = line.freezeReplyTo('deliveries_claim\0');
  app.workers.wake();
  await frozen;
  // The claim has seen an empty queue. Only the wake-up can announce the delivery recorded now, which bypasses the proxy.
  const id = await enqueueOne(app, channel, {});
  app.workers.wake();
  line.thaw();
  await until('it has arrived', async () => (await rowOf(database, id)).status === 'succeeded');
  expect(channel.calls).toHaveLength(2);
});

it('a channel that ignores its signal keeps a slot until it returns or the lease ends, without affecting others', async () => {
  const channel = scriptedChannel({
    name: 'mail',
    maxAge: '1d',
    workers: 1,
    concurrency: 3,
    sendTimeout: 100,
    lease: 6_000,
  });
  const release = gate();
  const never = gate();
  const deaf =
    (until_: Gate) =>
    async (_: unknown, { number }: { number: number }) => {
      if (number === 1) await until_.passed;
      return succeeded();
    };
  channel.on('returns late', deaf(release));
  channel.on('never returns', deaf(never));
  app = await startDeliveriesApp(database.url, [channel.type]);
  const log = captureLog();
  const began = performance.now();
  const late = await enqueueOne(app, channel, { script: 'returns late' });
  const lost = await enqueueOne(app, channel, { script: 'never returns' });
  await until('both are in flight', () => channel.inFlight().length === 2);
  // The worker goes by its own clock. This keeps a claim from coming first if its write is slow.
  await database.query(`UPDATE deliveries.deliveries SET lease_expires_at = now() + '1h', due_at = now() + '1h'`);
  await enqueue(
    app,
    channel,
    Array.from({ length: 20 }, (_, n) => ({ n })),
  );

  await until('the others have arrived', async () => (await countByStatus(database))['succeeded'] === 20);
  await until('both are reported', () => log.filter((text) => text.includes('is still running')).length === 2);
  expect(app.workers.inFlight).toBe(2);
  release.open();
  await until('the late success counts', async () => (await rowOf(database, late)).status === 'succeeded');
  expect(await attemptsOf(database, late)).toEqual([]);

  await until('the other one was retried', async () => (await rowOf(database, lost)).status === 'succeeded');
  expect(await attemptsOf(database, lost)).toEqual([{ number: 1, outcome: 'retried', error: 'timeout' }]);
  expect(channel.calls.at(-1)!.startedAt - began).toBeGreaterThan(5_000);
  await until('its slot is free', () => app!.workers.inFlight === 0);
  expect(app.tally.of('mail')).toEqual({ succeeded: 22, retried: 1, failed: 0, lease_lost: 0 });
  never.open();
});
