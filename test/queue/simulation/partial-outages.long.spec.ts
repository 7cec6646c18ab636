// Many seeds of the outages that no single success ends, and programs without an outage beside two releases.
import { earlyAttempts, useOutages } from './outages/judge';
import type { OutagePlan, OutageReport } from './outages/plan';
import { minute, steadily } from './outages/plans';
import { badPayloads, brokenTenant, randomFailures, waitingJobs } from './outages/programs';
import { otherRecoveries, recoveries, recoveryMs } from './outages/recoveries';

const today = useOutages();
/** The last release without catch-ups, and the one whose catch-ups had no limit for each delivery. */
const withoutCatchUps = useOutages('1.7.0');
const unlimited = useOutages('1.8.0');
const seedsPerOutage = Number(process.env.TEST_SEEDS ?? 10);
jest.setTimeout(3_600_000);

const print = (figures: unknown) =>
  process.stderr.write(`${expect.getState().currentTestName}: ${JSON.stringify(figures)}\n`);

async function compare<Figures>(plan: OutagePlan, figuresOf: (report: OutageReport) => Figures) {
  const reports = await Promise.all([today, withoutCatchUps, unlimited].map((play) => play(plan)));
  const [now, on170, on180] = reports.map(figuresOf) as [Figures, Figures, Figures];
  print({ now, on170, on180 });
  return { now, on170, on180 };
}

it.each([
  ['bad payloads beside successes', badPayloads(24), 3],
  ['the jobs of a tenant that stays broken', brokenTenant, 12],
])('%s get at most one more attempt each', async (_, plan, count) => {
  const { now, on170, on180 } = await compare(plan, (report) => ({
    failures: report.calls.filter(({ isAccepted }) => !isAccepted).length,
    mostEarly: Math.max(...earlyAttempts(report, plan)),
  }));

  expect(now.mostEarly).toBeLessThanOrEqual(1);
  expect(now.failures).toBeLessThanOrEqual(on170.failures + count);
  // This shows that the judge sees early attempts.
  expect(on180.mostEarly).toBeGreaterThan(1);
});

it.each([
  ['together', [{ atMs: 0, count: 400 }]],
  ['over ten minutes', steadily(40, minute, 10 * minute)],
])('of 400 waiting jobs that are recorded %s, no more give up', async (_, bursts) => {
  const { now, on170, on180 } = await compare(waitingJobs(bursts), ({ lost }) => lost.length);

  // Two counts of rare events differ by the root of their sum, on average. This allows twice that.
  for (const before of [on170, on180]) expect(now).toBeLessThanOrEqual(before + 2 * Math.sqrt(now + before));
});

it('a tenth of random failures cause at most 1 % more attempts', async () => {
  const { now, on170, on180 } = await compare(randomFailures, ({ calls }) => calls.length);

  expect(now).toBeLessThanOrEqual(1.01 * Math.min(on170, on180));
});

it.each(Object.entries(otherRecoveries))('the backlog follows after %s', async (_, recovery) => {
  expect(recoveryMs(await today(recovery.plan), recovery)).toBeLessThanOrEqual(recovery.limitMs);
});

it.each([30_000, 90_000])('in nine of ten seeds, the backlog follows within %d ms', async (limitMs) => {
  const timesMs: number[] = [];
  for (const [name, recovery] of Object.entries(recoveries).filter(([, each]) => each.limitMs === limitMs)) {
    for (let seed = 1; seed <= seedsPerOutage; seed += 1) {
      timesMs.push(recoveryMs(await today(recovery.plan, seed), recovery));
    }
    const sortedMs = timesMs.slice(-seedsPerOutage).toSorted((a, b) => a - b);
    print(`${name}: ${sortedMs.map((ms) => Math.round(ms / 1_000)).join(' ')} s`);
  }

  expect(timesMs.filter((ms) => ms > limitMs).length).toBeLessThanOrEqual(timesMs.length / 10);
});
