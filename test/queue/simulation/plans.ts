import type { LanePlan, Plan } from './plan';

const minuteMs = 60_000;
/** The options of a handler whose jobs outlast the run. */
const longJobs = { takesMs: 30 * minuteMs, sendTimeoutMs: 60 * minuteMs };
const everySecond = (count: number, fromMs: number) =>
  Array.from({ length: count }, (_, index) => ({ atMs: fromMs + index * 1_000, count: 1 }));

/** Situations that random plans rarely reach. */
export const plans = {
  /** The workers have all transactions when the drain begins. */
  drainBesideWorkers: {
    workers: 1,
    transactions: 2,
    durationMs: 1_000,
    lanes: [{ name: 'invoices', transactional: true, takesMs: 300, bursts: [{ atMs: 0, count: 30 }] }],
    steps: [{ atMs: 100, action: 'drain', forMs: 30_000 }],
  },

  overlappingDrains: {
    workers: 0,
    webServers: 1,
    transactions: 2,
    durationMs: 1_000,
    lanes: [{ name: 'invoices', transactional: true, takesMs: 300, bursts: [{ atMs: 0, count: 30 }] }],
    steps: [
      { atMs: 100, action: 'drain', forMs: 30_000 },
      { atMs: 200, action: 'drain', forMs: 30_000 },
    ],
  },

  /** Eight jobs of one account wait in `handlers.around`, with one transaction open. Then another account gets a job. */
  aroundThatWaits: {
    workers: 1,
    mutexPerAccount: true,
    warmUpMs: 2_000,
    durationMs: 2_000,
    lanes: [
      {
        name: 'bookings',
        transactional: true,
        takesMs: 3_000,
        sendTimeoutMs: minuteMs,
        bursts: [
          { atMs: 0, count: 8, account: 'busy' },
          { atMs: 1_000, count: 1, account: 'other' },
        ],
      },
    ],
  },

  /** After its wait in `handlers.around`, a job waits for the only transaction for longer than its time limit leaves. */
  transactionAfterAround: {
    workers: 1,
    transactions: 1,
    mutexPerAccount: true,
    warmUpMs: 2_000,
    durationMs: 2_000,
    lanes: [
      { name: 'locks', takesMs: 600, bursts: [{ atMs: 0, count: 1, account: 'busy' }] },
      {
        name: 'bookings',
        transactional: true,
        takesMs: 3_000,
        sendTimeoutMs: 4_000,
        bursts: [
          { atMs: 50, count: 1, account: 'busy' },
          { atMs: 100, count: 1, account: 'other' },
        ],
      },
    ],
  },

  /** 81 jobs wait for a `Retry-After`. Then the API accepts three calls, and refuses again. */
  repeatedHolds: {
    workers: 1,
    slots: 120,
    warmUpMs: 2_000,
    durationMs: 2_000,
    lanes: [
      {
        name: 'crm',
        takesMs: 0,
        quota: { windowMs: 8_000, calls: [0, 3] },
        bursts: [
          { atMs: 0, count: 1 },
          { atMs: 1_000, count: 80 },
        ],
      },
    ],
  },

  pauseAndRestart: {
    workers: 2,
    durationMs: 6_000,
    lanes: [
      { name: 'orders', keys: 5, takesMs: 200, jobsPerSecond: 4 },
      { name: 'emails', takesMs: 1_500, bursts: [{ atMs: 0, count: 40 }] },
    ],
    steps: [
      { atMs: 1_000, action: 'pause', lane: 'orders', forMs: 3_000 },
      { atMs: 2_000, action: 'restart', worker: 1 },
    ],
  },

  /** A job has killed three processes, so it must run alone. An export keeps it from that. */
  suspectBesideLongJob: {
    workers: 1,
    webServers: 1,
    durationMs: 90_000,
    leavesBacklog: true,
    lanes: [
      { name: 'poison', takesMs: 5, bursts: [{ atMs: 0, count: 1, kills: 3 }] },
      { name: 'export', ...longJobs, bursts: [{ atMs: 44_000, count: 1 }] },
      { name: 'emails', takesMs: 5, bursts: everySecond(42, 45_000) },
    ],
  },

  /** An export keeps the suspect from running. Its handler runs one job at a time, and another tenant has a backlog. */
  suspectBeforeOwnJobs: {
    workers: 1,
    webServers: 1,
    durationMs: 65_000,
    leavesBacklog: true,
    lanes: [
      {
        name: 'reports',
        concurrency: 1,
        tenants: 2,
        takesMs: 300,
        bursts: [
          { atMs: 0, count: 1, tenant: 0, kills: 3 },
          { atMs: 58_000, count: 12, tenant: 1 },
        ],
      },
      { name: 'export', ...longJobs, bursts: [{ atMs: 44_000, count: 1 }] },
    ],
  },

  /**
   * The jobs beside the suspect may take an hour, but take 2.2 s. The latest one always outlasts the first trial of a
   * second. However the trials fall, the next job waits at most 1.2 s for it, which `noIdleRoom` allows.
   */
  suspectBesideSteadyJobs: {
    workers: 1,
    webServers: 1,
    durationMs: 78_000,
    leavesBacklog: true,
    lanes: [
      { name: 'poison', takesMs: 5, bursts: [{ atMs: 0, count: 1, kills: 3 }] },
      { name: 'reports', ...longJobs, takesMs: 2_200, bursts: everySecond(32, 44_000) },
    ],
  },

  /**
   * The first crash comes after the quicker job has ended, but before its success is stored. Two more interrupt it, so
   * it must run alone. An export keeps it from that.
   */
  suspectAfterLostSuccess: {
    workers: 1,
    webServers: 1,
    durationMs: 60_000,
    leavesBacklog: true,
    lanes: [
      {
        name: 'reports',
        takesMs: 3_000,
        bursts: [
          { atMs: 0, count: 1 },
          { atMs: 0, count: 1, takesMs: 4_000 },
        ],
      },
      { name: 'export', ...longJobs, bursts: [{ atMs: 43_000, count: 1 }] },
    ],
    // The second lease ends between 30 and 39 s, so one of the last four crashes interrupts the third attempt.
    steps: [3_018, 17_000, 32_500, 35_000, 37_500, 40_000].map((atMs) => ({ atMs, action: 'crash' as const })),
  },

  /** Imports have four of five transactions, and one run of a quick handler takes over a second. */
  slowRunBesideLongTransactions: {
    workers: 1,
    durationMs: 27_000,
    leavesBacklog: true,
    lanes: [
      { name: 'imports', transactional: true, ...longJobs, bursts: [{ atMs: 0, count: 10 }] },
      {
        name: 'ledger',
        transactional: true,
        takesMs: 5,
        bursts: [{ atMs: 2_500, count: 1, takesMs: 1_100 }, ...everySecond(22, 4_000)],
      },
    ],
  },

  /** The same imports, beside a handler whose runs all take 1.2 s, and a quick one. */
  slowHandlerBesideLongTransactions: {
    workers: 1,
    durationMs: 27_000,
    leavesBacklog: true,
    lanes: [
      { name: 'imports', transactional: true, ...longJobs, bursts: [{ atMs: 0, count: 10 }] },
      { name: 'invoices', transactional: true, takesMs: 1_200, bursts: [{ atMs: 2_500, count: 15 }] },
      { name: 'ledger', transactional: true, takesMs: 5, bursts: everySecond(20, 4_000) },
    ],
  },

  /** Long jobs have all slots that slow handlers get, and another handler takes 1.2 s. */
  slowHandlerBesideLongJobs: {
    workers: 1,
    warmUpMs: 2_000,
    durationMs: 30_000,
    leavesBacklog: true,
    lanes: [
      { name: 'exports', ...longJobs, bursts: [{ atMs: 0, count: 30 }] },
      { name: 'thumbnails', takesMs: 1_200, bursts: [{ atMs: 3_000, count: 15 }] },
      { name: 'emails', takesMs: 5, bursts: everySecond(5, 20_000) },
    ],
  },

  pacedEndpoint: {
    workers: 1,
    durationMs: 10_000,
    leavesBacklog: true,
    lanes: [{ name: 'shop', customer: 'a', perSecond: 2, takesMs: 20, bursts: [{ atMs: 0, count: 150 }] }],
  },

  drainOfPacedEndpoint: {
    workers: 0,
    webServers: 1,
    durationMs: 1_000,
    lanes: [{ name: 'shop', customer: 'a', perSecond: 1, takesMs: 20, bursts: [{ atMs: 0, count: 6 }] }],
    steps: [{ atMs: 100, action: 'drain', forMs: 30_000 }],
  },

  /** Two workers compete for one handler, and each has another that only it runs. */
  contestedAndOwnHandlers: {
    workers: 2,
    webServers: 1,
    durationMs: 8_000,
    lanes: [
      { name: 'shared', takesMs: 5, jobsPerSecond: 12 },
      { name: 'video', offIn: [0], takesMs: 5, bursts: everySecond(7, 1_000) },
      { name: 'audio', offIn: [1], keys: 3, takesMs: 5, bursts: everySecond(7, 1_500) },
    ],
  },
} satisfies Record<string, Plan>;

export type PlanName = keyof typeof plans;

/** The first worker has no free slot, so the other one holds the lane for its rate. Then the first one drains. */
function drainBesideRate(lane: Partial<LanePlan>): Plan {
  return {
    workers: 2,
    ...(lane.customer ? { endpointSlots: 2 } : { slots: 2 }),
    durationMs: 500,
    lanes: [{ name: 'crm', takesMs: 3_000, perSecond: 1, bursts: [{ atMs: 0, count: 10 }], ...lane }],
    steps: [{ atMs: 200, action: 'drain', forMs: 30_000 }],
  };
}

/** Drains that begin while another process holds a lane for its `perSecond`. */
export const drainsBesideRates = {
  'a handler': drainBesideRate({ concurrency: 1 }),
  'a handler with ordering keys': drainBesideRate({ concurrency: 1, keys: 'rising' }),
  'an endpoint': drainBesideRate({ name: 'shop', customer: 'a', bursts: [{ atMs: 0, count: 14 }] }),
} satisfies Record<string, Plan>;

/** Four slow lanes with a backlog. They are endpoints of four customers if `lane` has a `customer`. */
function fourSlowLanes(lane: Partial<LanePlan>): Plan {
  const lanes = ['a', 'b', 'c', 'd'].map((name) => ({
    name,
    takesMs: 3_000,
    bursts: [{ atMs: 0, count: 30 }],
    ...lane,
    customer: lane.customer && name,
  }));
  return { workers: 1, endpointSlots: 28, warmUpMs: 2_000, durationMs: 4_000, leavesBacklog: true, lanes };
}

/** Slow lanes in which many attempts end at once, because they call nobody. */
export const plansWithoutCalls = {
  filtered: fourSlowLanes({ customer: 'own', withoutCall: 'filter' }),
  failedInFormat: fourSlowLanes({ customer: 'own', withoutCall: 'formatError' }),
  skipped: fourSlowLanes({ withoutCall: 'skip' }),
  cancelled: fourSlowLanes({ withoutCall: 'cancel' }),
  postponed: fourSlowLanes({ postpones: 0.67 }),
} satisfies Record<string, Plan>;
