// Outages of 200 tenants or lanes, and the attempts of programs without an outage beside the last release.
import { lastRelease } from '../../support/releases/checkout';
import { useOutages } from './outages/judge';
import { type ManyReceivers, manyReceivers, recoveriesMs } from './outages/many-receivers';
import type { OutagePlan } from './outages/plan';
import { badPayloads, brokenTenant, waitingJobs, waitingTenants } from './outages/programs';

const today = useOutages();
const released = useOutages(lastRelease);

const print = (figures: unknown) =>
  process.stderr.write(`${expect.getState().currentTestName}: ${JSON.stringify(figures)}\n`);

describe.each([true, false])('with ordering keys: %s', (hasKeys) => {
  it.each<[string, Pick<ManyReceivers, 'kind' | 'isPartial'>]>([
    ['tenants of a handler that has other successes', { kind: 'jobs', isPartial: true }],
    ['tenants of a handler that was down', { kind: 'jobs' }],
    ['lanes', { kind: 'lane' }],
  ])('the retries of 200 %s follow within 30 seconds, although one stays broken', async (_, outage) => {
    const plan = manyReceivers({ count: 200, hasKeys, hasBrokenGroup: true, ...outage });
    const report = await today(plan);

    const longestMs = Math.max(...recoveriesMs(report, plan).slice(1));
    print({ longestMs });
    expect(longestMs).toBeLessThan(30_000);
    expect(report.logs).toEqual([]);
  });
});

/** Any change to the statements moves which jobs get an early attempt, and so the count by up to 0.7 percent. */
const maxNoise = 1.01;
/** Such a change also moves the one or two jobs that give up, so that a single seed can favour either version. */
const seeds = [1, 2, 3, 4, 5];

/** Plays a plan with each seed, and adds up the attempts and the jobs that gave up. */
async function sumOverSeeds(play: typeof today, plan: OutagePlan) {
  const sum = { attempts: 0, lost: 0 };
  for (const seed of seeds) {
    const { calls, lost } = await play(plan, seed);
    sum.attempts += calls.length;
    sum.lost += lost.length;
  }
  return sum;
}

it.each([
  ['bad payloads beside successes', badPayloads(24)],
  ['the jobs of a tenant that stays broken', brokenTenant],
  ['waiting jobs', waitingJobs([{ atMs: 0, count: 200 }])],
  ['the waiting jobs of tenants', waitingTenants],
])('%s get no more attempts than on the last release', async (_, plan) => {
  const [now, before] = await Promise.all([sumOverSeeds(today, plan), sumOverSeeds(released, plan)]);

  print({ now, before });
  expect(now.lost).toBeLessThanOrEqual(before.lost);
  // A job that has given up would have needed at least one more attempt.
  expect(now.attempts + now.lost).toBeLessThan(maxNoise * (before.attempts + before.lost));
});
