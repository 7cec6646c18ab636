// How many claims a stream of events causes. In real time, these counts would depend on how busy the machine is.
import { range } from '../../support/database/holds';
import { stream, useExactRuns } from './exact-run';
import type { LanePlan, Plan } from './plan';
import { countStatements, type Report } from './report';
import { isLongRun, longOnly, longTest } from '../../support/long-run';

const play = useExactRuns();

const countClaims = (report: Report) => ({
  claims: countStatements(report, /^deliveries_(claim|heads)/),
  scans: countStatements(report, /^deliveries_(claim_lanes|heads)/),
});

async function claimsOf(settings: Omit<Plan, 'lanes'>, lane: Omit<LanePlan, 'name'>) {
  return countClaims(await play({ warmUpMs: 6_000, ...settings, lanes: [{ name: 'crm', ...lane }] }));
}

describe('a backlog', () => {
  const settings = { workers: 1, webServers: 1, withoutPolls: true, warmUpMs: 2_000, durationMs: 100 };
  const bursts = [{ atMs: 0, count: 1_000 }];

  it('takes at most 9 claims for 100 deliveries', async () => {
    const counts = await claimsOf(settings, { takesMs: 0, bursts });
    expect(counts.claims).toBeLessThanOrEqual(90);
  });

  // The runs of one claim still have their slots when the next claim starts, so each claim fills half of the 18 slots.
  longTest('takes at most 12 claims for 100 deliveries if the handler waits for a moment', async () => {
    const counts = await claimsOf(settings, { takesMs: 1, bursts });
    expect(counts.claims).toBeLessThanOrEqual(120);
  });

  it('of jobs that take 25 to 75 ms leaves a slot idle for less than 10 ms between its jobs', async () => {
    const lanes = [{ name: 'crm', takesMs: 50, varies: true, bursts: [{ atMs: 0, count: 400 }] }];
    // With this latency, a claim takes about 4 ms.
    const { starts } = await play({ ...settings, latencyMs: 0.7, lanes });

    const [from, to] = [100, 400 - 1];
    const cycleMs = (18 * (starts[to]!.atMs - starts[from]!.atMs)) / (to - from);
    expect(cycleMs - 50).toBeLessThan(10);
  });
});

describe.each([14, ...longOnly(8, 10)])('with %i runs of a handler in flight', (inFlight) => {
  // The first job shows the worker that the handler is quick, which gives it 18 of the 20 slots.
  const lane = { takesMs: inFlight * 20, bursts: [{ atMs: 0, count: 1 }, ...stream(100, 20)] };

  it('100 events of the same process need hardly any claim', async () => {
    const counts = await claimsOf({ workers: 1, durationMs: 3_000 }, lane);
    expect(counts.claims).toBeLessThanOrEqual(25);
  });

  it('100 events of another process need hardly any scan', async () => {
    const counts = await claimsOf({ workers: 1, webServers: 1, durationMs: 3_000 }, lane);
    expect(counts.scans).toBeLessThanOrEqual(25);
  });
});

describe('four replicas', () => {
  const replicas = { workers: 4, webServers: 1, warmUpMs: 2_000, durationMs: 2_000 };

  it('that are behind claim at most 50 times for 100 events', async () => {
    const lane = { concurrency: 3, takesMs: 5_000, bursts: [{ atMs: 0, count: 20 }, ...stream(100, 12)] };
    const counts = await claimsOf({ ...replicas, leavesBacklog: true }, lane);
    expect(counts.claims).toBeLessThanOrEqual(50);
  });

  // In CI, the ten replicas below have this limit.
  longTest('that are idle claim at most 250 times for 100 events', async () => {
    const counts = await claimsOf(replicas, { takesMs: 1, bursts: stream(100, 12) });
    expect(counts.claims).toBeLessThanOrEqual(250);
  });
});

describe('eight replicas in a backlog', () => {
  it('get nothing from at most a tenth of their scans', async () => {
    const lanes = [{ name: 'crm', takesMs: 1, bursts: [{ atMs: 0, count: isLongRun ? 3_000 : 1_200 }] }];
    const plan = { workers: 8, webServers: 1, withoutPolls: true, warmUpMs: 2_000, durationMs: 100, lanes };
    const { trace } = await play(plan, { withTrace: true });
    const scans = trace!.filter((line) => line.includes('deliveries_claim_lanes'));
    // The first row of a scan is its report.
    const isEmpty = (line: string) => line.endsWith('SELECT 1');
    const duringBacklog = scans.slice(
      scans.findIndex((line) => !isEmpty(line)),
      scans.findLastIndex((line) => !isEmpty(line)) + 1,
    );
    const counts = { scans: duringBacklog.length, empty: duringBacklog.filter(isEmpty).length };
    expect(counts.empty).toBeLessThanOrEqual(counts.scans / 10);
  });
});

describe('ten replicas, and a process that only records', () => {
  it('claim each commit about once, and go on when the quickest stops', async () => {
    const survivor = 8;
    const stopAtMs = 2_520;
    const report = await play({
      workers: 10,
      webServers: 1,
      withoutPolls: true,
      durationMs: 3_000,
      lanes: [{ name: 'shop', customer: 'acme', takesMs: 0, bursts: [...stream(50, 50, 0), ...stream(3, 50, 2_700)] }],
      steps: range(10)
        .filter((worker) => worker !== survivor)
        .map((worker) => ({ atMs: stopAtMs, action: 'stop', worker })),
    });
    expect(report.lanes.shop).toMatchObject({ ended: 53, attempts: 53 });
    // The survivor had lost the last commits to the others, so it was resting when they stopped.
    const workers = report.starts.map(({ worker }) => worker);
    expect(workers.slice(47, 50)).not.toContain(survivor);
    expect(workers.slice(50)).toEqual([survivor, survivor, survivor]);

    // Each of the nine others loses three times before it rests, and then tries once a second.
    const counts = countClaims(report);
    expect(counts.claims - 9 * (3 + 3)).toBeLessThanOrEqual(2.5 * 53);
  });
});
