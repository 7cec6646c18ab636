import { firstSeed, useSimulator } from './simulator';
import { acceptedOf, linkWaits, refusalsInSecondHalf, timeOfAccepted } from './throttling/figures';
import type { ReceiverPlan, ThrottlingPlan } from './throttling/plan';
import { type BacklogName, backlogs, bucket, idealMs } from './throttling/plans';

const today = useSimulator();
/** The last release that learned no rates. */
const released = useSimulator('1.4.0');

type Receiver = Omit<ReceiverPlan, 'name'>;

async function play(receiver: Receiver, { simulator = today, seed = firstSeed, ...others }: PlayOptions = {}) {
  const plan = { name: 'only', ...receiver };
  const report = await simulator.playThrottling({ receivers: [plan], maxMs: 200_000, ...others }, seed);
  const calls = report.calls.only!;
  return { ...report, plan, calls, endsAtMs: timeOfAccepted(calls, receiver.backlog) };
}

interface PlayOptions extends Partial<ThrottlingPlan> {
  readonly simulator?: typeof today;
  readonly seed?: number;
}

const threeSeeds = [firstSeed, firstSeed + 1, firstSeed + 2];
const sumOf = (numbers: readonly number[]): number => numbers.reduce((sum, each) => sum + each, 0);
const medianOf = (numbers: readonly number[]): number =>
  numbers.toSorted((a, b) => a - b)[Math.floor(numbers.length / 2)]!;

async function playSeeds(receiver: Receiver, options: PlayOptions = {}) {
  const runs: Awaited<ReturnType<typeof play>>[] = [];
  for (const seed of threeSeeds) runs.push(await play(receiver, { ...options, seed }));
  return runs;
}

const endpointBacklogs = [
  'one a second',
  'eight a second',
  'five in two seconds',
  '20 in ten seconds',
  'two at once',
] as const;

it.each<[BacklogName, Receiver['kind'], boolean]>([
  ...endpointBacklogs.flatMap((name) =>
    [false, true].map((asks): [BacklogName, 'endpoint', boolean] => [name, 'endpoint', asks]),
  ),
  ['50 a second', 'endpoint', false],
  ['one a second', 'relay', false],
  ['14 a second', 'relay', false],
  ['20 in ten seconds', 'relay', false],
  ['three at once', 'relay', false],
  ['five in two seconds', 'provider', false],
])('a backlog of 90 seconds ends in time at %s (%s, Retry-After: %s)', async (name, kind, sendsRetryAfter) => {
  const runs = await playSeeds({ ...backlogs[name], kind, sendsRetryAfter });

  const hasConcurrencyLimit = runs[0]!.plan.limit?.type === 'concurrency';
  // An email uses an attempt at each refusal. At the lowest rate, the backoff after a third one outlasts the backlog.
  const endsWithBackoff = kind === 'relay' && name === 'one a second';
  const medianEndMs = medianOf(runs.map(({ endsAtMs }) => endsAtMs));
  expect(medianEndMs / idealMs).toBeLessThan(hasConcurrencyLimit || endsWithBackoff ? 1.6 : 1.5);
  expect(medianOf(runs.map(({ calls, plan }) => refusalsInSecondHalf(calls, plan)))).toBeLessThan(1 / 3);
});

it('six of eight links go within four seconds at three emails a second', async () => {
  const linksAtMs = Array.from({ length: 8 }, (_, index) => 10_000 * (index + 1));
  const runs = await playSeeds({ ...backlogs['three a second'], kind: 'relay', linksAtMs });

  const waitsMs = runs.flatMap(({ calls, plan }) => linkWaits(calls, plan));
  expect(waitsMs.filter((waitMs) => waitMs < 4_000).length).toBeGreaterThanOrEqual(6 * runs.length);
});

describe.each([false, true])('an endpoint that refuses at any rate (Retry-After: %s)', (sendsRetryAfter) => {
  const endpoint = { kind: 'endpoint', sendsRetryAfter } as const;

  it('gets 180 of 200 within 45 seconds, if it refuses every fifth request', async () => {
    const run = await play({ ...endpoint, backlog: 200, limit: { type: 'every', nth: 5 } });

    expect(timeOfAccepted(run.calls, 180)).toBeLessThan(45_000);
  });

  it('ends no later than on 1.4.0, if it refuses 2 % at random', async () => {
    const receiver = { ...endpoint, backlog: 600, limit: { type: 'random', share: 0.02 } } as const;
    const endsAtMs = (await playSeeds(receiver)).map((run) => run.endsAtMs);
    // A run that takes longer than all of today's together decides the comparison.
    const before = await playSeeds(receiver, { simulator: released, maxMs: sumOf(endsAtMs) });

    expect(medianOf(endsAtMs)).toBeLessThan(20_000);
    expect(sumOf(endsAtMs)).toBeLessThanOrEqual(sumOf(before.map((run) => run.endsAtMs)));
  });

  it('is not slowed down for long, if it refuses 20 % at random', async () => {
    const run = await play({ ...endpoint, backlog: 1_000, limit: { type: 'random', share: 0.2 } });

    expect(run.endsAtMs).toBeLessThan(90_000);
  });
});

it('a relay that refuses 2 % at random is not slowed down', async () => {
  const runs = await playSeeds({ kind: 'relay', backlog: 600, limit: { type: 'random', share: 0.02 } });

  expect(medianOf(runs.map(({ statements }) => statements.deliveries_pace ?? 0))).toBe(0);
  expect(runs.map(({ calls }) => acceptedOf(calls).length)).toEqual([600, 600, 600]);
});

it('a relay that refuses every second email is not slowed down for long', async () => {
  const run = await play({ kind: 'relay', backlog: 400, limit: { type: 'every', nth: 2 } }, { maxMs: 20_000 });

  expect(timeOfAccepted(run.calls, 200)).toBeLessThan(20_000);
});

it('a relay that takes an email every four seconds gets them at about that rate', async () => {
  const run = await play({ kind: 'relay', backlog: 200, limit: bucket(0.25) }, { maxMs: 120_000 });

  const later = run.calls.filter(({ atMs }) => atMs >= 60_000);
  expect(acceptedOf(later).length).toBeGreaterThanOrEqual(8);
  expect(later.length).toBeLessThan(60);
});

it('a message that is always refused gets eight more requests than attempts, and the others go on', async () => {
  const run = await play(
    { kind: 'endpoint', backlog: 50, limit: { type: 'message', id: 20 } },
    { retry: [1_000], maxMs: 110_000 },
  );

  expect(timeOfAccepted(run.calls, 49)).toBeLessThan(1_000);
  expect(run.calls.filter(({ id }) => id === 20)).toHaveLength(10);
  expect(run.deliveries).toEqual({ 'succeeded 1': 49, 'failed 2': 1 });
});

it('the rate follows a limit that is lifted', async () => {
  const run = await play({ kind: 'endpoint', backlog: 1_500, limit: bucket(2), later: { atMs: 20_000 } });

  expect(run.endsAtMs).toBeLessThan(65_000);
});

it('the rate follows a limit that falls to a tenth', async () => {
  const run = await play({
    kind: 'endpoint',
    backlog: 650,
    limit: bucket(20),
    later: { atMs: 30_000, limit: bucket(2) },
  });

  const left = 650 - acceptedOf(run.calls).filter(({ atMs }) => atMs < 30_000).length;
  expect(run.endsAtMs - 30_000).toBeLessThan(1.5 * left * 500);
  expect(run.deliveries).toEqual({ 'succeeded 1': 650 });
});

it('a throttled transport keeps its pace beside another one', async () => {
  const throttled = { name: 'throttled', kind: 'relay', ...backlogs['three a second'] } as const;
  const receivers = [throttled, { name: 'beside', kind: 'relay', backlog: 10 } as const];
  const { calls } = await today.playThrottling({ receivers, maxMs: 200_000 });

  expect(timeOfAccepted(calls.throttled!, throttled.backlog) / idealMs).toBeLessThan(1.5);
});
