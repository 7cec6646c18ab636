import { DeliveriesLogger } from '../../../../options/src';
import type { Delivery } from '../../core/delivery/delivery';
import { handlerNameOf, hasHandlers } from '../../core/delivery/handler-rows';
import { databaseNow } from '../../core/delivery/row';
import { hasShutdownHooks, shutdownHooksAdvice } from '../../core/process/shutdown-hooks';
import type { Call } from '../send/call';
import type { Cancels } from '../send/cancels';
import { send } from '../send/send';
import type { Sent } from '../send/call-channel';
import type { Shutdown } from '../send/shutdown';
import { type Batches, isInconclusive } from './batches';
import type { CallResult } from './call-result';
import { speedSampleMs } from './lane-speed';

/** The services and options that a {@link Performer} needs. */
export interface PerformerParts {
  readonly cancels: Cancels;
  /** Whether the span of an attempt may have the message of a thrown error. */
  readonly errorDetails?: boolean;
}

/** Calls the channel for a call that was admitted, and decides whether that counts as an attempt. */
export class Performer {
  /** How many deliveries are being sent in the call of another one. */
  batchedCount = 0;
  private readonly logger = new DeliveriesLogger();
  /** Whether the warning about missing shutdown hooks has been logged. */
  private hasWarnedOfMissingHooks = false;

  constructor(
    private readonly parts: PerformerParts,
    private readonly batches: Batches,
    private readonly shutdown: Shutdown,
  ) {}

  /** Calls the channel within the attempt's time limit. Never rejects. */
  async perform(call: Call): Promise<CallResult> {
    const { channel, first, lease, slot } = call;
    const { delivery } = first;
    if (first.crashes > 0) this.warnOfMissingHooks(delivery);
    const startedAt = databaseNow(first);
    const untilDeadlineMs = delivery.deadline === null ? Infinity : delivery.deadline.getTime() - startedAt;
    const timeoutMs = Math.min(lease.attemptTimeoutMs(), Math.max(1, untilDeadlineMs));

    this.batchedCount += call.others.length;
    this.parts.cancels.watch(call);
    const sent = await send(call, timeoutMs, this.shutdown, this.parts.errorDetails);
    this.parts.cancels.unwatch(call);
    this.batchedCount -= call.others.length;

    const times = { took: databaseNow(first) - startedAt, endedAt: performance.now() };
    if (!lease.isProlonged) slot?.sent(speedSampleMs(channel, sent.outcome, times.took), call.others, sent.outcome);
    if (mustRunAgain(call, sent)) return { type: 'requeued' };
    if (!lease.isLost) this.batches.learnFrom(call, sent);
    const type = isInconclusive(call, sent) ? 'inconclusive' : 'outcomes';
    const { outcomes, listedErrors, returning, isStored } = sent;
    return { type, outcomes, listedErrors, returning, isStored, startedAt, times };
  }

  /**
   * Warns once that the application has no shutdown hooks, when a handler's delivery runs again after a crash. After a
   * deployment to other hosts, that is the first sign that the old processes were cut off.
   */
  private warnOfMissingHooks({ id, channel, destination }: Delivery): void {
    if (this.hasWarnedOfMissingHooks || !hasHandlers(channel) || hasShutdownHooks()) return;
    this.hasWarnedOfMissingHooks = true;
    this.logger.warn(
      `Delivery ${id} for ${JSON.stringify(handlerNameOf(destination))} runs again, because an earlier attempt never ended. ${shutdownHooksAdvice}`,
    );
  }
}

/**
 * Whether a call has ended through no fault of its deliveries: a wait for a limit has timed out, or one delivery of its
 * batch was cancelled or taken over. They then return to the queue without a counted attempt, unless the handler is
 * still running.
 */
function mustRunAgain(call: Call, { outcome, returning, hasWaitTimedOut, hasLostClaim }: Sent): boolean {
  if (hasWaitTimedOut) return true;
  const hasLostOneOfBatch = call.isShared && (hasLostClaim === true || call.lease.isLost);
  return hasLostOneOfBatch && outcome.type === 'retry' && returning === undefined;
}
