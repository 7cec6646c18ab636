import type { Delivery } from '../../core/delivery/delivery';
import type { Outcome } from '../../core/delivery/outcome';
import type { Claim } from '../../core/delivery/row';
import type { BacklogWait } from '../../upkeep/incoming/backlog-check';
import { detailsOf } from '../send/outcome-details';
import type { Sent } from '../send/call-channel';
import type { Settlement } from '../settle/decide-settlement';
import type { SettleResult } from '../settle/settler';
import type { SendTimes } from './attempt-observer';

/** How a call has ended. Admitting or performing the call returns this, and finishing it acts on it. */
export type CallResult =
  | CallOutcomes
  /** No attempt counts, and this worker claims the deliveries again at once. */
  | { readonly type: 'requeued' }
  /** No attempt counts, and the delivery is due again at this time of the database's clock, in ms since 1970. */
  | { readonly type: 'deferred'; readonly dueAt: number; readonly wakesWorkers: boolean }
  /** No attempt counts, and the delivery is already back in the queue, on its tenant's waitlist. */
  | { readonly type: 'waitlisted' }
  /** The claims are given back, because their lease has expired, or because only other processes have their handler. */
  | { readonly type: 'abandoned' }
  /** The claim of a `latestOnly` delivery is given back, because its key has a newer one. */
  | { readonly type: 'outdated' }
  /** A `latestOnly` delivery waits, because an incoming one may replace it. */
  | { readonly type: 'behindBacklog'; readonly wait: BacklogWait };

/** The result of a call that has an outcome for each of its deliveries. */
export interface CallOutcomes extends Pick<Sent, 'outcomes' | 'listedErrors' | 'returning' | 'isStored'> {
  /** `inconclusive`: no attempt counts and the deliveries return to the queue, but a requested hold applies. */
  readonly type: 'outcomes' | 'inconclusive';
  /** When the attempt started, by the database's clock, in ms since 1970. */
  readonly startedAt: number;
  /** Undefined if the channel was not called. */
  readonly times?: Pick<SendTimes, 'took' | 'endedAt'>;
}

/** Returns a promise for the end of the channel's call, if the worker has stopped waiting while it may still send. */
export const returningOf = (result: CallResult): Promise<void> | undefined =>
  'returning' in result ? result.returning : undefined;

/** Returns the result of a call that ends with this outcome before its channel is called. */
export const resultWithoutSend = (outcome: Outcome, deliveryCount: number, startedAt: number): CallResult =>
  detailsOf(outcome).hasWaitTimedOut
    ? { type: 'requeued' }
    : { type: 'outcomes', outcomes: Array<Outcome>(deliveryCount).fill(outcome), startedAt };

/** Result of a delivery whose caller waits for the outcome. */
export interface DeliveredByHand {
  readonly delivery: Delivery;
  /** Undefined if the delivery was not sent, because the reply to its claim arrived after the lease had expired. */
  readonly settlement?: Settlement;
  /**
   * Whether the outcome was stored. `lost`: the claim was no longer valid; `unrecorded`: the outcome could not be
   * written; `postponed`: the channel did not send the delivery.
   */
  readonly result: SettleResult | 'postponed';
  /** The results of the further deliveries in the same call, if the handler has a `batchSize`. */
  readonly others?: readonly DeliveredByHand[];
}

/**
 * What the caller does after a call:
 *
 * - `refill`: it frees its slot without waiting for the outcomes to be written
 * - `chain`: it sends the next delivery of the ordering key, which is claimed together with writing the outcome
 * - `report`: it returns what was written
 */
export type AfterCall = 'refill' | 'chain' | 'report';

/** The result for one delivery of a call. `next`: the next delivery of its ordering key, if that was claimed. */
export type FinishedDelivery = DeliveredByHand & { readonly next?: Claim | undefined };
