import { isRefusedAddress } from '../../../../monitoring/src';
import { preparedOf } from '../../../../queue/src';
import type { Facts } from '../facts/facts';
import { earliest, type Finding, largeBacklog, sumBy } from './finding';

/**
 * A mistyped email address concerns one person, and often fails in several handlers. So the warnings about such
 * addresses are merged, and follow all other warnings. A large number of them points to a bug, and keeps its rank.
 *
 * @param sorted the worst first
 */
export function withRefusedAddressesLast(sorted: readonly Finding[], facts: Facts): Finding[] {
  const groups = new Map<string, Finding[]>();
  for (const finding of sorted.filter((each) => isAboutRefusedAddresses(each, facts))) {
    const key = mergeKey(finding);
    groups.set(key, [...(groups.get(key) ?? []), finding]);
  }
  const small = [...groups.values()].filter((group) => sumBy(group, deliveryCount) < largeBacklog);
  const others = sorted.filter((finding) => !small.some((group) => group.includes(finding)));
  const urgent = others.filter(({ severity }) => severity === 'critical' || severity === 'warning');
  return [...urgent, ...small.map(mergeFindings), ...others.slice(urgent.length)];
}

const deliveryCount = ({ waiting = 0, failed = 0 }: Finding): number => waiting + failed;

/** Deliveries that wait behind a failure need an operator, whatever its cause was. */
function isAboutRefusedAddresses(finding: Finding, { lost }: Facts): boolean {
  const { severity, kind, channel, handler, harm, error, sameError = true, blocked } = finding;
  const isOwnWork = Boolean(handler ?? harm);
  if (severity !== 'warning' || !channel || !isOwnWork || blocked || !isRefusedAddress(channel, error)) {
    return false;
  }
  if (harm === 'lost') {
    const own = lost.filter((work) => preparedOf(work.channel) === channel && work.handler === handler);
    return sameError || own.every(({ areAddressesRefused }) => areAddressesRefused);
  }
  // The error of a backlog is only that of its oldest delivery.
  return sameError && kind !== 'behind';
}

/** The merged warning selects its deliveries by their error, so only warnings with the same single error are merged. */
function mergeKey({ channel, kind, error, sameError = true, messages }: Finding): string {
  return JSON.stringify([channel, kind, messages?.status, sameError ? error : messages]);
}

function mergeFindings(group: readonly Finding[]): Finding {
  const [first, ...rest] = group as [Finding, ...Finding[]];
  if (rest.length === 0) {
    return first;
  }
  const { channel, error, messages } = first as Required<Finding>;
  const handler = rest.every((finding) => finding.handler === first.handler) ? first.handler : null;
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
