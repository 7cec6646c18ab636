import type { LeftoverRetryFacts, LaggingFacts } from '../facts/facts';
import { receiverFields, receiverConditions, earliest, type Finding, hourMs, many, sumBy } from './finding';

// Findings about receivers that accept messages, but not in time.

/** Fewer messages than this are a warning only in the first hour after an outage. */
const minRetriesForWarning = 10;

export const laggingFinding = (facts: LaggingFacts): Finding => ({
  kind: 'behind',
  severity: 'warning',
  ...receiverFields(facts),
  since: facts.since,
  waiting: facts.waiting,
  averageMs: facts.averageMs,
  messages: { ...receiverConditions(facts), status: 'pending' },
  actions: ['see_receiver', 'see'],
});

/** @param back of one channel */
export function leftoverRetryFindings(back: readonly LeftoverRetryFacts[], now: Date): Finding[] {
  const groups = back.length < many ? back.map((receiver) => [receiver]) : [back];
  return groups.map((group) => {
    const { channel, error } = group[0]!;
    const target = group.length === 1 ? group[0]! : { channel, lane: null };
    const until = new Date(Math.max(...group.map((receiver) => receiver.until.getTime())));
    const waiting = sumBy(group, (receiver) => receiver.waiting);
    const areRetries = group.every(({ behind }) => behind === 0);
    return {
      kind: 'answers_again',
      severity: waiting >= minRetriesForWarning || now.getTime() - until.getTime() < hourMs ? 'warning' : 'note',
      ...(group.length === 1 ? receiverFields(target) : { channel }),
      since: earliest(group.map(({ since }) => since)),
      until,
      error,
      sameError: group.every((receiver) => receiver.error === error),
      waiting,
      nextAttemptAt: earliest(group.map(({ next }) => next)),
      receivers: { count: group.length, of: group.length },
      messages: { ...receiverConditions(target), status: 'pending', ...(areRetries && { state: ['retrying'] }) },
      actions: ['send_all', 'see'],
    };
  });
}
