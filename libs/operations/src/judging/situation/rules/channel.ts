import { isRelayError } from '../../../../../monitoring/src';
import { dayMs } from '../../../../../utils/src';
import { outageEnd, outageStart } from '../../../core/outage-failures';
import type { ChannelFacts, Facts, RecoveredFacts } from '../facts/facts';
import { sumBy } from '../lists';
import type { ReceiverKey } from '../../../core/receiver';
import { minBacklog } from '../thresholds';
import { decryptionErrors, failingFindings, refusingFindings } from './failing-receivers';
import { ageMs, type Finding, isSameReceiver } from './finding';
import { isDeliberatePause } from './pauses';
import type { PlannedWait } from './planned-waits';
import { stuckFindings, withoutOutages } from './stuck';
import { throughputFindings } from './throughput';
import { leftoverRetryFindings } from './delayed-receivers';

/**
 * Applies the rules about the receivers of one channel. Each receiver gets one explanation for what waits: a pause,
 * stuck deliveries, an outage, a planned wait, the end of an outage, or slowness.
 *
 * @param plannedWaits the planned waits of all channels
 */
export function channelFindings(
  channel: ChannelFacts,
  facts: Facts,
  plannedWaits: readonly PlannedWait[],
  isAllPaused: boolean,
): Finding[] {
  const { now } = facts;
  const inChannel = <T extends { readonly channel: string }>(list: readonly T[]): T[] =>
    list.filter((entry) => entry.channel === channel.channel);
  const pausesAndHolds = inChannel(facts.pauses);
  const pauses = pausesAndHolds.filter(isDeliberatePause);
  const isChannelPaused = isAllPaused || pauses.some(({ lane }) => lane === null);
  const unpaused = <T extends ReceiverKey>(list: readonly T[]): T[] =>
    isChannelPaused ? [] : excluding(inChannel(list), pauses);

  const down = inChannel(facts.failing);
  // Failures to decrypt have a separate finding, which `failingFindings` makes.
  const allStuck = unpaused(facts.stuck).filter(({ error }) => !decryptionErrors.includes(error) || down.length === 0);
  const stuck = withoutOutages(allStuck, down, now);
  const outages = failingFindings(channel, excluding(unpaused(down), stuck), allStuck, now);
  const refusing = excluding(unpaused(facts.refusing), stuck);

  const stuckWithBlocked = stuck.filter(({ blocked }) => blocked > 0);
  const planned = excluding(unpaused(plannedWaits), down, stuckWithBlocked);

  const stuckWithoutLeftovers = stuck.filter(({ hasLeftovers }) => !hasLeftovers);
  const leftovers = excluding(unpaused(facts.leftoverRetries), planned, stuckWithoutLeftovers);

  const stuckWithFailed = stuck.filter(({ failed }) => failed > 0);
  const recovered = excluding(inChannel(facts.recovered), stuckWithFailed);

  const lagging = excluding(unpaused(facts.lagging), pausesAndHolds, leftovers, planned);
  const throughput = isChannelPaused ? [] : throughputFindings(channel, lagging, facts);
  const unplannedDue = channel.due - sumBy(planned, ({ waiting }) => waiting);
  const isBacklogPlanned = planned.length > 0 && unplannedDue < minBacklog;

  const downAndPaused = down.filter((receiver) => isChannelPaused || includesReceiver(pauses, receiver));
  const recentlyRecovered = recovered.filter(({ since }) => ageMs(since, now) < dayMs);
  const explainedFailures =
    outages.failed +
    sumBy(downAndPaused, ({ failedLately }) => failedLately) +
    sumBy([...stuck, ...recentlyRecovered], ({ failed }) => failed);
  const hasCustomerFailures = channel.failed > sumBy(inChannel(facts.lost), ({ failed }) => failed);

  return [
    ...throughput.filter((finding) => !(isBacklogPlanned && isChannelBacklog(finding))),
    ...outages.findings,
    ...refusingFindings(channel, refusing, now),
    ...stuckFindings(stuck, now),
    ...planned.map(({ finding }) => finding),
    ...leftoverRetryFindings(leftovers, now),
    ...recovered.map(recoveredFinding),
    ...(hasCustomerFailures ? unexplainedFailureFindings(channel, explainedFailures, now) : []),
  ];
}

const includesReceiver = (list: readonly ReceiverKey[], receiver: ReceiverKey): boolean =>
  list.some((other) => isSameReceiver(other, receiver));

/** Returns the receivers of `list` that are in none of the `explained` lists. */
const excluding = <T extends ReceiverKey>(list: readonly T[], ...explained: (readonly ReceiverKey[])[]): T[] =>
  list.filter((receiver) => !explained.some((others) => includesReceiver(others, receiver)));

/** Whether a finding says that a whole channel is behind, and not one of its receivers. */
const isChannelBacklog = ({ kind, receiver }: Finding): boolean => kind === 'behind' && !receiver;

/** Reports the messages that failed during an outage that has ended. */
function recoveredFinding(facts: RecoveredFacts): Finding {
  const { channel, lane, receivers, since, until, error, errorsDiffer, failed } = facts;
  return {
    kind: 'recovered',
    severity: 'warning',
    channel,
    receiver: receivers === 1 || isRelayError(channel, error) ? { channel, lane, name: lane ?? channel } : null,
    since,
    until,
    error,
    sameError: !errorsDiffer,
    failed,
    receivers: { count: receivers, of: receivers },
    messages: {
      channel,
      status: 'failed',
      from: outageStart(since),
      until: outageEnd(until),
      ...(lane === null ? {} : { lane }),
    },
    actions: ['retry_all', 'see'],
  };
}

/** Adds a note about the last day's failures at customers' receivers, unless other findings explain all of them. */
function unexplainedFailureFindings({ channel, failedLately }: ChannelFacts, explained: number, now: Date): Finding[] {
  if (failedLately <= explained) return [];
  const since = new Date(now.getTime() - dayMs);
  const messages = { channel, status: 'failed', from: since } as const;
  return [
    { kind: 'failed', severity: 'note', channel, since, failed: failedLately, messages, actions: ['see', 'retry_all'] },
  ];
}
