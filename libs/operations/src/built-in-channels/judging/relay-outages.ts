import { isRelayError } from '../../../../monitoring/src';
import { queuedEmailHandler } from '../../../../queue/src';
import type { FailingFacts } from '../../judging/situation/facts/facts';
import { earliest, groupBy, type NonEmpty, sumBy } from '../../judging/situation/lists';
import type { Finding } from '../../judging/situation/rules/finding';

// The receiver of an email is the relay, whichever handler wrote it. So its outage is one problem, not one per handler.

/**
 * Groups the email handlers that fail because of the relay. While it accepts nothing, they all form one group.
 * Otherwise, as when one of several transports is down, those with the same error do.
 */
export function groupByRelay(down: readonly FailingFacts[]): NonEmpty<FailingFacts>[] {
  const affected = down.filter(({ channel, error, waiting }) => waiting > 0 && isRelayError(channel, error));
  const groups = groupBy(affected, ({ relayDownSince, error }) => (relayDownSince ? null : error));
  return groups.filter((group) => group.length > 1 || isSurelyAtRelay(group[0]));
}

/**
 * Whether a handler that fails alone fails because the relay is down. A failed connection may be one that the handler's
 * own code opens, but the handler of `EmailQueue` has no such code.
 */
const isSurelyAtRelay = ({ relayDownSince, cause, lane }: FailingFacts): boolean =>
  relayDownSince !== null && (cause === 'answer' || lane === queuedEmailHandler);

/** Sums up a group of email handlers into the facts of one receiver, which is their channel. */
export function asOneReceiver(group: NonEmpty<FailingFacts>): FailingFacts {
  const [first] = group;
  return {
    ...first,
    lane: null,
    since: first.relayDownSince ?? earliest(group.map(({ since }) => since))!,
    errorsDiffer: group.some(({ error, errorsDiffer }) => errorsDiffer || error !== first.error),
    refuses: false,
    failures: sumBy(group, ({ failures }) => failures),
    waiting: sumBy(group, ({ waiting }) => waiting),
    oldest: earliest(group.map(({ oldest }) => oldest)),
    next: earliest(group.map(({ next }) => next)),
    deadline: earliest(group.map(({ deadline }) => deadline)),
    failed: sumBy(group, ({ failed }) => failed),
    failedLately: sumBy(group, ({ failedLately }) => failedLately),
  };
}

/**
 * Returns the fields in which the finding about a group of email handlers differs from that about any receiver.
 * `receivers` is only set if the relay has accepted other emails meanwhile.
 */
export function relayFields(group: NonEmpty<FailingFacts>): Partial<Finding> {
  const [{ channel, error, relayDownSince }] = group;
  const common = { handler: null, reason: { type: 'relay_down' } } as const;
  if (relayDownSince) return common;
  return {
    ...common,
    receivers: { count: group.length, of: group.length },
    messages: { channel, status: 'pending', error: error! },
    actions: ['send_all', 'see'],
  };
}

/** Whether a finding is about an outage of the relay that email handlers have met. */
export const isRelayOutage = ({ kind, channel, handler, error }: Finding): boolean =>
  kind === 'receiver_fails' && !handler && isRelayError(channel, error);
