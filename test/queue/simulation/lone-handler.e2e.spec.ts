// How many slots a handler gets, alone in its process and beside another.
import { useExactRuns } from './exact-run';
import type { LanePlan, Plan } from './plan';
import type { Report } from './report';

const play = useExactRuns();

const longMs = 60_000;
const idle: LanePlan = { name: 'idle', takesMs: 0 };
/** No job of this backlog ends during a run, so each start takes a further slot. */
const longJobs = { atMs: 500, count: 30, takesMs: longMs };
/** This job shows the worker that the handler, or its first tenant, is quick. */
const quickJob = { atMs: 0, count: 1, takesMs: 10 };

const playWith = (lanes: LanePlan[], settings: Partial<Plan> = {}): Promise<Report> =>
  play({ workers: 1, warmUpMs: 2_000, durationMs: 3_000, leavesBacklog: true, lanes, ...settings });

const crm = (options: Partial<LanePlan>): LanePlan => ({
  name: 'crm',
  takesMs: longMs,
  sendTimeoutMs: 2 * longMs,
  ...options,
});

it.each<[string, number, Partial<LanePlan>, LanePlan[]]>([
  ['alone', 20, {}, []],
  ['alone, with ordering keys', 20, { keys: 'rising' }, []],
  ['alone, with priorities', 20, { priorities: [1, 10] }, []],
  ['beside a handler that its process leaves to others', 20, {}, [{ ...idle, offIn: [0] }]],
  ['alone, with a concurrency of 19', 19, { concurrency: 19 }, []],
  ['beside an idle handler', 15, {}, [idle]],
])('a slow handler, %s, gets %i of 20 slots', async (_, slots, options, others) => {
  const { lanes } = await playWith([crm({ ...options, bursts: [longJobs] }), ...others]);
  expect(lanes.crm!.attempts).toBe(slots);
});

it.each<[string, number, Partial<LanePlan>, LanePlan[]]>([
  ['alone', 20, {}, []],
  ['alone, with one tenant', 20, { tenants: 1 }, []],
  ['beside an idle handler', 18, {}, [idle]],
])('a quick handler, %s, gets %i of 20 slots', async (_, slots, options, others) => {
  const { lanes } = await playWith([crm({ ...options, bursts: [quickJob, longJobs] }), ...others]);
  expect(lanes.crm!.attempts - quickJob.count).toBe(slots);
});

it('a slow tenant of a lone handler leaves slots to another tenant, which starts at once', async () => {
  const bursts = [
    { ...longJobs, tenant: 0, account: 'slow' },
    { atMs: 2_000, count: 5, takesMs: 10, tenant: 1, account: 'quick' },
  ];
  const { lanes } = await playWith([crm({ tenants: 2, bursts })]);
  expect(lanes.crm).toMatchObject({ attempts: 15 + 5, ended: 5 });
  expect(lanes.crm!.waits.quick!.maxMs).toBeLessThan(200);
});

it('a lone handler without a free slot leaves a new job to another process at once', async () => {
  const bursts = [
    { ...longJobs, count: 20 },
    { atMs: 2_000, count: 19, takesMs: longMs, account: 'later' },
  ];
  const { lanes } = await playWith([crm({ bursts })], { workers: 2, withoutPolls: true });
  expect(lanes.crm!.attempts).toBe(39);
  expect(lanes.crm!.waits.later!.maxMs).toBeLessThan(200);
});
