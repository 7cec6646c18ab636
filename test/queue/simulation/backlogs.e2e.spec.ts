// Workers claim ahead in the backlog of a quick handler. See libs/queue/src/workers/ahead/README.md.
import { useExactRuns } from './exact-run';
import type { LanePlan, Plan } from './plan';
import { countStatements, type Report, type Start } from './report';
import { longOnly, longTest } from '../../support/long-run';

const play = useExactRuns();

/** A quick handler gets 20 of 22 slots. With this latency, a claim takes about 4 ms. */
const settings = { workers: 1, webServers: 1, slots: 22, warmUpMs: 2_000, durationMs: 100, latencyMs: 0.7 };

const backlog = (count: number, options: Partial<LanePlan> = {}): LanePlan => ({
  name: 'crm',
  takesMs: 10,
  varies: true,
  hasBackoff: true,
  bursts: [{ atMs: 0, count }],
  ...options,
});

const playWith = (lanes: LanePlan[], plan: Partial<Plan> = {}): Promise<Report> =>
  play({ ...settings, ...plan, lanes });

/** The starts per second in the middle half of a backlog. */
function rateOf(starts: readonly Start[]): number {
  const [from, to] = [Math.floor(starts.length / 4), Math.floor((3 * starts.length) / 4)];
  return (1_000 * (to - from)) / (starts[to]!.atMs - starts[from]!.atMs);
}

/** The first start of each job. */
const firstStarts = ({ starts }: Report): Start[] => [
  ...new Map(starts.toReversed().map((each) => [each.job, each])).values(),
];

it.each<[string, Partial<LanePlan>]>([
  ['jobs of 10 ms', {}],
  ...longOnly<[string, Partial<LanePlan>]>(['jobs of 50 ms', { takesMs: 50 }]),
  ['jobs of six tenants', { tenants: 6 }],
  ['jobs with 100 ordering keys', { takesMs: 50, keys: 100 }],
])('%s keep the slots busy for over 95 percent of the time', async (_, options) => {
  const lane = backlog(400, options);
  const report = await playWith([lane]);

  expect(rateOf(report.starts)).toBeGreaterThan((0.95 * 20 * 1_000) / lane.takesMs);
  expect(countStatements(report, /give_back/)).toBe(0);
});

it('keys that follow each other in their slots make room for the first claims that wait', async () => {
  const report = await playWith([backlog(400, { takesMs: 50, keys: 100 })], { latencyMs: 1.2 });

  expect(countStatements(report, /_ahead/)).toBeGreaterThan(0);
  expect(countStatements(report, /give_back/)).toBe(0);
});

it('a handler that runs one job at a time keeps their order', async () => {
  const bursts = [0, 20, 40, 60].map((atMs) => ({ atMs, count: 10, ...(atMs === 20 && { takesMs: 120 }) }));
  const report = await playWith([backlog(0, { concurrency: 1, bursts })]);

  const burstsInOrder = report.starts.map(({ job }) => Math.floor(job / 10));
  expect(burstsInOrder).toEqual(burstsInOrder.toSorted((a, b) => a - b));
  expect(countStatements(report, /give_back/)).toBeGreaterThan(0);
});

longTest('a quick handler keeps its pace beside a slow one', async () => {
  const { starts } = await playWith([backlog(400), backlog(30, { name: 'reports', takesMs: 1_500 })]);

  // Its share is 10 slots.
  expect(rateOf(starts.filter(({ lane }) => lane === 'crm'))).toBeGreaterThan(950);
});

it.each<[string, LanePlan[]]>([
  ['handler', [backlog(200), backlog(0, { name: 'late', bursts: [{ atMs: 150, count: 1, account: 'late' }] })]],
  [
    'tenant',
    [
      backlog(0, {
        name: 'late',
        tenants: 2,
        bursts: [
          { atMs: 0, count: 200, tenant: 0 },
          { atMs: 150, count: 1, tenant: 1, account: 'late' },
        ],
      }),
    ],
  ],
])('another %s gets a slot at once, although claims wait for each one', async (_, lanes) => {
  const report = await playWith(lanes, { slots: 4 });

  expect(report.lanes.late!.waits.late!.maxMs).toBeLessThan(40);
});

it('nothing starts after a pause has returned', async () => {
  const steps = [{ atMs: 200, action: 'pause', lane: 'crm', forMs: 1_000 } as const];
  const { starts } = await playWith([backlog(300, { takesMs: 50 })], { steps });

  // The rule `pauses` judges the starts. These show that the pause has hit the backlog.
  expect(starts.filter(({ atMs }) => atMs < 200).length).toBeGreaterThan(40);
  expect(starts.filter(({ atMs }) => atMs > 1_000).length).toBeGreaterThan(100);
});

it('a receiver that asks for a pause stops the waiting claims, and then gets a slow start', async () => {
  const quota = { windowMs: 8_000, calls: [150, 3] };
  const { starts } = await playWith([backlog(250, { quota })]);

  expect(starts.filter(({ atMs }) => atMs < 1_000).length).toBeLessThanOrEqual(150 + 20);
  // The probe of the next hold follows a second later.
  const resumedAtMs = starts.find(({ atMs }) => atMs > 8_000)!.atMs;
  expect(starts.filter(({ atMs }) => atMs > 8_000 && atMs < resumedAtMs + 500)).toHaveLength(5);
});

it('a shutdown returns the waiting claims, so that none waits for its lease', async () => {
  const report = await playWith([backlog(400)], { steps: [{ atMs: 100, action: 'restart' }] });

  expect(countStatements(report, /give_back/)).toBeGreaterThan(0);
  expect(report.lanes.crm).toMatchObject({ ended: 400, attempts: 400 });
  expect(report.lanes.crm!.waits.all!.maxMs).toBeLessThan(3_000);
});

it('when short jobs turn slow, an idle process gets the waiting ones at once', async () => {
  const bursts = [
    { atMs: 0, count: 600 },
    { atMs: 10, count: 40, takesMs: 5_000, account: 'slow' },
  ];
  // Each worker has 20 slots, so all slow jobs only start if neither keeps more than that.
  const report = await playWith([backlog(0, { bursts })], { workers: 2, withoutPolls: true });

  expect(countStatements(report, /give_back/)).toBeGreaterThan(0);
  expect(report.lanes.crm!.waits.slow!.maxMs).toBeLessThan(500);
});

longTest('eight replicas return claims in at most a tenth of their statements', async () => {
  const report = await playWith([backlog(1_500)], { workers: 8 });

  expect(countStatements(report, /give_back/)).toBeLessThanOrEqual(countStatements(report, /claim/) / 10);
});

it('a worker whose claims take most of the time that they may wait stops claiming ahead', async () => {
  const report = await playWith([backlog(600, { takesMs: 80 })], { latencyMs: 22 });

  // It learns that from its first scans.
  expect(countStatements(report, /_ahead/)).toBeLessThanOrEqual(10);
  expect(report.lanes.crm).toMatchObject({ ended: 600, attempts: 600 });
});

it('a brief overflow is not claimed ahead', async () => {
  const lane = backlog(0, { takesMs: 60, varies: false, jobsPerSecond: 200 });
  const report = await playWith([lane], { webServers: 0, slots: 20, durationMs: 2_000 });

  expect(countStatements(report, /claim_lanes/)).toBeGreaterThan(0);
  expect(countStatements(report, /_ahead/)).toBe(0);
});

describe('a crash', () => {
  const steps = [{ atMs: 150, action: 'crash' } as const];
  const neverBegan = (report: Report): Start[] => firstStarts(report).filter(({ atMs }) => atMs > 14_000);

  longTest('leaves waiting claims to their lease, and all of them succeed', async () => {
    const report = await playWith([backlog(400)], { steps });

    expect(neverBegan(report).length).toBeGreaterThan(20);
    expect(report.lanes.crm).toMatchObject({ ended: 400 });
  });

  it('finds no waiting claim of a handler with few attempts', async () => {
    const report = await playWith([backlog(400, { hasBackoff: false })], { steps });

    // Only the claim for the free slots can be under way.
    expect(neverBegan(report).length).toBeLessThanOrEqual(20);
  });

  it('through a payload that kills three processes hits each waiting claim only once', async () => {
    const bursts = [
      { atMs: 0, count: 200 },
      { atMs: 10, count: 1, kills: 3 },
      { atMs: 20, count: 200 },
    ];
    const report = await playWith([backlog(0, { bursts })]);

    const afterSecondCrash = neverBegan(report).filter(({ atMs }) => atMs > 29_000);
    expect(neverBegan(report).length).toBeGreaterThan(40);
    // Those had a claim for a free slot when the payload ran again.
    expect(afterSecondCrash.length).toBeLessThanOrEqual(20);
    expect(report.lanes.crm).toMatchObject({ ended: 401 });
  });
});
