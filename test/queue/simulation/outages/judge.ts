// The judge of outage plans. It reads only the receiver's calls.
import type { Release } from '../../../support/releases/checkout';
import { useSimulator } from '../simulator';
import { backoffMs, type OutagePlan, type OutageReport, toMs } from './plan';

/** How long the workers may need to store a failure. The backoff begins then. */
const settleSlackMs = 100;

/**
 * Counts for each message, in the order of their ids, the attempts that have come before the end of their backoff. A
 * retry that has failed early returns to its old time, unless that is less than the shortest backoff away.
 */
export function earlyAttempts({ calls }: OutageReport, { refusalMs = 5, options }: OutagePlan): number[] {
  const maxAgeMs = options?.maxAge ? toMs(options.maxAge) : Infinity;
  const minBackoffMs = backoffMs(1, 0, options);
  const messages = new Map<number, { sinceMs: number; failures: number; dueAtMs: number; early: number }>();
  for (const { id, atMs, jitter } of calls) {
    const message = messages.get(id) ?? { sinceMs: atMs, failures: 0, dueAtMs: 0, early: 0 };
    messages.set(id, message);
    // A backoff that would pass `maxAge` is shortened during a catch-up, instead of ending the delivery.
    if (atMs < message.dueAtMs && message.dueAtMs < message.sinceMs + maxAgeMs - settleSlackMs) message.early += 1;
    if (jitter === undefined) {
      // Only a crash repeats an accepted message.
      message.dueAtMs = 0;
      continue;
    }
    message.failures += 1;
    const restMs = message.dueAtMs - atMs - refusalMs;
    const drawnAtMs = atMs + backoffMs(message.failures, jitter, options);
    if (restMs < minBackoffMs + settleSlackMs) {
      message.dueAtMs = restMs > minBackoffMs - settleSlackMs ? Math.min(message.dueAtMs, drawnAtMs) : drawnAtMs;
    }
  }
  return [...messages].toSorted(([a], [b]) => a - b).map(([, { early }]) => early);
}

/** Returns a function that plays a plan. On today's code, it checks that no message has over four early attempts. */
export function useOutages(release?: Release): (plan: OutagePlan, seed?: number) => Promise<OutageReport> {
  const simulator = useSimulator(release);
  return async (plan, seed = 1) => {
    const report = await simulator.playOutage(plan, seed);
    if (!release) expect(earlyAttempts(report, plan).filter((count) => count > 4)).toEqual([]);
    return report;
  };
}
