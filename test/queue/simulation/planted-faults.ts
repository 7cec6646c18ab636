import type { RuleName } from './judge/rules';
import type { LanePlan, Plan } from './plan';
import type { Payload } from './stage/application';
import type { PlaySettings } from './stage/play';

/** Makes the applications or their tables differ from the plan, which is what the judge believes. */
type PlantedFault = Omit<PlaySettings, 'database'> & { readonly plan: Plan };

function backlog(count: number, lane: Partial<LanePlan> = {}, plan: Partial<Plan> = {}): Plan {
  const lanes = [{ name: 'jobs', takesMs: 100, bursts: [{ atMs: 0, count }], ...lane }];
  return { workers: 1, durationMs: 1_000, lanes, ...plan };
}

const changeRows = (atMs: number, change: string) => [{ atMs, text: `UPDATE deliveries.deliveries SET ${change}` }];
const twoBursts = (first: number, second: number) => ({
  bursts: [
    { atMs: 0, count: first },
    { atMs: 100, count: second },
  ],
});
const postponeAll = changeRows(50, `due_at = due_at + interval '1 hour' WHERE attempts = 0`);

/** For each rule, a fault that it must catch. */
export const plantedFaults: Record<RuleName, PlantedFault> = {
  nothingLost: {
    plan: backlog(3, { concurrency: 1 }),
    sql: [{ atMs: 50, text: 'DELETE FROM deliveries.deliveries WHERE attempts = 0' }],
  },
  noRepeats: {
    plan: backlog(1, {}, { durationMs: 2_000 }),
    sql: changeRows(500, `status = 'pending', settled_at = NULL`),
  },
  batchContents: { plan: backlog(6, { jobsPerCall: 2 }), handlerOptions: { batchSize: 3 } },
  keyOrder: { plan: backlog(3, { keys: 1 }), handlerOptions: { orderingKey: undefined } },
  onePendingPerKey: { plan: backlog(2, { dedupeKeys: 1 }), handlerOptions: { dedupeKey: ({ id }: Payload) => id } },
  freesEndedKeys: {
    plan: backlog(0, { dedupeKeys: 1, bursts: [0, 1_500].map((atMs) => ({ atMs, count: 1 })) }, { durationMs: 2_000 }),
    handlerOptions: { dedupeUntil: 'deleted' },
  },
  concurrencyLimits: { plan: backlog(5, { concurrency: 2 }), handlerOptions: { concurrency: 3 } },
  rateLimit: { plan: backlog(6, { perSecond: 3 }), handlerOptions: { perSecond: 6 } },
  tenantRateLimit: {
    plan: backlog(6, { tenants: 1, perSecondPerTenant: 3 }),
    handlerOptions: { perSecondPerTenant: 6 },
  },
  boundedEarlyAttempts: {
    plan: backlog(1, { downUntilMs: 7_000 }, { durationMs: 7_000 }),
    sql: Array.from({ length: 28 }, (_, n) => changeRows(n * 250, 'due_at = now() WHERE claim_token IS NULL')).flat(),
  },
  pauses: {
    plan: backlog(20, { concurrency: 1 }, { steps: [{ atMs: 0, action: 'pause', lane: 'jobs', forMs: 3_000 }] }),
    sql: [{ atMs: 500, text: 'DELETE FROM deliveries.delivery_pauses' }],
  },
  promptCancels: {
    plan: backlog(
      1,
      { takesMs: 3_000, offIn: [1] },
      { workers: 2, durationMs: 2_000, steps: [{ atMs: 1_200, action: 'cancel', lane: 'jobs', worker: 1 }] },
    ),
    moduleOptions: { listen: false },
  },
  completeDrains: {
    plan: backlog(
      3,
      {},
      { workers: 0, webServers: 1, leavesBacklog: true, steps: [{ atMs: 100, action: 'drain', forMs: 1_000 }] },
    ),
    sql: postponeAll,
  },
  boundedOvertaking: {
    plan: backlog(0, twoBursts(6, 8), { slots: 2 }),
    handlerOptions: { priority: ({ id }: Payload) => (id < 6 ? 10 : 1) },
  },
  boundedTurns: {
    plan: backlog(30, { tenants: 2, concurrency: 1, takesMs: 350 }),
    handlerOptions: { tenant: undefined, priority: ({ tenant }: Payload) => (tenant?.endsWith('0') ? 1 : 10) },
  },
  urgentFirst: {
    plan: backlog(30, { priorities: [1, 10], concurrency: 1, takesMs: 350 }),
    handlerOptions: { priority: undefined },
  },
  slowShare: { plan: backlog(30, { takesMs: 1_500 }), moduleOptions: { handlers: { concurrency: 80 } } },
  noIdleRoom: { plan: backlog(3, { takesMs: 2_000 }), handlerOptions: { concurrency: 1 } },
  noStarvation: { plan: backlog(2, { concurrency: 1 }, { durationMs: 22_000, leavesBacklog: true }), sql: postponeAll },
  promptWakeUps: { plan: backlog(1), handlerOptions: { delay: 800 } },
  noWastedStatements: { plan: backlog(1, {}, { durationMs: 2_000 }), moduleOptions: { pollInterval: 10 } },
};
