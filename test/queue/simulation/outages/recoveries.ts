// Outages of ten minutes that leave about 100 retries, and that no single success ends for all of them.
import type { OutagePlan, OutageReport } from './plan';
import { minute, steadily } from './plans';

const endMs = 10 * minute;
const whole = [{ fromMs: 0, untilMs: endMs }];
const half = [{ fromMs: 0, untilMs: endMs, only: 'odd' as const }];

/** A plan, and the time within which its last retry must follow the first one's success. */
export interface Recovery {
  readonly plan: OutagePlan;
  readonly limitMs: number;
  /** From when all processes and the receiver work for every message. */
  readonly repairedAtMs: number;
}

/** New messages go on after the outage, one every six seconds. */
function recovery(limitMs: number, plan: Partial<OutagePlan>, repairedAtMs = endMs): Recovery {
  const maxMs = repairedAtMs + limitMs + minute;
  const count = plan.down === half ? 10 : 5;
  const bursts = [...steadily(count, 30_000, endMs), ...steadily(1, 6_000, maxMs - 6_000, endMs + 100)];
  const times = { skipsUntilMs: endMs - 10_000, minMs: repairedAtMs, maxMs };
  return { plan: { bursts, down: whole, pollIntervalMs: 3_000, ...times, ...plan }, limitMs, repairedAtMs };
}

/** The receiver is up for seven seconds, and down for the next 40. */
const gapsFrom = (fromMs: number, count: number): OutagePlan['down'] =>
  Array.from({ length: count }, (_, n) => ({
    fromMs: fromMs + n * 47_000 + 7_000,
    untilMs: fromMs + (n + 1) * 47_000,
  }));

export const recoveries = {
  'one tenant': recovery(30_000, { down: half, hasTenants: true }),
  'one destination': recovery(30_000, { down: half, kind: 'channel' }),
  'one mail domain': recovery(30_000, { down: half, kind: 'emails' }),
  'half of the payloads': recovery(30_000, { down: half }),
  flapping: recovery(30_000, { down: [...whole, ...gapsFrom(endMs, 2)] }, endMs + 2 * 47_000),
  'a rolling deployment': recovery(90_000, {
    down: [],
    processes: 3,
    deploysAtMs: [endMs, endMs + 30_000, endMs + minute],
  }),
  // Retries wait for a poll when a hold ends.
  'a rate limit': recovery(90_000, { perSecond: 4, retryAfterSeconds: 1, pollIntervalMs: 1_000 }),
  'a crash': recovery(90_000, { crashesAtAccepted: 20, takesMs: 5_000 }),
} satisfies Record<string, Recovery>;

/** A maintenance page asks for a short pause. */
export const maintenance = recovery(30_000, { retryAfterSeconds: 2 });

/** Further outages, of which one seed is enough. */
export const otherRecoveries = {
  'a held lane': recovery(60_000, { kind: 'lane', retryAfterSeconds: 30 }),
  'the rate limit of a relay': recovery(90_000, { perSecond: 4, kind: 'emails', pollIntervalMs: 1_000 }),
} satisfies Record<string, Recovery>;

/**
 * The time from the first success of a retry after the repair until the last of the messages that were waiting then has
 * arrived. It is infinite if one never does.
 */
export function recoveryMs({ calls }: OutageReport, { repairedAtMs }: Recovery): number {
  const waiting = new Set<number>();
  let firstAtMs: number | undefined;
  for (const { id, atMs, isAccepted } of calls) {
    if (!isAccepted && firstAtMs === undefined) waiting.add(id);
    if (!isAccepted || !waiting.delete(id) || atMs < repairedAtMs) continue;
    firstAtMs ??= atMs;
    if (waiting.size === 0) return Math.round(atMs - firstAtMs);
  }
  return Infinity;
}
