// Outages of ten minutes that leave 20 retries for each of many tenants of a handler, or lanes of a channel.
import { groupOf, type OutagePlan, type OutageReport } from './plan';
import { minute, steadily } from './plans';

const endMs = 10 * minute;
const retriesPerGroup = 20;

export interface ManyReceivers {
  readonly count: number;
  readonly kind: 'jobs' | 'lane';
  readonly hasKeys: boolean;
  /** Whether new messages succeed all the time, so that no success ends an outage of the handler. */
  readonly isPartial?: boolean;
  /** Whether the messages of the first tenant or lane fail for ever. */
  readonly hasBrokenGroup?: boolean;
  /** Whether each tenant or lane gets a new message when the outage ends. */
  readonly returnsTogether?: boolean;
}

export function manyReceivers(given: ManyReceivers): OutagePlan {
  const { count, kind, hasKeys, isPartial, hasBrokenGroup, returnsTogether } = given;
  const backlog = Array.from({ length: count * retriesPerGroup }, (_, id) => id);
  const maxMs = endMs + 3 * minute;
  const news = isPartial ? steadily(1, 5_000, endMs, endMs - 15_000) : [];
  const broken = { fromMs: 0, untilMs: maxMs + minute, only: backlog.filter((id) => id % count === 0) };
  return {
    kind,
    groups: count,
    hasKeys,
    bursts: [{ atMs: 0, count: backlog.length }, ...news, ...(returnsTogether ? [{ atMs: endMs, count }] : [])],
    down: [{ fromMs: 0, untilMs: endMs, ...(isPartial && { only: backlog }) }, ...(hasBrokenGroup ? [broken] : [])],
    refusalMs: 1,
    pollIntervalMs: 1_000,
    skipsUntilMs: endMs - 10_000,
    minMs: endMs,
    maxMs,
  };
}

/**
 * Returns for each tenant or lane the time from its first success after the outage until its last retry has succeeded.
 * It is infinite if one never does.
 */
export function recoveriesMs({ calls }: OutageReport, plan: OutagePlan): number[] {
  const accepted = calls.filter(({ isAccepted, atMs }) => isAccepted && atMs >= endMs);
  return Array.from({ length: plan.groups! }, (_, group) => {
    const ofGroup = accepted.filter(({ id }) => groupOf(id, plan) === group);
    const retries = ofGroup.filter(({ id }) => id < plan.bursts[0]!.count);
    return retries.length < retriesPerGroup ? Infinity : Math.round(retries.at(-1)!.atMs - ofGroup[0]!.atMs);
  });
}

/** The statements from the end of the outage to the end of the run, for each retry. They include `BEGIN` and `COMMIT`. */
export const statementsPerRetry = ({ statementsAtMs }: OutageReport, plan: OutagePlan): number =>
  statementsAtMs.filter((atMs) => atMs >= endMs).length / plan.bursts[0]!.count;
