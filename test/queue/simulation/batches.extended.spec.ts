// How handlers with `batchSize` share the workers, and what an outage costs them.
import { stream, useExactRuns } from './exact-run';
import { countStatements } from './report';

const play = useExactRuns();
const settings = { workers: 1, webServers: 1, warmUpMs: 1_000, durationMs: 100 };

it('an outage of four seconds tries at most 50 of 1,000 jobs, and the others still run in batches', async () => {
  const bursts = [{ atMs: 0, count: 1_000 }];
  const lanes = [{ name: 'index', jobsPerCall: 40, batchRetries: true, takesMs: 1, downUntilMs: 4_000, bursts }];
  const report = await play({ ...settings, lanes });

  const tried = new Set(report.starts.filter(({ atMs }) => atMs < 4_000).map(({ job }) => job));
  expect(tried.size).toBeGreaterThan(40);
  expect(tried.size).toBeLessThanOrEqual(50);
  expect(report.lanes.index!.ended).toBe(1_000);
  // The retries of the first batch take five more, of 2, 4, 8 and 16 jobs and the rest.
  expect(countStatements(report, /^deliveries_claim_batch/)).toBeLessThanOrEqual(1_000 / 40 + 2 + 5);
});

describe('with batchRetries', () => {
  const index = { name: 'index', jobsPerCall: 300, batchRetries: true, takesMs: 20 };

  it('a batch of 300 needs at most 100 calls for an outage of 20 s', async () => {
    const lanes = [{ ...index, downUntilMs: 20_000, bursts: [{ atMs: 0, count: 300 }] }];
    const report = await play({ ...settings, lanes });

    expect(report.lanes.index!.ended).toBe(300);
    expect(report.lanes.index!.attempts).toBeLessThanOrEqual(100);
    expect(report.starts.at(-1)!.atMs).toBeLessThan(25_000);
  });

  it('new events start at once while the retries of bad payloads rest', async () => {
    const newEvents = stream(3, 2_300, 3_500).map((burst) => ({ ...burst, account: 'new' }));
    const lanes = [{ ...index, bursts: [{ atMs: 0, count: 300, failures: 9 }, ...newEvents] }];
    const report = await play({ ...settings, durationMs: 10_000, leavesBacklog: true, lanes });

    expect(report.lanes.index!.waits.new!.maxMs).toBeLessThan(100);
    expect(report.lanes.index!.attempts).toBeLessThan(25);
  });

  it('five bad payloads with a short backoff do not keep 600 good retries waiting', async () => {
    const bursts = [
      { atMs: 0, count: 5, failures: 29 },
      { atMs: 0, count: 600, failures: 1 },
    ];
    const report = await play({
      ...settings,
      durationMs: 14_000,
      leavesBacklog: true,
      lanes: [{ ...index, jobsPerCall: 1_000, bursts }],
    });
    const lastStarts = new Map(report.starts.map(({ job, atMs }) => [job, atMs]));
    const goodRetries = [...lastStarts].filter(([job, atMs]) => job >= 5 && atMs > report.starts[0]!.atMs);
    expect(goodRetries).toHaveLength(600);
    // A simulated call fails for one of its jobs, so a bad payload that shares a call with another ends too.
    expect(report.lanes.index!.ended).toBeGreaterThanOrEqual(600);
  });
});

it('a quick handler starts at once beside a backlog of slow batches that could fill all slots', async () => {
  const backlog = { jobsPerCall: 20, concurrency: 20, takesMs: 1_500, bursts: [{ atMs: 0, count: 1_000 }] };
  const quickJobs = [500, 1_700, 2_900].map((atMs) => ({ atMs, count: 1 }));
  const lanes = [
    { name: 'import', ...backlog },
    { name: 'quick', takesMs: 5, bursts: quickJobs },
  ];
  const report = await play({ ...settings, durationMs: 3_000, lanes });

  expect(report.starts.findLast(({ lane }) => lane === 'import')!.atMs).toBeGreaterThan(2_900);
  expect(report.lanes.quick!.waits.all!.maxMs).toBeLessThan(100);
});

it('perSecond and globalConcurrency count calls, so two processes still send full batches', async () => {
  const limits = { perSecond: 1, globalConcurrency: 1, jobsPerCall: 10 };
  const lanes = [{ name: 'api', ...limits, takesMs: 50, bursts: [{ atMs: 0, count: 50 }] }];
  const report = await play({ ...settings, workers: 2, lanes });

  expect(report.lanes.api).toMatchObject({ ended: 50 });
  // The other process may hold one delivery for its next call.
  expect(report.lanes.api!.attempts).toBeLessThanOrEqual(6);
  expect(report.starts.at(-1)!.atMs).toBeGreaterThanOrEqual(3_900);
});

it('three large batches make a handler busy, so that its scans skip the deliveries that have ended', async () => {
  const lanes = [{ name: 'index', jobsPerCall: 400, takesMs: 1, bursts: [{ atMs: 0, count: 1_300 }] }];
  const report = await play({ ...settings, lanes });
  expect(countStatements(report, /^deliveries_claim_lanes_floors/)).toBeGreaterThan(0);
});
