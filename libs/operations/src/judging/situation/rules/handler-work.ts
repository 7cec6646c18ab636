import { hasHandlers, preparedOf } from '../../../../../queue/src';
import type { DeliveryConditions } from '../../../core/conditions';
import type { WaitingWork, Work } from '../facts/facts';
import { earliest, groupBy, type NonEmpty, sumBy } from '../lists';
import { lateAfterMs } from '../thresholds';
import { ageMs, type Finding, receiverFields } from './finding';

// Helpers for the rules about the application's work.

/** Waiting work that belongs to a handler, and not to a channel without lanes. */
export type HandlerWork = WaitingWork & { readonly handler: string };

/** Attempts shorter than this leave their seats (the permits of `globalConcurrency`) free for much of the time. */
export const briefAttemptMs = 1_000;

/**
 * Whether work has waited longer than its `lateAfter`. If the handler doesn't set that option, a running attempt gets
 * its `sendTimeout` in addition.
 */
export function isLate({ since, plan, areOldOnesRunning }: WaitingWork, now: Date): boolean {
  const extraMs = plan?.lateAfter === null && areOldOnesRunning ? (plan.sendTimeout ?? 0) : 0;
  return ageMs(since, now) >= lateAfterMs(plan) + extraMs;
}

/** Whether a handler runs as many attempts as its `globalConcurrency` allows, so that more workers wouldn't help. */
export function usesAllSeats({ plan, averageMs, running }: WaitingWork): boolean {
  if (!plan?.globalConcurrency) return false;
  const hasBriefAttempts = plan.makesProgress && (averageMs ?? Infinity) < briefAttemptMs;
  if (hasBriefAttempts) return Math.max(1, running) >= plan.globalConcurrency / 2;
  return plan.takenSeats >= plan.globalConcurrency;
}

/** Groups waiting work by handler, including the work in its incoming channel. The largest part comes first. */
export function groupByHandler(works: readonly WaitingWork[]): NonEmpty<HandlerWork>[] {
  const largestFirst = works
    .filter((work): work is HandlerWork => work.handler !== null)
    .toSorted((a, b) => b.waiting - a.waiting);
  return groupBy(largestFirst, ({ channel, handler }) => `${preparedOf(channel)} ${handler}`);
}

/** Returns the parts of `all` whose deliveries the conditions of {@link workFields} select for `work`. */
export function partsSelectedWith<Part extends Work>(work: Part, all: readonly Part[]): Part[] {
  const prepared = preparedOf(work.channel);
  return all.filter(({ channel, key }) => key === work.key && preparedOf(channel) === prepared);
}

/** Returns the fields of a finding that say whose work it is about, and that select its deliveries. */
export function workFields({ channel, key, handler }: Work, status: 'pending' | 'failed'): Partial<Finding> {
  const prepared = preparedOf(channel);
  // A lane of handlers includes its incoming deliveries.
  const messages: DeliveryConditions = { channel: prepared, status, ...(key !== '' && { lane: key }) };
  return {
    channel: prepared,
    handler,
    messages,
    ...(hasHandlers(channel) && receiverFields({ channel: prepared, lane: handler })),
  };
}

/** Returns the fields of a finding about all work that waits for one handler. */
export function handlerFields(works: NonEmpty<HandlerWork>): Partial<Finding> {
  return {
    ...workFields(works[0], 'pending'),
    since: earliest(works.map(({ since }) => since)),
    waiting: sumBy(works, ({ waiting }) => waiting),
  };
}
