import type { Channel } from '../../channels/registry/channel-registry';
import { tuning } from '../../channels/registry/tuning';
import { claimLostKind } from '../../core/delivery/outcome';
import type { Claim } from '../../core/delivery/row';
import type { LaneHolds } from '../../channels/pause/lane-holds';
import { maxHoldMs, type Settlement } from '../settle/decide-settlement';
import { backoff } from '../settle/backoff';

/** From this duration, an attempt that has timed out in DNS or while connecting counts as hanging. */
const connectHangMs = 1_000;

/** An attempt that has ended, with all that decides about the hold of its lane. */
interface LaneAttempt {
  /** The channel, with the settings of the claim's lane. */
  readonly channel: Channel;
  readonly claim: Claim;
  readonly settlement: Settlement;
  /** How long the send took. Undefined if the channel was not called. */
  readonly tookMs: number | undefined;
  /** Whether the workers are stopping, so that the attempt may have been aborted through no fault of the receiver. */
  readonly isStopping: boolean;
}

/** Whether the outcomes of this channel's sends can put their lane on hold. */
export const holdsLanes = ({ instance }: Channel): boolean => instance[tuning]?.handlers?.holdsLanes ?? true;

/**
 * Puts the lane on hold or ends its hold, depending on the receiver's response. A hold works like a circuit breaker: it
 * opens after a `Retry-After` or repeated timeouts, lets single probes through, and closes after a success. A skipped
 * or cancelled delivery says nothing about the receiver.
 */
export function updateLaneHold(holds: LaneHolds, attempt: LaneAttempt): void {
  const { channel, claim, settlement, tookMs, isStopping } = attempt;
  const { delivery, inHeldLane: isProbe } = claim;
  const isCancelled = settlement.status === 'cancelled' || settlement.attempt?.error === claimLostKind;
  if (delivery.lane === null || isCancelled) return;

  const lane = { channel: channel.name, lane: delivery.lane };
  const hasHung = isHanging(attempt);
  // Extra attempts that hang must not hold the regular ones.
  const isHungExtraAttempt = hasHung && claim.plannedAt !== null;
  const hangsRepeatedly = !isHungExtraAttempt && holds.countUnansweredSend(lane, hasHung && !isStopping);
  const probing = { firstProbeDelayMs: backoff(1, channel.retry, Math.random()), failedDeliveryId: delivery.id };

  if (settlement.status === 'succeeded') {
    const isPlainSuccess = !settlement.attempt;
    if (isProbe && isPlainSuccess) holds.end(lane);
  } else if (settlement.holdLaneFor !== undefined) {
    // A probe extends the hold by its own backoff at most. Otherwise, the hold of a refused backlog would never end, and
    // the deliveries behind it would never be tried.
    const { holdLaneUpTo } = settlement;
    const probeBackoffMs = isProbe && settlement.status === 'pending' ? settlement.dueIn : Infinity;
    const growsUpToMs = holdLaneUpTo && Math.min(holdLaneUpTo, probeBackoffMs);
    holds.hold(lane, { reason: 'retry_after', durationMs: settlement.holdLaneFor, growsUpToMs, ...probing });
  } else if (hangsRepeatedly) {
    holds.hold(lane, { reason: 'timeouts', durationMs: maxHoldMs, ...probing });
  } else if (isProbe && !isStopping) {
    // A prompt failure ends the hold too. Otherwise, deliveries that the receiver rejects would delay all others by one
    // probe each. A timeout doesn't, because it can come early, for example at the delivery's deadline.
    const hasFailedPromptly = tookMs !== undefined && !hasHung && !settlement.attempt.error.startsWith('timeout');
    if (hasFailedPromptly) holds.end(lane, 'timeouts');
  }
}

/** Whether an attempt has waited long for its receiver, and got no response. */
function isHanging({ channel, settlement, tookMs = 0 }: LaneAttempt): boolean {
  // The code of a declared lane may call anything, so one timeout says little about its next delivery.
  if (settlement.status === 'succeeded' || channel.declared) return false;
  const { error } = settlement.attempt;
  // A number is the code of a response, which a busy process may just have read late.
  if (/^\d+$/.test(error)) return false;
  // DNS and connecting have shorter time limits than the send, and a host that drops packets reaches only those.
  const hasNotConnected = /^timeout:(connect|resolve)$/.test(error);
  return tookMs >= channel.sendTimeout / 2 || (hasNotConnected && tookMs >= connectHangMs);
}
