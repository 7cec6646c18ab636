import type { BackFacts, LaggingFacts } from '../facts/facts';
import { about, conditionsOf, earliest, type Finding, hour, many, sumOf } from './finding';

// Findings about receivers that accept messages, but not in time.

/** Fewer messages than this are a warning only in the first hour after an outage. */
const few = 10;

export const laggingFinding = (facts: LaggingFacts): Finding => ({
  kind: 'behind',
  severity: 'warning',
  ...about(facts),
  since: facts.since,
  waiting: facts.waiting,
  averageMs: facts.averageMs,
  messages: { ...conditionsOf(facts), status: 'pending' },
  actions: ['see_receiver', 'see'],
});

/** @param back of one channel */
export function backFindings(back: readonly BackFacts[], now: Date): Finding[] {
  const groups = back.length < many ? back.map((each) => [each]) : [back];
  return groups.map((group) => {
    const { channel, error } = group[0]!;
    const place = group.length === 1 ? group[0]! : { channel, lane: null };
    const until = new Date(Math.max(...group.map((each) => each.until.getTime())));
    const waiting = sumOf(group, (each) => each.waiting);
    const areRetries = group.every(({ behind }) => behind === 0);
    return {
      kind: 'answers_again',
      severity: waiting >= few || now.getTime() - until.getTime() < hour ? 'warning' : 'note',
      ...(group.length === 1 ? about(place) : { channel }),
      since: earliest(group.map(({ since }) => since)),
      until,
      error,
      sameError: group.every((each) => each.error === error),
      waiting,
      nextAttemptAt: earliest(group.map(({ next }) => next)),
      receivers: { count: group.length, of: group.length },
      messages: { ...conditionsOf(place), status: 'pending', ...(areRetries && { state: ['retrying'] }) },
      actions: ['send_all', 'see'],
    };
  });
}
