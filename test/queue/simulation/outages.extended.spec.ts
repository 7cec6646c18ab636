// What follows the end of an outage. `outages.long.spec.ts` plays longer and larger ones beside a release.
import { firstInCi, isLongRun, longOnly } from '../../support/long-run';
import {
  accepted,
  callsAfterSuccess,
  catchUpMs,
  longestWaitMs,
  minute,
  newMessagesBeside,
  outageOf,
} from './outages/plans';
import { earlyAttempts, useOutages } from './outages/judge';
import { manyReceivers, recoveriesMs, statementsPerRetry } from './outages/many-receivers';
import { groupOf } from './outages/plan';
import { badPayloads, brokenBesideFlaky, brokenTenant, waitingJobs } from './outages/programs';
import { maintenance, recoveries, recoveryMs } from './outages/recoveries';

const play = useOutages();
/** The polls of idle minutes would be most of these runs. */
const fewerPolls = isLongRun ? {} : { pollIntervalMs: 4_000 };

it.each(firstInCi(['jobs', 'emails'] as const))(
  '100 %s follow within 30 seconds of the first success, once each',
  async (kind) => {
    const report = await play({ ...outageOf(2 * minute), kind });

    expect(new Set(accepted(report).map(({ id }) => id)).size).toBe(101);
    expect(accepted(report)).toHaveLength(101);
    expect(catchUpMs(report)).toBeLessThan(30_000);
    expect(report.logs).toEqual([]);
  },
);

it('a new job waits less than a second behind a catch-up of slow jobs, which go oldest first', async () => {
  const [backlog, newCount] = isLongRun ? [500, 40] : [200, 16];
  const plan = { ...newMessagesBeside(backlog, newCount, 1_000), ...fewerPolls };
  const report = await play(plan);

  const retried = accepted(report).filter(({ id }) => id < backlog);
  expect(retried.length).toBeGreaterThan(0.9 * backlog);
  expect(retried.slice(0, 80).filter(({ id }) => id >= 100).length).toBeLessThan(5);
  expect(longestWaitMs(report, plan)).toBeLessThan(1_000);
});

it('perSecond holds during a catch-up', async () => {
  const options = { perSecond: 2, retry: { first: '10m', max: '10m' } } as const;
  const report = await play({ ...outageOf(2 * minute, 40), options, ...fewerPolls });

  const times = accepted(report).map(({ atMs }) => atMs);
  expect(times).toHaveLength(41);
  expect(Math.min(...times.slice(3).map((atMs, index) => atMs - times[index]!))).toBeGreaterThan(1_000);
  // The last burst fails 12 seconds before the end, and then waits for at least a minute.
  expect(catchUpMs(report)).toBeLessThan(minute);
});

it.each([8_000, ...longOnly(5)])(
  'a receiver that goes down again gets at most ten retries (it refuses in %d ms)',
  async (refusalMs) => {
    const options = { retry: { first: '10m', max: '10m' } } as const;
    const bursts = [
      { atMs: 0, count: 20 },
      { atMs: 2 * minute, count: 1 },
    ];
    const plan = { ...outageOf(2 * minute), bursts, options, refusalMs, maxMs: 3 * minute, ...fewerPolls };
    const report = await play({ ...plan, maxAccepted: 1 });
    // With `maxAttempts`, only the retries come that are due anyway.
    const without = await play({ ...plan, maxAccepted: 1, options: { ...options, maxAttempts: 99 } });

    expect(callsAfterSuccess(report)).toBeGreaterThan(callsAfterSuccess(without));
    expect(callsAfterSuccess(report)).toBeLessThanOrEqual(callsAfterSuccess(without) + 10);
  },
);

// A rolling deployment is played with real processes, in `../workers/catch-up`.
const names = [...longOnly('one tenant', 'one mail domain'), 'flapping', 'a rate limit', 'a crash'] as const;

it.each([...names.map((name) => [name, recoveries[name]] as const), ['a maintenance page', maintenance] as const])(
  'the backlog follows after %s',
  async (_, recovery) => {
    const report = await play(recovery.plan);

    expect(recoveryMs(report, recovery)).toBeLessThanOrEqual(recovery.limitMs);
    expect(report.logs).toEqual([]);
  },
);

it.each([4, ...longOnly(20)])(
  'the ordered retries of each of %d tenants follow its first success, beside a tenant that stays broken',
  async (tenants) => {
    const plan = {
      ...manyReceivers({ count: tenants, kind: 'jobs', hasKeys: true, isPartial: true, hasBrokenGroup: true }),
      ...fewerPolls,
    };
    const report = await play(plan);

    const [broken, ...others] = recoveriesMs(report, plan);
    expect(broken).toBe(Infinity);
    expect(Math.max(...others)).toBeLessThan(30_000);
    expect(earlyAttempts(report, plan).filter((count, id) => count > 0 && groupOf(id, plan) === 0)).toEqual([]);
  },
);

it.each([15, ...longOnly(200)])('%d lanes that come back together take at most 2 statements a retry', async (count) => {
  const plan = manyReceivers({ count, kind: 'lane', hasKeys: false, returnsTogether: true });
  const report = await play(plan);

  expect(Math.max(...recoveriesMs(report, plan))).toBeLessThan(30_000);
  expect(statementsPerRetry(report, plan)).toBeLessThanOrEqual(2);
});

it('no retry comes sooner than its Retry-After', async () => {
  const { calls } = await play({ ...outageOf(2 * minute, 20), retryAfterSeconds: 8, skipsUntilMs: 110_000 });

  const gapsMs = calls.flatMap(({ id, atMs }, index) => {
    const previous = calls.slice(0, index).findLast((call) => call.id === id);
    return previous ? [Math.round(atMs - previous.atMs)] : [];
  });
  expect(calls.filter(({ isAccepted }) => isAccepted)).toHaveLength(21);
  expect(Math.min(...gapsMs)).toBeGreaterThanOrEqual(8_000);
});

it.each(
  firstInCi([
    ['bad payloads beside successes', badPayloads(12)],
    ['a tenant that stays broken', brokenTenant],
  ] as const),
)('with %s, no delivery has a second early attempt', async (_, plan) => {
  expect(Math.max(...earlyAttempts(await play(plan), plan))).toBe(1);
});

it('the late successes of one tenant free no retry of another', async () => {
  // After the last new job, every attempt may fail for a minute. The end of such an outage rightly frees all tenants.
  const plan = { ...brokenBesideFlaky, maxMs: 5 * minute };
  const early = earlyAttempts(await play(plan), plan);

  expect(early.filter((count, id) => count > 0 && id % 2 === 0).length).toBeGreaterThan(0);
  expect(early.filter((count, id) => count > 0 && id % 2 === 1)).toEqual([]);
});

it('of jobs that each wait for something else, few get an early attempt', async () => {
  const plan = waitingJobs([{ atMs: 0, count: 100 }]);
  const early = earlyAttempts(await play({ ...plan, skipsUntilMs: 110_000, maxMs: 12 * minute }), plan);

  expect(early.filter((count) => count > 0).length).toBeLessThan(40);
});
