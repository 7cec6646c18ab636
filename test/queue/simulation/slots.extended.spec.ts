// How many slots a handler gets. Users size their pools by these numbers, so they don't depend on the other handlers.
import { useExactRuns } from './exact-run';
import type { LanePlan } from './plan';
import type { Report } from './report';

const play = useExactRuns();

const longMs = 60_000;
const idle: LanePlan = { name: 'idle', takesMs: 0 };
/** No job of this backlog ends during a run, so each start takes a further slot. */
const longJobs = { atMs: 500, count: 30, takesMs: longMs };
/** This job shows the worker that the handler, or its first tenant, is quick. */
const quickJob = { atMs: 0, count: 1, takesMs: 10 };

const playWith = (lanes: LanePlan[]): Promise<Report> =>
  play({ workers: 1, warmUpMs: 2_000, durationMs: 3_000, leavesBacklog: true, lanes });

const crm = (options: Partial<LanePlan>): LanePlan => ({
  name: 'crm',
  takesMs: longMs,
  sendTimeoutMs: 2 * longMs,
  ...options,
});

it.each<[string, LanePlan[]]>([
  ['alone', []],
  ['beside an idle handler', [idle]],
])('a slow handler, %s, gets 15 of 20 slots', async (_, others) => {
  const { lanes } = await playWith([crm({ bursts: [longJobs] }), ...others]);
  expect(lanes.crm!.attempts).toBe(15);
});

it.each<[string, LanePlan[]]>([
  ['alone', []],
  ['beside an idle handler', [idle]],
])('a quick handler, %s, gets 18 of 20 slots', async (_, others) => {
  const { lanes } = await playWith([crm({ bursts: [quickJob, longJobs] }), ...others]);
  expect(lanes.crm!.attempts - quickJob.count).toBe(18);
});

it('a slow tenant of a handler leaves slots to another tenant, which starts at once', async () => {
  const bursts = [
    { ...longJobs, tenant: 0, account: 'slow' },
    { atMs: 2_000, count: 5, takesMs: 10, tenant: 1, account: 'quick' },
  ];
  const { lanes } = await playWith([crm({ tenants: 2, bursts })]);
  expect(lanes.crm).toMatchObject({ attempts: 15 + 5, ended: 5 });
  expect(lanes.crm!.waits.quick!.maxMs).toBeLessThan(200);
});
