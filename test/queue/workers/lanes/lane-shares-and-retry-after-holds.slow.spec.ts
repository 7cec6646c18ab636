import { type Duration, failed, retry, succeeded } from 'nest-deliveries';
import { Claimer } from '../../../../libs/queue/src/workers/claim/claimer';
import { OwnDatabase } from '../../../../libs/queue/src/database/connections/own-database';
import { TestClock } from '../../../../libs/testing/src/test-clock';
import { enqueue, enqueueOne } from '../../../support/channels/enqueue';
import { useApp } from '../../../support/fixture';
import { gate, until } from '../../../support/until';
import { rowOf, rowsOf } from '../../../support/database/rows';
import { type ScriptedChannel, scriptedChannel } from '../../../support/channels/scripted-channel';
import { type DeliveriesApp, startDeliveriesApp } from '../../../support/deliveries-app';
import { idle } from '../../../support/idle';

let apps: DeliveriesApp[] = [];
let open: () => void;

const { database } = useApp({
  async tearDown() {
    jest.restoreAllMocks();
    open?.();
    await Promise.all(apps.map((app) => app.close()));
    apps = [];
  },
});

async function start(
  channel: ScriptedChannel,
  options: Parameters<typeof startDeliveriesApp>[2] = {},
): Promise<DeliveriesApp> {
  const app = await startDeliveriesApp(database.url, [channel.type], options);
  apps.push(app);
  return app;
}

/** A channel whose sends with the script `gated` wait until the test releases them. */
function hooks(
  settings: Partial<Parameters<typeof scriptedChannel>[0]> = {},
): ScriptedChannel & { inFlightOf(n: number): number } {
  const channel = scriptedChannel({
    name: 'hooks',
    maxAge: '1d',
    workers: 2,
    concurrency: 5,
    sendTimeout: '30s',
    lease: '60s',
    ...settings,
  });
  const held = gate();
  open = held.open;
  channel.on('gated', async () => {
    await held.passed;
    return succeeded();
  });
  return { ...channel, inFlightOf: (n) => channel.inFlight().filter(({ payload }) => payload.n === n).length };
}

const times = (count: number, n: number, script = '') => Array.from({ length: count }, () => ({ n, script }));

test('a lane is limited to its share of slots while another one is waiting, and can use all of them otherwise', async () => {
  const channel = hooks({ lane: { share: 0.3 } });
  const app = await start(channel);
  const another = gate();
  channel.on('another', async () => {
    await another.passed;
    return succeeded();
  });
  // This lane competes for slots, so the gated lane is limited to its share.
  await enqueue(app, channel, times(6, 3, 'another'), { lane: 'another' });
  await until('the first has its share, or more', () => channel.inFlightOf(3) >= 3);
  await enqueue(app, channel, times(30, 1, 'gated'), { lane: 'slow' });
  await until('the lane is using its share', () => channel.inFlightOf(1) === 3);
  await enqueue(app, channel, times(12, 2), { lane: 'fast' });
  await until(
    'the other lane overtakes it',
    () => channel.calls.filter(({ payload }) => payload.n === 2).length === 12,
  );
  expect(channel.inFlightOf(1)).toBe(3);
  another.open();
  await until('it uses all slots when no other lane is waiting', () => channel.inFlightOf(1) === 10);
  open();
  await until('all arrive', () => channel.calls.length === 48 && channel.inFlight().length === 0);
});

test('the share is configurable, and at least one slot', async () => {
  const channel = hooks({ workers: 1, concurrency: 10, lane: { share: 0.2 } });
  const app = await start(channel);
  await enqueue(app, channel, times(9, 1, 'gated'), { lane: 'a' });
  await enqueue(app, channel, times(9, 2, 'gated'), { lane: 'b' });
  await until('both have their share', () => channel.inFlight().length === 4);
  expect([channel.inFlightOf(1), channel.inFlightOf(2)]).toEqual([2, 2]);
  open();
  await until('all arrive', () => channel.calls.length === 18);

  const lone = hooks({ name: 'lone', workers: 1, concurrency: 1 });
  const other = await start(lone);
  await enqueue(other, lone, times(2, 1), { lane: 'a' });
  await enqueue(other, lone, times(2, 2), { lane: 'b' });
  await until('all arrive through one slot', () => lone.calls.length === 4);
});

test('lanes take turns, so a long queue in one doesn’t delay the others', async () => {
  const channel = hooks({ workers: 1, concurrency: 4 });
  const app = await start(channel, { run: [] });
  for (let lane = 0; lane < 30; lane += 1) {
    await enqueue(app, channel, times(4, lane), { lane: `lane ${String(lane).padStart(2, '0')}` });
  }
  await start(channel);
  await until('all arrive', () => channel.calls.length === 120);
  // Each pass takes at most two per lane, so the first delivery of every lane is sent before the last of any.
  const order = channel.calls.map(({ payload }) => payload.n);
  const firsts = Array.from({ length: 30 }, (_, lane) => order.indexOf(lane));
  const lasts = Array.from({ length: 30 }, (_, lane) => order.lastIndexOf(lane));
  expect(Math.max(...firsts)).toBeLessThan(Math.min(...lasts));
});

test('deliveries with a lane, a key, both or neither can share a channel', async () => {
  const channel = hooks();
  const app = await start(channel);
  const drafts = [{}, { lane: 'a' }, { orderingKey: 'k' }, { orderingKey: 'k', lane: 'a' }] as const;
  for (const more of drafts) await enqueue(app, channel, times(8, 0), more);
  await until('all arrive', () => channel.calls.length >= 32);
  expect(new Set(channel.calls.map(({ id }) => id)).size).toBe(32);
});

test('a lane sends what became due first, and counts a crash if a worker has disappeared', async () => {
  const channel = hooks({ workers: 1, concurrency: 1 });
  const app = await start(channel, { run: [] });
  const ids = await enqueue(app, channel, times(4, 0), { lane: 'a' });
  await database.query(
    `UPDATE deliveries.deliveries SET due_at = now() - array_position($1::uuid[], id) * interval '1 minute'`,
    [ids],
  );
  await database.query(
    `UPDATE deliveries.deliveries SET claim_token = gen_random_uuid(), attempts = 1, lease_expires_at = due_at WHERE id = $1`,
    [ids[3]],
  );
  await start(channel);
  await until('all arrive', () => channel.calls.length === 4);
  expect(channel.calls.map(({ id, attempt }) => [id, attempt])).toEqual([
    [ids[3], 2],
    [ids[2], 1],
    [ids[1], 1],
    [ids[0], 1],
  ]);
  await until('all are settled', async () => (await rowsOf(database, ids)).every((row) => row.status === 'succeeded'));
  expect((await rowOf(database, ids[3]!)).crashes).toBe(1);
});

describe('a Retry-After', () => {
  const hour = 3_600_000;
  const pausesOf = async (app: DeliveriesApp) =>
    (await app.operations.pauses()).map(({ lane, reason, since, until: end }) => ({
      lane,
      reason,
      seconds: (end!.getTime() - since.getTime()) / 1_000,
    }));
  const isHeld = (app: DeliveriesApp) =>
    until('the hold is stored', async () => (await app.operations.pauses()).length > 0);
  /** Waits for the outcomes first, since their leases would expire. */
  const advance = async (app: DeliveriesApp, by: Duration): Promise<void> => {
    const claimed = () => database.query('SELECT FROM deliveries.deliveries WHERE claim_token IS NOT NULL');
    await until('all outcomes are stored', async () => (await claimed()).length === 0);
    await new TestClock(app.module.get(OwnDatabase), '"deliveries"').advance(by);
  };
  /** Waits until the workers have looked for due deliveries again. */
  const lookedAgain = async (claim: 'claimLanes' | 'claimHeads' = 'claimLanes'): Promise<void> => {
    const looks = jest.spyOn(Claimer.prototype, claim);
    await until('the workers have polled again', () => looks.mock.calls.length >= 4);
    looks.mockRestore();
  };
  const late = { first: '1h', max: '1h' } as const;
  const operator = { actor: 'ada' };

  test('holds its lane on every replica, without using up attempts of waiting deliveries or delaying other lanes', async () => {
    const channel = hooks({ workers: 1, concurrency: 2, retry: late });
    const other = hooks({ workers: 1, concurrency: 2, retry: late });
    for (const each of [channel, other]) each.on('busy', () => retry(429, { retryAfter: '300' }));
    const app = await start(channel);
    const asked = await enqueueOne(app, channel, { script: 'busy' }, { lane: 'quiet' });
    await isHeld(app);
    expect(await pausesOf(app)).toEqual([{ lane: 'quiet', reason: 'retry_after', seconds: 300 }]);

    await start(other);
    const waiting = await enqueue(app, channel, times(5, 1), { lane: 'quiet' });
    const ordered = await enqueueOne(app, channel, { n: 1 }, { lane: 'quiet', orderingKey: 'k' });
    await enqueue(app, channel, times(20, 2), { lane: 'loud' });
    const arrived = () => [...channel.calls, ...other.calls].filter(({ payload }) => payload.n !== undefined);
    await until('the others arrive', () => arrived().length === 20);
    await idle(database);
    // Both workers have looked for deliveries since then, because the same claims found the others.
    expect(arrived().filter(({ payload }) => payload.n === 1)).toEqual([]);
    expect((await rowsOf(database, [...waiting, ordered])).map(({ attempts }) => attempts)).toEqual([0, 0, 0, 0, 0, 0]);
    expect(await rowOf(database, asked)).toMatchObject({ status: 'pending', attempts: 1, last_error: '429' });

    await advance(app, '5m');
    await until('the others arrive after the hold', () => arrived().length === 26);
    await until('the end of the hold is stored', async () => (await app.operations.pauses()).length === 0);
  });

  test('holds a lane for an hour at most; a 429 without it for a retry delay; the longest hold applies', async () => {
    const channel = hooks({ workers: 1, concurrency: 1, retry: { first: '30s', max: '30s' } });
    channel.on('day', () => retry(503, { retryAfter: 86_000_000 }));
    channel.on('minute', () => retry(503, { retryAfter: 60_000 }));
    channel.on('plain', () => retry(429));
    channel.on('error', () => retry(503));
    const app = await start(channel);
    await enqueueOne(app, channel, { script: 'error' }, { lane: 'c' });
    await enqueueOne(app, channel, { script: 'day' }, { lane: 'a' });
    await enqueueOne(app, channel, { script: 'plain' }, { lane: 'b' });
    await enqueueOne(app, channel, { script: 'day' });
    await until('all were sent', () => channel.calls.length === 4);
    const [a, b, ...more] = await until('both holds are stored', async () => {
      const pauses = await pausesOf(app);
      return pauses.length === 2 && pauses;
    });
    expect([a!.lane, b!.lane, more]).toEqual(['a', 'b', []]);
    expect(a!.seconds).toBe(3_600);
    expect(b!.seconds).toBeGreaterThan(1);
    expect(b!.seconds).toBeLessThanOrEqual(30);
    const resumed = await app.operations.resume({ channel: 'hooks', lane: 'a' }, { actor: 'ada' });
    expect(resumed).toMatchObject([{ channel: 'hooks', lane: 'a', reason: 'retry_after', actor: null }]);
    expect(await pausesOf(app)).toEqual([b]);
  });

  test('is followed by a probe with one delivery after the channel’s backoff, and a success ends the hold', async () => {
    const channel = hooks({ maxAge: '1h', retry: { first: '10s', max: '1h' } });
    const other = hooks({ maxAge: '1h', retry: { first: '10s', max: '1h' } });
    channel.on('busy', () => retry(503, { retryAfter: '3000' }));
    const app = await start(channel);
    const asked = await enqueueOne(app, channel, { script: 'busy' }, { lane: 'a' });
    await isHeld(app);
    await start(other);
    const held = gate();
    for (const each of [channel, other]) {
      each.on('', async () => {
        await held.passed;
        return succeeded();
      });
    }
    const calls = () => [...channel.calls, ...other.calls].filter(({ id }) => id !== asked);
    const waiting = await enqueue(app, channel, times(30, 1), { lane: 'a' });
    const ordered = await enqueue(app, channel, times(3, 1), { lane: 'a', orderingKey: 'k' });
    await advance(app, '10s');
    await until('one is sent', () => calls().length > 0);
    await lookedAgain();
    expect(calls().length).toBe(1);
    held.open();
    await until('the others follow', async () =>
      (await rowsOf(database, [...waiting, ...ordered])).every(({ status }) => status === 'succeeded'),
    );
    // The delivery that got the response waits as long as its receiver asked.
    const { status, due_at } = await rowOf(database, asked);
    expect(status).toBe('pending');
    expect(due_at.getTime() - Date.now()).toBeGreaterThan(2_900_000);
  });

  test.each([
    ['without an ordering key', 'claimLanes', () => ({})],
    ['with ordering keys', 'claimHeads', (n: number) => ({ orderingKey: `k${n}` })],
  ] as const)('is followed by one probe at a time with growing delays: %s', async (_, claim, more) => {
    const settings = { sendTimeout: '10s', retry: { first: '10s', max: '1h' } } as const;
    const [one, two] = [hooks(settings), hooks(settings)];
    for (const each of [one, two]) each.on('', () => retry(503, { retryAfter: '3600' }));
    const app = await start(one);
    await start(two);
    // The longest random delays. Mocked only now, because Nest uses `Math.random` for ids during the start.
    jest.spyOn(Math, 'random').mockReturnValue(0.999_999);
    const calls = () => one.calls.length + two.calls.length;
    await enqueueOne(app, one, {}, { lane: 'a', ...more(0) });
    await isHeld(app);
    for (let n = 1; n <= 12; n += 1) await enqueueOne(app, one, { n }, { lane: 'a', ...more(n) });
    // Each backoff, plus the time that the previous probe may take.
    for (const [probe, seconds] of [10, 10 + 20, 10 + 40, 10 + 80].entries()) {
      await advance(app, (seconds - 5) * 1_000);
      await lookedAgain(claim);
      expect(calls()).toBe(1 + probe);
      await advance(app, '5s');
      await until('one more is sent', () => calls() > 1 + probe);
      await lookedAgain(claim);
      expect(calls()).toBe(2 + probe);
    }
  });

  test('does not keep deliveries from being sent before they expire', async () => {
    const channel = hooks({ maxAge: '1h', retry: late });
    channel.on('', () => retry(503, { retryAfter: '3600' }));
    const app = await start(channel);
    // The longest random delay, so that no probe is sent during the test.
    jest.spyOn(Math, 'random').mockReturnValue(0.999_999);
    await enqueueOne(app, channel, {}, { lane: 'a' });
    await isHeld(app);
    const inHalfAnHour = new Date(Date.now() + hour / 2);
    const drafts = [{}, { orderingKey: 'k' }, { deadline: inHalfAnHour }, { deadline: inHalfAnHour, orderingKey: 'l' }];
    const ids: string[] = [];
    for (const more of drafts) ids.push(await enqueueOne(app, channel, {}, { lane: 'a', ...more }));
    const sent = () => ids.map((id) => channel.calls.some((call) => call.id === id));
    await advance(app, '20m');
    await lookedAgain();
    expect(sent()).toEqual([false, false, false, false]);
    await advance(app, '9m');
    await until('those with a deadline are sent', () => sent().filter(Boolean).length === 2);
    await idle(database);
    expect(sent()).toEqual([false, false, true, true]);
    await advance(app, '29m');
    await until('the others are sent', () => sent().every(Boolean));
  });

  test.each([
    ['resume', 1, ({ operations }: DeliveriesApp) => operations.resume({ channel: 'hooks', lane: 'a' }, operator)],
    ['retry', 2, ({ operations }: DeliveriesApp, failure: string) => operations.retry(failure, operator)],
  ])('ends in every process after an operator’s %s', async (_, sends, act) => {
    const settings = { workers: 1, concurrency: 1, retry: late } as const;
    const [told, other] = [hooks(settings), hooks(settings)];
    const app = await start(told, { listen: false });
    const elsewhere = await start(other, { run: [], listen: false });
    told.on('busy', () => retry(503, { retryAfter: '3600' }));
    told.on('refused', () => failed(410));
    for (const from of [app, elsewhere]) {
      const failure = await enqueueOne(app, told, { script: 'refused' }, { lane: 'a' });
      await until('one has failed', async () => (await rowOf(database, failure)).status === 'failed');
      await enqueueOne(app, told, { script: 'busy' }, { lane: 'a' });
      await isHeld(from);
      const waiting = await enqueue(app, told, times(3, 1), { lane: 'a' });
      await lookedAgain();
      expect((await rowsOf(database, waiting)).map(({ attempts }) => attempts)).toEqual([0, 0, 0]);
      await act(from, failure);
      await until('the waiting ones are sent', async () =>
        (await rowsOf(database, waiting)).every(({ status }) => status === 'succeeded'),
      );
      await until('the retried one is sent', () => told.calls.filter(({ id }) => id === failure).length === sends);
      await idle(database);
      expect(await from.operations.pauses()).toEqual([]);
    }
  });
});

describe('an operator can pause', () => {
  const pause = (lane: string) =>
    database.query(
      `INSERT INTO deliveries.delivery_pauses (channel, lane, reason, since) VALUES ('hooks', $1, 'operator', now())`,
      [lane],
    );
  const drafts = [{}, { lane: 'a' }, { orderingKey: 'k' }, { orderingKey: 'l', lane: 'a' }] as const;

  test.each([
    ['a channel', '', []],
    ['a lane', 'a', [0, 2]],
  ])('%s', async (_, lane, sent) => {
    const channel = hooks();
    const app = await start(channel);
    await pause(lane);
    for (const [n, more] of drafts.entries()) await enqueueOne(app, channel, { n }, more);
    await until('the others arrive', () => channel.calls.length === sent.length);
    const looks = jest.spyOn(Claimer.prototype, 'waiting');
    await until('the workers have polled again', () => looks.mock.calls.length >= 3);
    expect(new Set(channel.calls.map(({ payload }) => payload.n))).toEqual(new Set(sent));
    await database.query('UPDATE deliveries.delivery_pauses SET until = clock_timestamp()');
    await until('all arrive', () => channel.calls.length === drafts.length);
  });

  test('a key whose deliveries are sent one after another', async () => {
    const channel = hooks();
    channel.on('pauses', async () => {
      await pause('');
      return succeeded();
    });
    const app = await start(channel);
    const ids = await enqueue(app, channel, [{ script: 'pauses' }, {}, {}], { orderingKey: 'k' });
    await until('the first is settled', async () => (await rowOf(database, ids[0]!)).status === 'succeeded');
    expect((await rowsOf(database, ids)).map(({ attempts }) => attempts)).toEqual([1, 0, 0]);
    await database.query('DELETE FROM deliveries.delivery_pauses');
    await until('the rest arrives', () => channel.calls.length === 3);
  });
});

test('a suspect that is released frees its slot in the lane', async () => {
  const channel = hooks({ workers: 1, concurrency: 4 });
  const recording = await start(channel, { run: [] });
  const suspects = await enqueue(recording, channel, times(2, 0), { lane: 'b' });
  await database.query(
    `UPDATE deliveries.deliveries SET claim_token = gen_random_uuid(), attempts = 3, crashes = 3,
            due_at = now(), lease_expires_at = now()`,
  );
  // If a claim contains two suspects, one is sent and the other given back.
  const givenBack = jest.spyOn(Claimer.prototype, 'giveBack');
  const app = await start(channel);
  await until('both are sent', async () =>
    (await rowsOf(database, suspects)).every(({ status }) => status === 'succeeded'),
  );
  expect(givenBack).toHaveBeenCalledTimes(1);
  await app.recorder.transaction(async (tx) => {
    for (const payload of times(5, 1, 'gated')) {
      await app.recorder.enqueue(tx, channel.type, { destination: 'test', payload, lane: 'a' });
    }
    for (const payload of times(5, 2, 'gated')) {
      await app.recorder.enqueue(tx, channel.type, { destination: 'test', payload, lane: 'b' });
    }
  });
  await until('all slots are taken', () => channel.inFlight().length === 4);
  expect([channel.inFlightOf(1), channel.inFlightOf(2)]).toEqual([2, 2]);
});
