import type { Channel } from '../../channels/registry/channel-registry';
import { tuning } from '../../channels/registry/tuning';
import { claimLostKind } from '../../core/delivery/outcome';
import type { Claim } from '../../core/delivery/row';
import type { LaneHolds } from '../../channels/pause/lane-holds';
import { backoff, maxHoldMs, type Settlement } from '../settle/decide-settlement';
import type { SendTimes } from './attempt-observer';

/** Whether the outcomes of this channel's sends can put their lane on hold. */
export const holdsLanes = ({ instance }: Channel): boolean => instance[tuning]?.handlers?.holdsLanes ?? true;

/**
 * Puts the lane on hold or ends its hold, depending on the receiver's response. A hold works like a circuit breaker: it
 * opens after a `Retry-After` or repeated timeouts, lets single probes through, and closes after a success. A skipped
 * or cancelled delivery says nothing about the receiver.
 */
export function updateLaneHold(
  holds: LaneHolds,
  channel: Channel,
  { delivery, inHeldLane, plannedAt }: Claim,
  settlement: Settlement,
  times: Pick<SendTimes, 'took'> | undefined,
  stopping: boolean,
): void {
  const isCancelled = settlement.status === 'cancelled' || settlement.attempt?.error === claimLostKind;
  if (delivery.lane === null || isCancelled) return;
  const lane = { channel: channel.name, lane: delivery.lane };
  const succeeded = settlement.status === 'succeeded';
  // A number is the code of a response, which a busy process may just have read late.
  const isUnanswered = !succeeded && !/^\d+$/.test(settlement.attempt.error);
  // The code of a declared lane may call anything, so one timeout says little about its next delivery.
  const hasHung =
    isUnanswered && !channel.declared && (times?.took ?? 0) >= hangThresholdMs(channel, settlement.attempt.error);
  // Extra attempts that hang must not hold the regular ones.
  const isHungExtraAttempt = hasHung && plannedAt !== null;
  const isSilent = !isHungExtraAttempt && holds.countUnansweredSend(lane, hasHung && !stopping);
  const firstProbeDelayMs = backoff(1, channel.retry, Math.random());
  if (succeeded) {
    if (inHeldLane && !settlement.attempt) holds.end(lane);
  } else if (settlement.holdLaneFor !== undefined) {
    // A probe extends the hold by its own backoff at most. Otherwise, the hold of a refused backlog would never end, and
    // the deliveries behind it would never be tried.
    const { holdLaneUpTo } = settlement;
    const probeBackoffMs = inHeldLane && settlement.status === 'pending' ? settlement.dueIn : Infinity;
    const growsUpToMs = holdLaneUpTo && Math.min(holdLaneUpTo, probeBackoffMs);
    holds.hold(lane, {
      reason: 'retry_after',
      durationMs: settlement.holdLaneFor,
      firstProbeDelayMs,
      failedDeliveryId: delivery.id,
      growsUpToMs,
    });
  } else if (isSilent) {
    holds.hold(lane, { reason: 'timeouts', durationMs: maxHoldMs, firstProbeDelayMs, failedDeliveryId: delivery.id });
  } else if (inHeldLane && times && !hasHung && !settlement.attempt.error.startsWith('timeout') && !stopping) {
    // A prompt failure ends the hold too. Otherwise, deliveries that the receiver rejects would delay all others by one
    // probe each. A timeout doesn't, because it can come early, for example at the delivery's deadline.
    holds.end(lane, 'timeouts');
  }
}

/**
 * The duration from which an attempt without a response counts as hanging. DNS and connecting have shorter time limits
 * than the send, and a host that drops packets reaches only those.
 */
const hangThresholdMs = ({ sendTimeout }: Channel, error: string): number =>
  Math.min(sendTimeout / 2, /^timeout:(connect|resolve)$/.test(error) ? 1_000 : Infinity);
