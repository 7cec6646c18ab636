import { isRelayError } from '../../../../../monitoring/src';
import { hourMs } from '../../../../../utils/src';
import type { LaggingFacts, LeftoverRetryFacts } from '../facts/facts';
import { earliest, isNonEmpty, type NonEmpty, sumBy } from '../lists';
import { manyReceivers } from '../thresholds';
import { ageMs, type Finding, receiverConditions, receiverFields } from './finding';

// Findings about receivers that accept messages, but not in time.

/** The number of leftover retries from which they stay a warning for longer than the first hour after an outage. */
const minRetriesForWarning = 10;

/** Returns the warning about a receiver that accepts messages, but too slowly. */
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

/**
 * Reports the receivers of one channel whose outage has ended while messages still wait for their retry. Many such
 * receivers share one finding, and so do the email handlers whose relay was down. It leaves out those with which the
 * workers are catching up.
 */
export function leftoverRetryFindings(receivers: readonly LeftoverRetryFacts[], now: Date): Finding[] {
  const leftovers = receivers.filter(({ isCatchingUp }) => !isCatchingUp);
  if (!isNonEmpty(leftovers)) return [];
  const isOfRelay = leftovers.every(({ channel, error }) => isRelayError(channel, error));
  const areShared = isOfRelay || leftovers.length >= manyReceivers;
  const groups = areShared ? [leftovers] : leftovers.map((receiver) => [receiver] as const);
  return groups.map((group: NonEmpty<LeftoverRetryFacts>) => {
    const [first] = group;
    const { channel, error } = first;
    const target = group.length === 1 ? first : { channel, lane: null };
    const until = new Date(Math.max(...group.map((receiver) => receiver.until.getTime())));
    const waiting = sumBy(group, (receiver) => receiver.waiting);
    const areRetries = group.every(({ behind }) => behind === 0);
    return {
      kind: 'answers_again',
      severity: waiting >= minRetriesForWarning || ageMs(until, now) < hourMs ? 'warning' : 'note',
      ...(group.length === 1 || isOfRelay ? receiverFields(target) : { channel }),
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
