import { isRefusedAddress } from '../../../../monitoring/src';
import { emailHandlersChannel, preparedOf } from '../../../../queue/src';
import type { Facts } from '../../judging/situation/facts/facts';
import { earliest, groupBy, type NonEmpty, sumBy } from '../../judging/situation/lists';
import { largeBacklog } from '../../judging/situation/thresholds';
import type { Finding } from '../../judging/situation/rules/finding';

/**
 * Merges the warnings about refused email addresses, and moves them behind all other warnings. A mistyped address
 * concerns one person, and often fails in several handlers. A large number of refused addresses points to a bug, so
 * those warnings keep their rank.
 *
 * @param sorted all findings, the worst first
 */
export function withRefusedAddressesLast(sorted: readonly Finding[], facts: Facts): Finding[] {
  const aboutAddresses = sorted.filter((finding) => isAboutRefusedAddresses(finding, facts));
  const smallGroups = groupBy(aboutAddresses, mergeKey).filter((group) => sumBy(group, deliveryCount) < largeBacklog);
  const others = sorted.filter((finding) => !smallGroups.some((group) => group.includes(finding)));
  const urgent = others.filter(({ severity }) => severity === 'critical' || severity === 'warning');
  return [...urgent, ...smallGroups.map(mergeFindings), ...others.slice(urgent.length)];
}

const deliveryCount = ({ waiting = 0, failed = 0 }: Finding): number => waiting + failed;

/**
 * Whether a warning is only about refused email addresses. A warning with blocked deliveries never is, because those
 * need an operator regardless of the cause.
 */
function isAboutRefusedAddresses(finding: Finding, { lost }: Facts): boolean {
  const { severity, kind, channel, handler, harm, error, sameError = true, blocked } = finding;
  const isOwnWork = Boolean(handler ?? harm);
  if (severity !== 'warning' || !channel || !isOwnWork || blocked || !isRefusedAddress(channel, error)) {
    return false;
  }
  if (harm === 'lost') {
    const works = lost.filter((work) => preparedOf(work.channel) === channel && work.handler === handler);
    return sameError || works.every(({ areAddressesRefused }) => areAddressesRefused);
  }
  // Workers report an email handler as failing only if the refusals have turned out not to be about the addresses.
  if (kind === 'receiver_fails' && channel === emailHandlersChannel) return false;
  // The error of a backlog is only that of its oldest delivery.
  return sameError && kind !== 'behind';
}

/**
 * Returns a key that is equal for warnings that can be merged. The merged warning selects its deliveries by their
 * error, so only warnings with the same single error qualify.
 */
function mergeKey({ channel, kind, error, sameError = true, messages }: Finding): string {
  return JSON.stringify([channel, kind, messages?.status, sameError ? error : messages]);
}

/** Combines warnings about the same refusal of an address into one, which sums up their deliveries. */
function mergeFindings(group: NonEmpty<Finding>): Finding {
  const [first, ...rest] = group;
  if (rest.length === 0) {
    return first;
  }
  const { channel, error, messages } = first as Required<Finding>;
  const handler = rest.every((other) => other.handler === first.handler) ? first.handler : null;
  return {
    ...first,
    handler,
    receiver: handler ? first.receiver : null,
    receivers: handler ? first.receivers : { count: group.length, of: group.length },
    since: earliest(group.map(({ since }) => since ?? null)),
    nextAttemptAt: earliest(group.map(({ nextAttemptAt }) => nextAttemptAt ?? null)),
    waiting: sumBy(group, ({ waiting = 0 }) => waiting),
    failed: sumBy(group, ({ failed = 0 }) => failed),
    stuck: sumBy(group, ({ stuck = 0 }) => stuck),
    messages: { channel: channel!, status: messages!.status, error: error!, ...(handler && { handler }) },
  };
}
