import { defaults, type LanePlan, type Plan, type Step } from './plan';
import { Random } from '../../support/random';

type Feature = (random: Random, workers: number) => Partial<LanePlan>;

/** A random handler has two or three of these. Add a new option here, and it is mixed with all others. */
const features = {
  priority: () => ({ priorities: [1, 5, 5, 10], tenants: undefined }),
  tenant: (random) => ({ tenants: random.pick([2, 6, 'rising']), priorities: undefined }),
  orderingKey: (random) => ({ keys: random.pick([1, 5, 30, 'rising']), withoutKey: random.pick([0, 0, 0.5]) }),
  latestOnly: (random) => ({ keys: random.pick([3, 30, 'rising']), latestOnly: true }),
  concurrency: (random) => ({ concurrency: random.pick([1, 2, 4]) }),
  globalConcurrency: (random) => ({ globalConcurrency: random.pick([1, 2, 5]) }),
  perSecond: (random) => ({ perSecond: random.pick([1, 4, 15]) }),
  transactional: () => ({ transactional: true }),
  postpones: (random) => ({ postpones: random.pick([0.1, 0.5]) }),
  holds: (random) => ({ holds: 0.04, holdMs: random.pick([2_000, 8_000]) }),
  throws: () => ({ throws: 0.1 }),
  switchedOff: (random, workers) => ({ offIn: workers > 1 ? [random.below(workers)] : [] }),
} satisfies Record<string, Feature>;

const endpointFeatures: readonly Partial<LanePlan>[] = [
  {},
  { perSecond: 4 },
  { keys: 5 },
  { holds: 0.04 },
  { perSecond: 4, keys: 30 },
];

/** The plan of a seed. In two of three, the handlers with batches have `batchRetries`. One in three has quick backlogs. */
export function randomPlan(seed: number): Plan {
  const plan = withCancels(new Random(`${seed} cancels`), {
    ...randomPlanWithBatches(seed),
    hasSchedules: seed % 4 === 1,
  });
  const batchRetries = seed % 3 > 0;
  const random = new Random(`${seed} tenant rates`);
  const lanes = plan.lanes.map((lane) => withTenantRate(random, lane.jobsPerCall ? { ...lane, batchRetries } : lane));
  const keysRandom = new Random(`${seed} dedupe keys`);
  const mixed = { ...plan, hasSubjects: seed % 2 === 0, lanes: lanes.map((lane) => withDedupeKeys(keysRandom, lane)) };
  return seed % 3 === 1 && !plan.leavesBacklog ? withQuickBacklogs(new Random(`${seed} backlogs`), mixed) : mixed;
}

/** Adds one or two handlers with hundreds of short jobs, which workers claim ahead, and a step that hits a backlog. */
function withQuickBacklogs(random: Random, plan: Plan): Plan {
  const { tenant, orderingKey, concurrency, postpones, holds, throws, switchedOff } = features;
  const stepAtMs = 3_000;
  const lanes = times(random.pick([1, 2]), (index): LanePlan => {
    const options = times(random.pick([0, 1, 2]), () =>
      random.pick<Feature>([tenant, orderingKey, concurrency, postpones, holds, throws, switchedOff])(
        random,
        plan.workers,
      ),
    );
    const bursts = [
      { atMs: stepAtMs - 300, count: random.pick([150, 300]) },
      { atMs: stepAtMs - 200, count: random.pick([0, 0, 10]), takesMs: 1_200 },
      { atMs: stepAtMs - 100, count: 100 },
    ].filter(({ count }) => count > 0);
    const lane = { name: `quick-${index}`, takesMs: random.pick([5, 20, 50]), varies: true, hasBackoff: true, bursts };
    const mixedLane: LanePlan = Object.assign(lane, ...options);
    return mixedLane.holds ? { ...mixedLane, holds: 0.005 } : mixedLane;
  });
  const step = { atMs: stepAtMs, worker: random.below(plan.workers), ...randomAction(random, 'quick-0') };
  return { ...plan, lanes: [...plan.lanes, ...lanes], steps: [...(plan.steps ?? []), step] };
}

/** Adds one to three cancels of running jobs. */
function withCancels(random: Random, plan: Plan): Plan {
  const handlers = plan.lanes.filter(({ customer }) => !customer);
  const cancels = times<Step>(1 + random.below(3), () => ({
    action: 'cancel',
    atMs: 500 + random.below(7_000),
    worker: random.below(plan.workers),
    lane: random.pick(handlers).name,
  }));
  return { ...plan, steps: [...(plan.steps ?? []), ...cancels] };
}

/** Gives dedupe keys to a third of the handlers that can have them. */
function withDedupeKeys(random: Random, lane: LanePlan): LanePlan {
  if (lane.customer || lane.latestOnly || !random.chance(1 / 3)) return lane;
  return { ...lane, dedupeKeys: random.pick([2, 8, 30]) };
}

/** Gives a rate for each tenant to half of the handlers with tenants, and to some that could have them. */
function withTenantRate(random: Random, lane: LanePlan): LanePlan {
  if (lane.customer || lane.priorities || !random.chance(lane.tenants ? 0.5 : 0.3)) return lane;
  return { ...lane, tenants: lane.tenants ?? random.pick([1, 3]), perSecondPerTenant: random.pick([0.5, 2, 10]) };
}

/** The plan of a seed for 1.5.0 and 1.6.0, which refuse `batchRetries`. Half of its handlers without keys take batches. */
export function randomPlanWithBatches(seed: number): Plan {
  const plan = randomPlanForReleases(seed);
  const random = new Random(`${seed} batches`);
  const takesBatches = ({ customer, keys, withoutCall }: LanePlan): boolean =>
    !customer && !keys && !withoutCall && random.chance(0.5);
  return { ...plan, lanes: plan.lanes.map((lane) => (takesBatches(lane) ? withBatches(random, lane) : lane)) };
}

/** Gives a handler a `batchSize`, and a burst that fills some batches. */
function withBatches(random: Random, lane: LanePlan): LanePlan {
  const jobsPerCall = random.pick([2, 5, 20]);
  const burst = { atMs: random.pick([0, 3_000]), count: Math.min(15, 3 * jobsPerCall) };
  return { ...lane, jobsPerCall, bursts: [...(lane.bursts ?? []), burst] };
}

/**
 * The plan of a seed without `batchSize`, which releases up to 1.4.0 refuse. Two in three are short and busy, and the
 * others have jobs that take minutes.
 */
export function randomPlanForReleases(seed: number): Plan {
  const random = new Random(`${seed} plan`);
  return random.chance(1 / 3) ? planWithLongJobs(random) : busyPlan(random);
}

function busyPlan(random: Random): Plan {
  const durationMs = 8_000;
  const workers = random.pick([1, 1, 2, 2, 3]);
  const slots = random.pick([defaults.slots, defaults.slots, 4, 8]);
  const handlers = times(random.pick([1, 2, 2, 3]), (index) => randomHandler(random, index, workers));
  const endpoints = times(random.pick([0, 0, 0, 1, 2]), (index) => ({
    name: `endpoint-${index}`,
    customer: random.pick(['a', 'b']),
    takesMs: random.pick([20, 300, 1_500]),
    varies: true,
    ...random.pick(endpointFeatures),
  }));
  return {
    workers,
    webServers: random.pick([0, 0, 1]),
    slots,
    warmUpMs: random.pick([0, 5_000]),
    durationMs,
    latencyMs: random.pick([0.1, 0.1, 1]),
    lostNotifications: random.pick([0, 0, 0, 0.3]),
    lanes: [...handlers, ...endpoints].map((lane) => withTraffic(random, lane, workers, slots)),
    steps: times(random.pick([0, 0, 1, 2]), () => ({
      atMs: 1_000 + random.below(durationMs - 2_000),
      worker: random.below(workers),
      ...randomAction(random, random.pick(handlers).name),
    })),
  };
}

/** Light traffic beside jobs that outlast the run, with single slow runs and jobs that kill their process. */
function planWithLongJobs(random: Random): Plan {
  const workers = random.pick([1, 1, 2]);
  const kills = random.pick([0, 0, 3]);
  const handlers = times(random.pick([1, 2]), (index) => ({
    ...randomHandler(random, index, workers),
    jobsPerSecond: 0.15,
    bursts: [
      { atMs: 4_000, count: random.pick([0, 1, 2]), takesMs: 1_100 },
      { atMs: 1_000, count: index === 0 && kills > 0 ? 1 : 0, kills },
    ].filter(({ count }) => count > 0),
  }));
  const { priority, tenant, transactional, concurrency, globalConcurrency, switchedOff } = features;
  const feature: Feature = random.pick([
    priority,
    tenant,
    transactional,
    transactional,
    concurrency,
    globalConcurrency,
    switchedOff,
  ]);
  const long = {
    name: 'long',
    takesMs: 20 * 60_000,
    sendTimeoutMs: 60 * 60_000,
    bursts: [{ atMs: 2_500, count: random.pick([1, 30]) }],
    ...feature(random, workers),
  };
  return {
    workers,
    webServers: 1,
    durationMs: kills > 0 ? 75_000 : 35_000,
    leavesBacklog: true,
    lanes: [...handlers, long],
  };
}

function randomHandler(random: Random, index: number, workers: number): LanePlan {
  const all: readonly Feature[] = Object.values(features);
  const options = times(random.pick([2, 2, 3]), () => random.pick(all)(random, workers));
  const takesMs = random.pick([5, 300, 700, 1_500, 3_000]);
  return Object.assign({ name: `handler-${index}`, takesMs, varies: true }, ...options);
}

/** Gives a lane traffic around what it can handle, so that some lanes have a backlog and others are idle. */
function withTraffic(random: Random, lane: LanePlan, workers: number, slots: number): LanePlan {
  const perWorker = lane.concurrency ?? (lane.transactional ? 3 : slots / 3);
  const keys = typeof lane.keys === 'number' ? lane.keys : Infinity;
  const atOnce = Math.min(lane.globalConcurrency ?? Infinity, perWorker * (workers - (lane.offIn?.length ?? 0)), keys);
  const capacityPerSecond = Math.min(lane.perSecond ?? Infinity, (atOnce * 1_000) / (lane.takesMs + 5));
  const backlog = Math.ceil(Math.min(25, capacityPerSecond * random.pick([0, 6])));
  return {
    ...lane,
    jobsPerSecond: Number(Math.min(2, capacityPerSecond * random.pick([0.3, 0.7, 1.2, 1.2])).toFixed(2)),
    batchSize: random.pick([1, 1, 1, 5]),
    bursts: backlog > 0 ? [{ atMs: 0, count: backlog }] : [],
    recordsInTransaction: random.chance(0.3),
  };
}

type Action<Each = Step> = Each extends Step ? Omit<Each, 'atMs' | 'worker'> : never;

function randomAction(random: Random, lane: string): Action {
  return random.pick<Action>([
    { action: 'crash' },
    { action: 'restart' },
    { action: 'pause', lane, forMs: 3_000 },
    { action: 'setConcurrency', lane, to: random.pick([1, 3, 4]) },
    { action: 'drain', forMs: 5_000 },
  ]);
}

const times = <T>(count: number, create: (index: number) => T): T[] =>
  Array.from({ length: count }, (_, index) => create(index));
