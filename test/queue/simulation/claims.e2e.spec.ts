// How many claims a stream of events causes. In real time, these counts would depend on how busy the machine is.
import type { Burst, LanePlan, Plan } from './plan';
import { withRun } from './problems';
import { countStatements } from './report';
import { useSimulator } from './simulator';

const simulator = useSimulator();

const stream = (count: number, gapMs: number, fromMs = 500): Burst[] =>
  Array.from({ length: count }, (_, index) => ({ atMs: fromMs + index * gapMs, count: 1 }));

async function play(settings: Omit<Plan, 'lanes'>, lane: Omit<LanePlan, 'name'>) {
  const run = { seed: 1, plan: { warmUpMs: 6_000, ...settings, lanes: [{ name: 'crm', ...lane }] } };
  const report = await simulator.play(run);
  expect(withRun(run, report.violations)).toEqual([]);
  return {
    claims: countStatements(report, /^deliveries_(claim|heads)/),
    scans: countStatements(report, /^deliveries_(claim_lanes|heads)/),
  };
}

describe.each([8, 10, 14])('with %i runs of a handler in flight', (inFlight) => {
  // The first job shows the worker that the handler is quick, which gives it 18 of the 20 slots.
  const lane = { takesMs: inFlight * 20, bursts: [{ atMs: 0, count: 1 }, ...stream(100, 20)] };

  it('100 events of the same process need hardly any claim', async () => {
    const { claims } = await play({ workers: 1, durationMs: 3_000 }, lane);
    expect(claims).toBeLessThanOrEqual(25);
  });

  it('100 events of another process need hardly any scan', async () => {
    const { scans } = await play({ workers: 1, webServers: 1, durationMs: 3_000 }, lane);
    expect(scans).toBeLessThanOrEqual(25);
  });
});

describe('four replicas', () => {
  const replicas = { workers: 4, webServers: 1, warmUpMs: 2_000, durationMs: 2_000 };

  it('that are behind claim at most 50 times for 100 events', async () => {
    const lane = { concurrency: 3, takesMs: 5_000, bursts: [{ atMs: 0, count: 20 }, ...stream(100, 12)] };
    const { claims } = await play({ ...replicas, leavesBacklog: true }, lane);
    expect(claims).toBeLessThanOrEqual(50);
  });

  it('that are idle claim at most 250 times for 100 events', async () => {
    const { claims } = await play(replicas, { takesMs: 1, bursts: stream(100, 12) });
    expect(claims).toBeLessThanOrEqual(250);
  });
});
