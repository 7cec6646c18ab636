// Programs whose failures are no outage, and which a catch-up must not disturb.
import type { OutagePlan } from './plan';
import { minute, steadily } from './plans';

const forEver = { fromMs: 0, untilMs: 1_000 * minute };
const cheaply = { processes: 1, pollIntervalMs: 10_000 };

/** Three jobs always fail, and another succeeds every two minutes. */
export const badPayloads = (minutes: number): OutagePlan => ({
  bursts: [{ atMs: 0, count: 3 }, ...steadily(1, 2 * minute, minutes * minute, 2 * minute)],
  down: [{ ...forEver, only: [0, 1, 2] }],
  ...cheaply,
  maxMs: minutes * minute,
});

/** One tenant's jobs always fail until their `maxAge`, and one of the other's succeeds every two minutes. */
export const brokenTenant: OutagePlan = {
  bursts: steadily(2, 2 * minute, 24 * minute),
  down: [{ ...forEver, only: 'odd' }],
  hasTenants: true,
  options: { maxAge: '10m' },
  ...cheaply,
  maxMs: 34 * minute,
};

/** One tenant's jobs always fail, and the other's often succeed only after several failures with the same error. */
export const brokenBesideFlaky: OutagePlan = {
  bursts: steadily(10, 30_000, 5 * minute),
  down: [{ ...forEver, only: 'odd' }],
  hasTenants: true,
  failureRate: 0.6,
  ...cheaply,
  maxMs: 10 * minute,
};

/** Each job waits 2 to 20 minutes for something, and gives up at its tenth attempt. */
export const waitingJobs = (bursts: OutagePlan['bursts']): OutagePlan => ({
  bursts,
  down: [],
  waiting: { minMs: 2 * minute, maxMs: 20 * minute, lastAttempt: 10 },
  ...cheaply,
  maxMs: bursts.at(-1)!.atMs + 20 * minute,
});

/** As {@link waitingJobs}, for 20 tenants with ordering keys in two processes. */
export const waitingTenants: OutagePlan = {
  ...waitingJobs([{ atMs: 0, count: 200 }]),
  groups: 20,
  hasKeys: true,
  processes: 2,
};

/** A tenth of all calls fail. */
export const randomFailures: OutagePlan = {
  bursts: steadily(100, 5_000, 4 * minute),
  down: [],
  failureRate: 0.1,
  ...cheaply,
  maxMs: 10 * minute,
};
