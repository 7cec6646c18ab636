import type { Delivery } from '../../core/delivery/delivery';
import type { Claim } from '../../core/delivery/row';
import type { Settlement } from '../settle/decide-settlement';
import type { SettleResult } from '../settle/settler';

/** What has become of one delivery of a call. A caller that sends by hand gets it as a {@link DeliveredByHand}. */
export interface FinishedDelivery {
  readonly delivery: Delivery;
  /** Undefined if the delivery has returned to the queue without an outcome to write. */
  readonly settlement?: Settlement;
  readonly result: SettleResult | 'postponed';
  /** The next delivery of its ordering key, if that was claimed. */
  readonly next?: Claim | undefined;
}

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
