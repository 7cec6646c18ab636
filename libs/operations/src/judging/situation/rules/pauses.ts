import { everyChannel, isHold, pausedAsCopy, pausedByOption } from '../../../../../queue/src';
import type { PauseView } from '../../../reading/channels/pause-list';
import type { ChannelFacts, Facts } from '../facts/facts';
import { earliest, groupBy, type NonEmpty, sumBy } from '../lists';
import { type Finding, isSameReceiver } from './finding';

/** Whether a pause is a real one, and not a hold that ends by itself, such as the `Retry-After` of a receiver. */
export const isDeliberatePause = ({ reason }: PauseView): boolean => !isHold(reason);

/** Returns the finding for the pauses that stop all channels at once. */
export function allPausedFinding(pauses: NonEmpty<PauseView>, channels: readonly ChannelFacts[]): Finding {
  const endsMs = pauses.flatMap(({ until }) => until?.getTime() ?? []);
  return {
    kind: 'all_paused',
    severity: 'critical',
    channel: everyChannel,
    since: pauses[0].since,
    until: endsMs.length === pauses.length ? new Date(Math.max(...endsMs)) : null,
    pausedBy: pauses.find(({ actor }) => actor)?.actor ?? null,
    ...globalPauseReason(pauses.map(({ reason }) => reason)),
    waiting: sumBy(channels, ({ waiting }) => waiting),
    messages: { status: 'pending' },
    actions: ['resume'],
  };
}

/** Returns why all channels are paused, or nothing if only an operator has paused them. */
function globalPauseReason(codes: readonly string[]): Partial<Finding> {
  if (codes.includes(pausedAsCopy)) return { reason: { type: 'copied_database' } };
  return codes.includes(pausedByOption) ? { reason: { type: 'paused_by_option' } } : {};
}

/**
 * Reports the channels that have paused themselves and said why. Channels with the same problem share a finding,
 * because a relay that rejects the login stops all channels of email.
 */
export function selfPauseFindings({ ownPauses, channels }: Facts): Finding[] {
  const described = ownPauses.filter(({ problem }) => problem !== null);
  return groupBy(described, ({ problem }) => problem).map((pauses) => {
    const [first] = pauses;
    const pausedChannels = channels.filter(({ channel }) => pauses.some((pause) => pause.channel === channel));
    const singleChannel = pauses.length === 1 ? { channel: first.channel } : {};
    return {
      kind: 'obstacle',
      severity: 'critical',
      ...singleChannel,
      since: earliest(pauses.map(({ since }) => since)),
      error: first.reason,
      reason: { type: 'reported', problem: first.problem!, action: first.advice },
      waiting: sumBy(pausedChannels, ({ waiting }) => waiting),
      messages: { ...singleChannel, status: 'pending' },
      actions: ['see'],
    };
  });
}

/** Reports each paused channel and receiver, except those that {@link selfPauseFindings} reports. */
export function pauseFindings({ pauses, ownPauses, channels, failing }: Facts): Finding[] {
  const isDescribed = ({ channel, reason }: PauseView): boolean =>
    ownPauses.some((pause) => pause.channel === channel && pause.reason === reason && pause.problem !== null);
  return pauses
    .filter((pause) => isDeliberatePause(pause) && !isDescribed(pause))
    .map((pause) => {
      const { channel, lane, since, until, actor, reason } = pause;
      const waiting = lane === null ? channels.find((counts) => counts.channel === channel)?.waiting : pause.waiting;
      const isFailing = failing.some((receiver) => isSameReceiver(receiver, pause));
      return {
        kind: 'paused',
        severity: lane === null && reason !== 'operator' ? 'critical' : 'note',
        channel,
        receiver: lane === null ? null : { channel, lane, name: lane },
        since,
        until,
        pausedBy: actor,
        ...(reason !== 'operator' && { reason: { type: 'paused_itself', code: reason } }),
        waiting: waiting ?? 0,
        messages: { channel, status: 'pending', ...(lane === null ? {} : { lane }) },
        actions: isFailing ? ['send_one', 'resume'] : ['resume', 'see'],
      };
    });
}
