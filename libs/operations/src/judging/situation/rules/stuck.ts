import { causeOf } from '../../../../../monitoring/src';
import { hasHandlers } from '../../../../../queue/src';
import { dayMs } from '../../../../../utils/src';
import type { DeliveryConditions } from '../../../core/conditions';
import type { FailingFacts, StuckFacts } from '../facts/facts';
import { earliest, isNonEmpty, type NonEmpty, sumBy } from '../lists';
import { largeBacklog, manyReceivers } from '../thresholds';
import { ageMs, type Finding, isApplicationWork, isSameReceiver, receiverConditions, receiverFields } from './finding';

/** The minimum number of deliveries that a receiver must have rejected for that to count as a pattern. */
const minRejections = 3;

/**
 * Selects the receivers that are better described by their stuck deliveries than by an outage.
 *
 * @param failing the receivers of the same channel that are down
 */
export function withoutOutages(
  stuck: readonly StuckFacts[],
  failing: readonly FailingFacts[],
  now: Date,
): StuckFacts[] {
  return stuck.filter((receiver) => {
    const { waiting, blocking, failed, acceptsOthers } = receiver;
    if (waiting + blocking === 0) return acceptsOthers && failed >= minRejections;
    const outage = failing.find((down) => isSameReceiver(down, receiver));
    // An outage has no line if its only deliveries are scheduled.
    if (acceptsOthers || !outage || (waiting > 0 && outage.waiting === 0)) return true;
    // Nothing is tried behind failed deliveries, so only an operator can help. A customer's dead endpoint needs no
    // help.
    return waiting === 0 && (isApplicationWork(receiver) || ageMs(outage.since, now) < dayMs);
  });
}

/**
 * Reports the stuck deliveries of one channel. As with outages, customers' receivers share a note if they are many, or
 * if their deliveries have been retried for over a day and block nothing.
 */
export function stuckFindings(stuck: readonly StuckFacts[], now: Date): Finding[] {
  const needsAttention = ({ waiting, since, blocked }: StuckFacts): boolean =>
    waiting === 0 || ageMs(since, now) < dayMs || blocked > 0;
  const areFew = stuck.filter(needsAttention).length < manyReceivers;
  const isNotable = (receiver: StuckFacts): boolean => {
    const isLarge = receiver.waiting + receiver.failed + receiver.blocked >= largeBacklog;
    return isApplicationWork(receiver) || (needsAttention(receiver) && (areFew || isLarge));
  };
  const ordinary = stuck.filter((receiver) => !isNotable(receiver));
  return [
    ...stuck.filter(isNotable).map((receiver) => stuckFinding(receiver, now)),
    ...(isNonEmpty(ordinary) ? [sharedStuckNote(ordinary)] : []),
  ];
}

/** Returns the numbers of a receiver's stuck deliveries and of those that wait behind them, as fields of a finding. */
export const stuckCounts = ({ waiting, blocking, blocked }: StuckFacts): Pick<Finding, 'stuck' | 'blocked'> => ({
  stuck: waiting + blocking,
  blocked,
});

/** The maximum number of ids that a finding lists in its conditions, so that they fit into a link. */
const maxIdsInLink = 40;

/**
 * Returns the conditions that select a receiver's stuck deliveries. No condition means "stuck", so those of a handler
 * are listed by id if they are few. Otherwise their error selects them, along with some that aren't stuck yet.
 */
function stuckConditions(facts: StuckFacts): DeliveryConditions {
  const { channel, error, errorsDiffer, inherits, sample, waiting, failed, blocked } = facts;
  const areListed =
    hasHandlers(channel) && blocked === 0 && sample.length === waiting + failed && sample.length <= maxIdsInLink;
  return {
    ...receiverConditions(facts),
    ...(error !== null && !errorsDiffer && !(inherits && areListed) && { error }),
    ...(areListed && { ids: sample }),
  };
}

/** Returns the warning about the stuck deliveries of one receiver. */
function stuckFinding(facts: StuckFacts, now: Date): Finding {
  const { error, errorsDiffer, title, waiting, failed, blocking, blocked, acceptsOthers, since, next } = facts;
  const cause = error === null ? null : causeOf(error);
  const conditions = stuckConditions(facts);
  const common = {
    severity: 'warning',
    ...receiverFields(facts),
    ...stuckCounts(facts),
    since,
    error,
    cause,
    failed,
  } as const;
  if (waiting === 0 && blocking > 0) {
    const messages = { ...conditions, status: 'failed' } as const;
    return {
      ...common,
      kind: 'failed',
      sameError: !errorsDiffer,
      waiting: blocked,
      messages,
      actions: ['see', 'retry_all'],
    };
  }
  const isRejection = cause === 'answer' && acceptsOthers && !errorsDiffer && waiting + failed >= minRejections;
  return {
    ...common,
    ...(isRejection ? { kind: 'receiver_rejects', title, until: facts.lastSuccessAt } : { kind: 'stuck' }),
    sameError: !errorsDiffer,
    waiting,
    nextAttemptAt: next,
    messages:
      waiting > 0
        ? { ...conditions, status: 'pending' }
        : { ...conditions, status: 'failed', from: new Date(now.getTime() - dayMs) },
    actions: ['see', waiting > 0 ? 'send_all' : 'retry_all'],
  };
}

/** Returns the one note for all receivers of a channel whose stuck deliveries don't deserve a finding each. */
function sharedStuckNote(stuck: NonEmpty<StuckFacts>): Finding {
  const [{ channel, error }] = stuck;
  const waiting = sumBy(stuck, (receiver) => receiver.waiting);
  return {
    kind: 'stuck',
    severity: 'note',
    channel,
    since: earliest(stuck.map(({ since }) => since)),
    error,
    sameError: stuck.every((receiver) => !receiver.errorsDiffer && receiver.error === error),
    waiting,
    failed: sumBy(stuck, (receiver) => receiver.failed),
    stuck: waiting + sumBy(stuck, (receiver) => receiver.blocking),
    blocked: sumBy(stuck, (receiver) => receiver.blocked),
    receivers: { count: stuck.length, of: stuck.length },
    messages: { channel, status: waiting > 0 ? 'pending' : 'failed' },
    actions: ['see'],
  };
}
