// What follows the end of an outage. `outages.long.spec.ts` plays longer and larger ones beside a release.
import {
  accepted,
  callsAfterSuccess,
  catchUpMs,
  longestWaitMs,
  minute,
  newMessagesBeside,
  outageOf,
} from './outages/plans';
import { useSimulator } from './simulator';

const simulator = useSimulator();

it.each(['jobs', 'emails'] as const)(
  '100 %s follow within 30 seconds of the first success, once each',
  async (kind) => {
    const report = await simulator.playOutage({ ...outageOf(2 * minute), kind });

    expect(new Set(accepted(report).map(({ id }) => id)).size).toBe(101);
    expect(accepted(report)).toHaveLength(101);
    expect(catchUpMs(report)).toBeLessThan(30_000);
    expect(report.logs).toEqual([]);
  },
);

it('a new job waits less than a second behind a catch-up of slow jobs, which go oldest first', async () => {
  const plan = newMessagesBeside(500, 40, 1_000);
  const report = await simulator.playOutage(plan);

  const retried = accepted(report).filter(({ id }) => id < 500);
  expect(retried.length).toBeGreaterThan(450);
  expect(retried.slice(0, 80).filter(({ id }) => id >= 100).length).toBeLessThan(5);
  expect(longestWaitMs(report, plan)).toBeLessThan(1_000);
});

it('perSecond holds during a catch-up', async () => {
  const options = { perSecond: 2, retry: { first: '10m', max: '10m' } };
  const report = await simulator.playOutage({ ...outageOf(2 * minute, 40), options });

  const times = accepted(report).map(({ atMs }) => atMs);
  expect(times).toHaveLength(41);
  expect(Math.min(...times.slice(3).map((atMs, index) => atMs - times[index]!))).toBeGreaterThan(1_000);
  // The last burst fails 12 seconds before the end, and then waits for at least a minute.
  expect(catchUpMs(report)).toBeLessThan(minute);
});

it.each([5, 8_000])(
  'a receiver that goes down again gets at most ten retries (it refuses in %d ms)',
  async (refusalMs) => {
    const options = { retry: { first: '10m', max: '10m' } };
    const bursts = [
      { atMs: 0, count: 20 },
      { atMs: 2 * minute, count: 1 },
    ];
    const plan = { ...outageOf(2 * minute), bursts, options, refusalMs, maxMs: 3 * minute };
    const report = await simulator.playOutage({ ...plan, maxAccepted: 1 });
    // With `maxAttempts`, only the retries come that are due anyway.
    const without = await simulator.playOutage({ ...plan, maxAccepted: 1, options: { ...options, maxAttempts: 99 } });

    expect(callsAfterSuccess(report)).toBeGreaterThan(callsAfterSuccess(without));
    expect(callsAfterSuccess(report)).toBeLessThanOrEqual(callsAfterSuccess(without) + 10);
  },
);
