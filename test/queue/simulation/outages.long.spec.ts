import type { HandlerOptions, OutagePlan, OutageReport } from './outages/plan';
import {
  accepted,
  callsAfterSuccess,
  catchUpMs,
  flapping,
  longestWaitMs,
  minute,
  newMessagesBeside,
  outageOf,
} from './outages/plans';
import { earlyAttempts, useOutages } from './outages/judge';

const today = useOutages();
/** The last release in which retries kept their times after an outage. */
const released = useOutages('1.7.0');
jest.setTimeout(1_200_000);

/** Plays a plan on both versions, and prints the figures. */
async function compare<Figures>(plan: OutagePlan, figuresOf: (report: OutageReport) => Figures, seed = 1) {
  const reports = await Promise.all([today, released].map((play) => play(plan, seed)));
  const figures = { now: figuresOf(reports[0]!), before: figuresOf(reports[1]!) };
  process.stderr.write(`${expect.getState().currentTestName}: ${JSON.stringify(figures)}\n`);
  expect(reports[0]!.logs).toEqual([]);
  return figures;
}

const lengths = [
  { minutes: 2, processes: 2, pollIntervalMs: 1_000 },
  { minutes: 20, processes: 2, pollIntervalMs: 5_000 },
  { minutes: 360, processes: 1, pollIntervalMs: 60_000 },
];
const losses = (report: OutageReport) => ({ lost: report.lost, accepted: accepted(report).length });

describe.each(lengths)('after $minutes minutes', ({ minutes, ...settings }) => {
  const outage = { ...outageOf(minutes * minute), ...settings };

  it.each(['jobs', 'emails'] as const)('the last of 100 %s arrives within 30 seconds', async (kind) => {
    const figuresOf = (report: OutageReport) => ({ accepted: accepted(report).length, ms: catchUpMs(report) });
    const { now, before } = await compare({ ...outage, kind }, figuresOf);

    expect(now.accepted).toBe(101);
    expect(now.ms).toBeLessThan(30_000);
    expect(before.accepted < 101 || before.ms > 30_000).toBe(true);
  });

  it('a receiver that accepts one request gets at most ten more than on the release', async () => {
    const { now, before } = await compare(
      { ...outage, maxAccepted: 1, maxMs: (minutes + 1) * minute },
      callsAfterSuccess,
    );

    expect(now).toBeLessThanOrEqual(before + 10);
  });
});

it('slow jobs take at most 30 seconds longer than their work', async () => {
  const plan = { ...outageOf(20 * minute, 400), takesMs: 5_000, pollIntervalMs: 5_000 };
  const report = await today(plan);

  // Two processes have 40 slots.
  expect(accepted(report)).toHaveLength(401);
  expect(catchUpMs(report)).toBeLessThan(30_000 + (400 * 5_000) / 40);
});

it('during a catch-up of 50,000, a new job waits at most a second longer than on the release', async () => {
  const plan = newMessagesBeside(50_000, 230, 50);
  const { now, before } = await compare(plan, (report) => ({
    waitMs: longestWaitMs(report, plan),
    retried: accepted(report).filter(({ id }) => id < 50_000).length,
    refusedTwice: report.calls.length - accepted(report).length - 50_000,
    lastRetryMs: Math.round(accepted(report).findLast(({ id }) => id < 50_000)!.atMs - accepted(report)[0]!.atMs),
  }));

  expect(now.waitMs).toBeLessThanOrEqual(before.waitMs + 1_000);
  // Those that failed again in the last minute of the outage may not run for six minutes.
  expect(now.retried).toBeGreaterThanOrEqual(50_000 - now.refusedTwice);
  expect(now.lastRetryMs).toBeLessThan(30_000 + (50_000 * 50) / 20);
});

it('a flapping receiver loses no more at a short maxAge', async () => {
  const { now, before } = await compare(flapping({ maxAge: '10m' }), losses);

  expect(before.lost).toEqual(expect.arrayContaining(now.lost));
});

/** A backlog for a receiver that takes two calls at once. */
const overloaded = (options: HandlerOptions): OutagePlan => ({
  ...outageOf(5 * minute, 200),
  capacity: 2,
  takesMs: 500,
  options,
  processes: 1,
  pollIntervalMs: 2_000,
  maxMs: 25 * minute,
});

// Which of these use up their attempts depends on the moments of the polls, so even two runs of one release differ.
it('with maxAttempts, no retry comes early to an overloaded receiver', async () => {
  const mostEarlyAttempts = async (plan: OutagePlan) => Math.max(...earlyAttempts(await today(plan), plan));

  expect(await mostEarlyAttempts(overloaded({ maxAttempts: 8 }))).toBe(0);
  expect(await mostEarlyAttempts(overloaded({}))).toBeGreaterThan(0);
});

// A retry that is due during the catch-up can find the receiver busy with it, and a new backoff could pass `maxAge`.
it.each([1, 2, 2].map((processes, index) => ({ processes, seed: index + 1 })))(
  'an overloaded receiver loses no more at a short maxAge, with $processes processes and seed $seed',
  async ({ processes, seed }) => {
    const { now, before } = await compare({ ...overloaded({ maxAge: '15m' }), processes }, losses, seed);

    expect(before.lost).toEqual(expect.arrayContaining(now.lost));
  },
);
