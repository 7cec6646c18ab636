import { causeOf } from '../../../../monitoring/src';
import { hasHandlers } from '../../../../queue/src';
import type { DeliveryConditions } from '../../find/conditions';
import type { FailingFacts, StuckFacts } from '../facts/facts';
import { about, conditionsOf, day, earliest, type Finding, isOwn, isSame, largeBacklog, many, sumOf } from './finding';

/** Fewer rejected deliveries are no pattern. */
const leastRejected = 3;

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
  return stuck.filter((each) => {
    const { waiting, blocking, failed, acceptsOthers } = each;
    if (waiting + blocking === 0) return acceptsOthers && failed >= leastRejected;
    const outage = failing.find((down) => isSame(down, each));
    // An outage has no line if its only deliveries are scheduled.
    if (acceptsOthers || !outage || (waiting > 0 && outage.waiting === 0)) return true;
    // Behind failed deliveries, nothing is tried, so only an operator can help. A customer's dead endpoint needs no
    // help.
    return waiting === 0 && (isOwn(each) || now.getTime() - outage.since.getTime() < day);
  });
}

/**
 * As with outages, customers' receivers share a note if they are many or if it is old news.
 *
 * @param stuck of one channel
 */
export function stuckFindings(stuck: readonly StuckFacts[], now: Date): Finding[] {
  const isNews = (each: StuckFacts): boolean =>
    each.waiting === 0 || now.getTime() - each.since.getTime() < day || each.blocked > 0;
  const areFew = stuck.filter(isNews).length < many;
  const standsOut = (each: StuckFacts): boolean =>
    isOwn(each) || (isNews(each) && (areFew || each.waiting + each.failed + each.blocked >= largeBacklog));
  const usual = stuck.filter((each) => !standsOut(each));
  return [
    ...stuck.filter(standsOut).map((each) => stuckFinding(each, now)),
    ...(usual.length > 0 ? [usualFinding(usual)] : []),
  ];
}

export const countsOf = ({ waiting, blocking, blocked }: StuckFacts): Pick<Finding, 'stuck' | 'blocked'> => ({
  stuck: waiting + blocking,
  blocked,
});

/** As many ids as fit well into a link. */
const mostIds = 40;

/**
 * No condition means "stuck". So a handler's are listed if they are few; otherwise their error also selects some that
 * aren't stuck yet.
 */
function selectionOf(facts: StuckFacts): DeliveryConditions {
  const { channel, error, errorsDiffer, inherits, sample, waiting, failed, blocked } = facts;
  const areListed =
    hasHandlers(channel) && blocked === 0 && sample.length === waiting + failed && sample.length <= mostIds;
  return {
    ...conditionsOf(facts),
    ...(error !== null && !errorsDiffer && !(inherits && areListed) && { error }),
    ...(areListed && { ids: sample }),
  };
}

function stuckFinding(facts: StuckFacts, now: Date): Finding {
  const { error, errorsDiffer, title, waiting, failed, blocking, blocked, acceptsOthers, since, next } = facts;
  const cause = error === null ? null : causeOf(error);
  const of = selectionOf(facts);
  const common = { severity: 'warning', ...about(facts), ...countsOf(facts), since, error, cause, failed } as const;
  if (waiting === 0 && blocking > 0) {
    const messages = { ...of, status: 'failed' } as const;
    return {
      ...common,
      kind: 'failed',
      sameError: !errorsDiffer,
      waiting: blocked,
      messages,
      actions: ['see', 'retry_all'],
    };
  }
  const isRejection = cause === 'answer' && acceptsOthers && !errorsDiffer && waiting + failed >= leastRejected;
  return {
    ...common,
    ...(isRejection ? { kind: 'receiver_rejects', title, until: facts.lastSuccessAt } : { kind: 'stuck' }),
    sameError: !errorsDiffer,
    waiting,
    nextAttemptAt: next,
    messages:
      waiting > 0 ? { ...of, status: 'pending' } : { ...of, status: 'failed', from: new Date(now.getTime() - day) },
    actions: ['see', waiting > 0 ? 'send_all' : 'retry_all'],
  };
}

function usualFinding(stuck: readonly StuckFacts[]): Finding {
  const { channel, error } = stuck[0]!;
  const waiting = sumOf(stuck, (each) => each.waiting);
  return {
    kind: 'stuck',
    severity: 'note',
    channel,
    since: earliest(stuck.map(({ since }) => since)),
    error,
    sameError: stuck.every((each) => !each.errorsDiffer && each.error === error),
    waiting,
    failed: sumOf(stuck, (each) => each.failed),
    stuck: waiting + sumOf(stuck, (each) => each.blocking),
    blocked: sumOf(stuck, (each) => each.blocked),
    receivers: { count: stuck.length, of: stuck.length },
    messages: { channel, status: waiting > 0 ? 'pending' : 'failed' },
    actions: ['see'],
  };
}
