// A common cause needs evidence. Receivers that fail in the same way are compared with those that succeeded since, not
// with all known ones. Otherwise idle receivers would hide a DNS outage at night.
import { dayMs, hourMs } from '../../../../../utils/src';
import { outageStart } from '../../../core/outage-failures';
import type { ChannelFacts, FailingFacts, StuckFacts } from '../facts/facts';
import { earliest, groupBy, isNonEmpty, type NonEmpty, sumBy } from '../lists';
import type { Situation } from '../situation';
import { largeBacklog, manyReceivers } from '../thresholds';
import { webhookErrors } from '../../../../../queue/src';
import { ageMs, type Finding, isApplicationWork, isSameReceiver, receiverConditions, receiverFields } from './finding';
import { asOneReceiver, groupByRelay, relayFields } from '../../../built-in-channels/judging/relay-outages';
import { stuckCounts } from './stuck';

/** Attempts that ended up to this long before the first failures belong to the same wave of messages. */
const sameWaveMs = 5_000;
/** The errors that mean that a process couldn't decrypt a message, so that it never reached the receiver. */
export const decryptionErrors: readonly (string | null)[] = [
  webhookErrors.storageKeyMissing,
  webhookErrors.sealBroken,
  'unknown_key',
  'not_authentic',
];

/**
 * Sorts the failing receivers of a channel into those with a common cause, those that deserve a line each, and the
 * rest, which every product with many receivers has.
 *
 * @returns the findings, and how many of the last day's failed messages they mention
 */
export function failingFindings(
  channel: ChannelFacts,
  failing: readonly FailingFacts[],
  stuck: readonly StuckFacts[],
  now: Date,
): { findings: Finding[]; failed: number } {
  const isRecent = ({ since }: FailingFacts): boolean => ageMs(since, now) < dayMs;
  const disabled = failing.filter(({ cause, failedLately }) => cause === 'disabled' && failedLately > 0);
  const undecryptable = failing.filter(({ error, waiting }) => waiting > 0 && decryptionErrors.includes(error));
  const relayGroups = groupByRelay(failing);
  const explained = new Set([...undecryptable, ...relayGroups.flat()]);
  const down = failing.filter((receiver) => receiver.cause !== 'disabled' && !explained.has(receiver));

  const onceWorking = down.filter(({ hasWorked }) => hasWorked);
  const commonCause = findCommonCause(channel, down.filter(isRecent)) ?? findCommonCause(channel, onceWorking);
  const withCommonCause = new Set(commonCause?.group);

  const hasAffectedMessages = (receiver: FailingFacts): boolean =>
    receiver.waiting > 0 || (isRecent(receiver) && receiver.failed > 0);
  const others = down.filter((receiver) => !withCommonCause.has(receiver) && hasAffectedMessages(receiver));
  const notable = new Set([...others.filter(isApplicationWork), ...notableReceivers(others.filter(isRecent), others)]);
  const ordinary = others.filter((receiver) => !notable.has(receiver));

  const notableFinding = (receiver: FailingFacts): Finding => {
    const blocking = stuck.find((other) => other.blocked > 0 && isSameReceiver(other, receiver));
    return {
      ...failingFinding(receiver, maxAgeMs(receiver, channel.limits), now),
      ...(blocking && stuckCounts(blocking)),
    };
  };
  const relayFinding = (group: NonEmpty<FailingFacts>): Finding => ({
    ...failingFinding(asOneReceiver(group), channel.limits?.maxAge, now),
    ...relayFields(group),
  });
  return {
    findings: [
      ...(isNonEmpty(undecryptable) ? [undecryptableFinding(channel.channel, undecryptable)] : []),
      ...(commonCause ? [commonCauseFinding(channel, commonCause, now)] : []),
      ...relayGroups.map(relayFinding),
      ...[...notable].map(notableFinding),
      ...(isNonEmpty(ordinary) ? [longFailingFinding(channel.channel, ordinary)] : []),
      ...(disabled.length > 0 ? [disabledFinding(channel.channel, disabled)] : []),
    ],
    failed: sumBy(
      [...withCommonCause, ...relayGroups.flat(), ...others, ...disabled],
      ({ failedLately }) => failedLately,
    ),
  };
}

const median = (values: readonly number[]): number => values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)]!;

/** Receivers of a channel that fail in the same way, and so probably for one reason. */
interface CommonCause {
  readonly group: NonEmpty<FailingFacts>;
  /** The number of all receivers that were tried since the group began to fail. */
  readonly tried: number;
}

/** Returns a key that is equal for receivers that fail in the same way: the cause, or the error if that says more. */
const failureKey = ({ cause, error }: FailingFacts): string | null =>
  cause === 'answer' || cause === 'other' ? error : cause;

/**
 * Finds the receivers that fail in the same way, if they are most of those that were tried since they began to. Idle
 * receivers prove nothing either way. Receivers that have never worked point to a common cause only if they are most of
 * all receivers.
 */
function findCommonCause(
  { successes, knownReceivers }: ChannelFacts,
  failing: readonly FailingFacts[],
): CommonCause | undefined {
  const [group] = groupBy(failing, failureKey).toSorted((a, b) => b.length - a.length);
  if (!group || group.length < manyReceivers) return undefined;
  const onceWorking = group.filter(({ hasWorked }) => hasWorked);
  if (onceWorking.length < manyReceivers && group.length <= knownReceivers / 2) return undefined;
  const beganAtMs = median(group.map(({ since }) => since.getTime())) - sameWaveMs;
  const members = new Set(group);
  const otherFailures = failing.filter((receiver) => !members.has(receiver) && receiver.since.getTime() >= beganAtMs);
  const laterSuccesses = successes.filter((atMs) => atMs >= beganAtMs);
  const tried = group.length + otherFailures.length + laterSuccesses.length;
  return group.length > tried / 2 ? { group, tried } : undefined;
}

/**
 * Selects the `recent` failing receivers that deserve a finding each. If many receivers fail, these are the few that
 * used to work, and those with far more affected deliveries than the median.
 */
function notableReceivers(recent: readonly FailingFacts[], all: readonly FailingFacts[]): readonly FailingFacts[] {
  if (all.length < manyReceivers) return recent;
  const minAffected = Math.max(largeBacklog, 5 * median(all.map(({ waiting, failed }) => waiting + failed)));
  const haveFewWorked = recent.filter(({ hasWorked }) => hasWorked).length < manyReceivers;
  return recent.filter(
    ({ hasWorked, waiting, failed }) => (hasWorked && haveFewWorked) || waiting + failed >= minAffected,
  );
}

/** Returns the finding that most receivers of a channel fail in the same way. */
function commonCauseFinding({ channel, limits }: ChannelFacts, { group, tried }: CommonCause, now: Date): Finding {
  const firstExpiryAt = earliest(group.map((receiver) => imminentExpiry(receiver, maxAgeMs(receiver, limits), now)));
  const waiting = sumBy(group, (receiver) => receiver.waiting);
  const failed = sumBy(group, (receiver) => receiver.failed);
  const [{ cause }] = group;
  return {
    kind: 'most_fail',
    severity: cause === 'answer' ? 'warning' : 'critical',
    channel,
    since: earliest(group.map(({ since }) => since)),
    ...errorFields(group),
    cause,
    waiting,
    failed,
    nextAttemptAt: earliest(group.map(({ next }) => next)),
    firstExpiryAt,
    isSafe: limits !== undefined && firstExpiryAt === null,
    receivers: { count: group.length, of: tried },
    messages: { channel, status: waiting > 0 ? 'pending' : 'failed' },
    actions: waiting > 0 ? ['send_one', 'see', 'see_receivers'] : ['see', 'see_receivers'],
  };
}

/**
 * Adds a note for each receiver whose error won't end by itself, such as 401. The note appears from the first attempt
 * on, because on a quiet site the third, which makes it an outage, may be far away.
 */
export const refusingFindings = ({ limits }: ChannelFacts, refusing: readonly FailingFacts[], now: Date): Finding[] =>
  refusing
    .slice(0, manyReceivers)
    .map((receiver) => ({ ...failingFinding(receiver, maxAgeMs(receiver, limits), now), severity: 'note' }));

/** Returns the warning about one receiver that accepts nothing. */
function failingFinding(receiver: FailingFacts, maxAge: number | undefined, now: Date): Finding {
  const { since, error, cause, errorsDiffer, waiting, failed, refuses, next, failures } = receiver;
  const common = {
    ...receiverFields(receiver),
    since,
    error,
    cause,
    sameError: !errorsDiffer,
    waiting,
    failed,
    failures,
  };
  if (waiting === 0) {
    return {
      ...common,
      kind: refuses ? 'receiver_refuses' : 'receiver_fails',
      severity: 'warning',
      messages: { ...receiverConditions(receiver), status: 'failed', from: outageStart(since) },
      actions: ['see', 'retry_all'],
    };
  }
  const firstExpiryAt = imminentExpiry(receiver, maxAge, now);
  return {
    ...common,
    kind: refuses && failed > 0 ? 'receiver_refuses' : 'receiver_fails',
    severity: 'warning',
    nextAttemptAt: next,
    firstExpiryAt,
    isSafe: maxAge !== undefined && firstExpiryAt === null,
    messages: { ...receiverConditions(receiver), status: 'pending' },
    actions: ['send_one', 'send_all', 'pause'],
  };
}

/** Returns the `maxAge` of a receiver's deliveries: that of its handler, or else that of its channel. */
const maxAgeMs = ({ lane }: FailingFacts, limits: ChannelFacts['limits']): number | undefined =>
  (limits?.lanes?.get(lane) ?? limits)?.maxAge;

/** Returns when the first waiting message of a receiver expires, if that happens within an hour. */
function imminentExpiry({ oldest, deadline }: FailingFacts, maxAge: number | undefined, now: Date): Date | null {
  const maxAgeEndsAt = oldest && maxAge !== undefined ? new Date(oldest.getTime() + maxAge) : null;
  const first = earliest([maxAgeEndsAt, deadline]);
  return first && first.getTime() - now.getTime() < hourMs ? first : null;
}

/** Returns the error of the first failing receiver, and whether all of them have only that error. */
function errorFields(failing: NonEmpty<FailingFacts>): Pick<Situation, 'error' | 'sameError'> {
  const [{ error }] = failing;
  return { error, sameError: failing.every((receiver) => !receiver.errorsDiffer && receiver.error === error) };
}

/** Returns the one note for all failing receivers of a channel that don't deserve a finding each. */
const longFailingFinding = (channel: string, failing: NonEmpty<FailingFacts>): Finding => ({
  kind: 'long_failing',
  severity: 'note',
  channel,
  since: earliest(failing.map(({ since }) => since)),
  ...errorFields(failing),
  waiting: sumBy(failing, ({ waiting }) => waiting),
  failed: sumBy(failing, ({ failedLately }) => failedLately),
  receivers: { count: failing.length, of: failing.length },
  actions: ['see_receivers'],
});

/** Returns the critical finding about deliveries that wait because a storage key is missing or wrong. */
const undecryptableFinding = (channel: string, undecryptable: NonEmpty<FailingFacts>): Finding => ({
  kind: 'obstacle',
  severity: 'critical',
  channel,
  since: earliest(undecryptable.map(({ since }) => since)),
  ...errorFields(undecryptable),
  reason: { type: 'undecryptable' },
  waiting: sumBy(undecryptable, ({ waiting }) => waiting),
  messages: { channel, status: 'pending' },
  actions: ['see'],
});

/** Returns the note about messages that failed because their receivers were disabled or removed. */
const disabledFinding = (channel: string, disabled: readonly FailingFacts[]): Finding => ({
  kind: 'disabled',
  severity: 'note',
  channel,
  cause: 'disabled',
  failed: sumBy(disabled, ({ failedLately }) => failedLately),
  receivers: { count: disabled.length, of: disabled.length },
  actions: ['see_receivers'],
});
