import { causeOf } from '../../../../monitoring/src';
import { hasHandlers } from '../../../../queue/src';
import type { DeliveryConditions } from '../../find/conditions';
import type { FailingFacts, StuckFacts } from '../facts/facts';
import { receiverFields, receiverConditions, dayMs, earliest, type Finding, isApplicationWork, isSameReceiver, largeBacklog, many, sumBy } from './finding';

/** Fewer rejected deliveries are no pattern. */
const minRejections = 3;

/**
 * The receivers that are better described by their stuck deliveries than by an outage.
 *
 * @param failing of the same channel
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
    // Behind failed deliveries, nothing is tried, so only an operator can help. A customer's dead endpoint needs no
    // help.
    return waiting === 0 && (isApplicationWork(receiver) || now.getTime() - outage.since.getTime() < dayMs);
  });
}

/**
 * As with outages, customers' receivers share a note if they are many or if it is old news.
 *
 * @param stuck of one channel
 */
export function stuckFindings(stuck: readonly StuckFacts[], now: Date): Finding[] {
  const isNews = (receiver: StuckFacts): boolean =>
    receiver.waiting === 0 || now.getTime() - receiver.since.getTime() < dayMs || receiver.blocked > 0;
  const areFew = stuck.filter(isNews).length < many;
  const standsOut = (receiver: StuckFacts): boolean =>
    isApplicationWork(receiver) || (isNews(receiver) && (areFew || receiver.waiting + receiver.failed + receiver.blocked >= largeBacklog));
  const usual = stuck.filter((receiver) => !standsOut(receiver));
  return [
    ...stuck.filter(standsOut).map((receiver) => stuckFinding(receiver, now)),
    ...(usual.length > 0 ? [sharedStuckNote(usual)] : []),
  ];
}

export const stuckCounts = ({ waiting, blocking, blocked }: StuckFacts): Pick<Finding, 'stuck' | 'blocked'> => ({
  stuck: waiting + blocking,
  blocked,
});

/** As many ids as fit well into a link. */
const maxIdsInLink = 40;

/**
 * No condition means "stuck". So a handler's are listed if they are few; otherwise their error also selects some that
 * aren't stuck yet.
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

function stuckFinding(facts: StuckFacts, now: Date): Finding {
  const { error, errorsDiffer, title, waiting, failed, blocking, blocked, acceptsOthers, since, next } = facts;
  const cause = error === null ? null : causeOf(error);
  const conditions = stuckConditions(facts);
  const common = { severity: 'warning', ...receiverFields(facts), ...stuckCounts(facts), since, error, cause, failed } as const;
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
      waiting > 0 ? { ...conditions, status: 'pending' } : { ...conditions, status: 'failed', from: new Date(now.getTime() - dayMs) },
    actions: ['see', waiting > 0 ? 'send_all' : 'retry_all'],
  };
}

function sharedStuckNote(stuck: readonly StuckFacts[]): Finding {
  const { channel, error } = stuck[0]!;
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
