import type { ErrorCause } from '../../../../monitoring/src';
import type { ChannelFacts, FailingFacts, StuckFacts } from '../facts/facts';
import {
  receiverFields,
  receiverConditions,
  dayMs,
  earliest,
  type Finding,
  hourMs,
  isApplicationWork,
  isSameReceiver,
  justBefore,
  largeBacklog,
  many,
  sumBy,
} from './finding';
import { stuckCounts } from './stuck';
import type { Situation } from '../situation';

/** Attempts that ended this much before the first failures, in ms, belong to the same wave of messages. */
const sameWaveMs = 5_000;
/** The process couldn't decrypt the message, so the receiver was never asked. */
export const decryptionErrors: readonly (string | null)[] = [
  'storage_key_missing',
  'seal_broken',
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
  const isFresh = ({ since }: FailingFacts): boolean => now.getTime() - since.getTime() < dayMs;
  const disabled = failing.filter(({ cause, failedLately }) => cause === 'disabled' && failedLately > 0);
  const undecryptable = failing.filter(({ error, waiting }) => waiting > 0 && decryptionErrors.includes(error));
  const enabled = failing.filter((receiver) => receiver.cause !== 'disabled' && !undecryptable.includes(receiver));
  const common =
    findCommonCause(channel, enabled.filter(isFresh)) ??
    findCommonCause(
      channel,
      enabled.filter(({ hasWorked }) => hasWorked),
    );
  const together = new Set(common?.group);
  const rest = enabled.filter((receiver) => !together.has(receiver) && receiver.waiting + (isFresh(receiver) ? receiver.failed : 0) > 0);
  const single = new Set([...rest.filter(isApplicationWork), ...notableReceivers(rest.filter(isFresh), rest)]);
  const blockedAt = (down: FailingFacts): Partial<Finding> => {
    const found = stuck.find((receiver) => receiver.blocked > 0 && isSameReceiver(receiver, down));
    return found ? stuckCounts(found) : {};
  };
  const usual = rest.filter((receiver) => !single.has(receiver));
  return {
    findings: [
      ...(undecryptable.length > 0 ? [undecryptableFinding(channel.channel, undecryptable)] : []),
      ...(common ? [commonCauseFinding(channel, common.group, common.of, now)] : []),
      ...[...single].map((receiver) => ({
        ...failingFinding(receiver, maxAgeMs(receiver, channel.limits), now),
        ...blockedAt(receiver),
      })),
      ...(usual.length > 0 ? [longFailingFinding(channel.channel, usual)] : []),
      ...(disabled.length > 0 ? [disabledFinding(channel.channel, disabled)] : []),
    ],
    failed: sumBy([...together, ...rest, ...disabled], ({ failedLately }) => failedLately),
  };
}

const median = (values: readonly number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1]!;

/**
 * The receivers that fail in the same way, if they are most of those that were tried since they began to. Idle
 * receivers prove nothing either way. Receivers that have never worked point to a common cause only if they are most of
 * all receivers.
 */
function findCommonCause(
  { successes, knownReceivers }: ChannelFacts,
  failing: readonly FailingFacts[],
): { group: FailingFacts[]; of: number } | undefined {
  const groups = new Map<string | null, FailingFacts[]>();
  for (const receiver of failing) {
    const way = receiver.cause === 'answer' || receiver.cause === 'other' ? receiver.error : receiver.cause;
    if (!groups.get(way)?.push(receiver)) groups.set(way, [receiver]);
  }
  const [group = []] = [...groups.values()].toSorted((a, b) => b.length - a.length);
  if (group.length < many) return undefined;
  if (group.filter(({ hasWorked }) => hasWorked).length < many && group.length <= knownReceivers / 2) return undefined;
  const began = median(group.map(({ since }) => since.getTime())) - sameWaveMs;
  const members = new Set(group);
  const others = failing.filter((receiver) => !members.has(receiver) && receiver.since.getTime() >= began).length;
  const of = group.length + others + successes.filter((at) => at >= began).length;
  return group.length > of / 2 ? { group, of } : undefined;
}

function notableReceivers(fresh: readonly FailingFacts[], all: readonly FailingFacts[]): readonly FailingFacts[] {
  if (all.length < many) return fresh;
  const large = Math.max(largeBacklog, 5 * median(all.map(({ waiting, failed }) => waiting + failed)));
  const areFew = fresh.filter(({ hasWorked }) => hasWorked).length < many;
  return fresh.filter(({ hasWorked, waiting, failed }) => (hasWorked && areFew) || waiting + failed >= large);
}

function commonCauseFinding({ channel, limits }: ChannelFacts, group: readonly FailingFacts[], of: number, now: Date): Finding {
  const firstExpiryAt = earliest(group.map((receiver) => imminentExpiry(receiver, maxAgeMs(receiver, limits), now)));
  const [waiting, failed] = [sumBy(group, (receiver) => receiver.waiting), sumBy(group, (receiver) => receiver.failed)];
  const cause: ErrorCause = group[0]!.cause;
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
    receivers: { count: group.length, of },
    messages: { channel, status: waiting > 0 ? 'pending' : 'failed' },
    actions: waiting > 0 ? ['send_one', 'see', 'see_receivers'] : ['see', 'see_receivers'],
  };
}

/** A note from the first attempt on, since on a quiet site the third may be far away. */
export const refusingFindings = ({ limits }: ChannelFacts, refusing: readonly FailingFacts[], now: Date): Finding[] =>
  refusing.slice(0, many).map((receiver) => ({ ...failingFinding(receiver, maxAgeMs(receiver, limits), now), severity: 'note' }));

function failingFinding(receiver: FailingFacts, maxAge: number | undefined, now: Date): Finding {
  const { since, error, cause, errorsDiffer, waiting, failed, refuses, next, failures } = receiver;
  const common = { ...receiverFields(receiver), since, error, cause, sameError: !errorsDiffer, waiting, failed, failures };
  if (waiting === 0) {
    return {
      ...common,
      kind: refuses ? 'receiver_refuses' : 'receiver_fails',
      severity: 'warning',
      messages: { ...receiverConditions(receiver), status: 'failed', from: justBefore(since) },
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

/** A handler can have its own. */
const maxAgeMs = ({ lane }: FailingFacts, limits: ChannelFacts['limits']): number | undefined =>
  (limits?.lanes?.get(lane) ?? limits)?.maxAge;

/** When the first message expires, if that happens within an hour. */
function imminentExpiry({ oldest, deadline }: FailingFacts, maxAge: number | undefined, now: Date): Date | null {
  const tooOld = oldest && maxAge !== undefined ? new Date(oldest.getTime() + maxAge) : null;
  const first = earliest([tooOld, deadline]);
  return first && first.getTime() - now.getTime() < hourMs ? first : null;
}

function errorFields(failing: readonly FailingFacts[]): Pick<Situation, 'error' | 'sameError'> {
  const { error } = failing[0]!;
  return { error, sameError: failing.every((receiver) => !receiver.errorsDiffer && receiver.error === error) };
}

const longFailingFinding = (channel: string, failing: readonly FailingFacts[]): Finding => ({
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

const undecryptableFinding = (channel: string, undecryptable: readonly FailingFacts[]): Finding => ({
  kind: 'obstacle',
  severity: 'critical',
  channel,
  since: earliest(undecryptable.map(({ since }) => since)),
  ...errorFields(undecryptable),
  problem: `Deliveries of ${channel} wait, because the application can't decrypt them.`,
  advice: 'Their receivers are not at fault. Give every process the storage keys that encrypted them.',
  waiting: sumBy(undecryptable, ({ waiting }) => waiting),
  messages: { channel, status: 'pending' },
  actions: ['see'],
});

const disabledFinding = (channel: string, disabled: readonly FailingFacts[]): Finding => ({
  kind: 'disabled',
  severity: 'note',
  channel,
  cause: 'disabled',
  failed: sumBy(disabled, ({ failedLately }) => failedLately),
  receivers: { count: disabled.length, of: disabled.length },
  actions: ['see_receivers'],
});
