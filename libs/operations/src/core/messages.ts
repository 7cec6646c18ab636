import type { DeliveryStatus } from '../../../queue/src';
import type { Receiver } from './receiver';

/** A message with all of its deliveries, such as a webhook at each endpoint of its customer. */
export interface MessageView {
  readonly channel: string;
  /** The id by which receivers know it, such as `msg_…`. */
  readonly id: string;
  /** What kind of message it is, such as `order.paid`. */
  readonly title: string | null;
  /** The group of a queued email, or else the name of its template. Other messages have no label. */
  readonly label?: string;
  readonly subject: string | null;
  readonly key: string | null;
  readonly customer: string | null;
  readonly createdAt: Date;
  /** The deliveries, sorted by the name of their receiver and then newest first. */
  readonly deliveries: readonly MessageDelivery[];
}

/** What happened to a message at one receiver. */
export interface MessageDelivery {
  readonly id: string;
  readonly receiver: Receiver;
  /** Tells apart the deliveries of a channel without lanes. Null if it was deleted. */
  readonly destination: string | null;
  readonly status: DeliveryStatus;
  readonly inFlight: boolean;
  /** The number of attempts. Null if the delivery was deleted. */
  readonly attempts: number | null;
  readonly lastError: string | null;
  readonly nextAttemptAt: Date | null;
  readonly settledAt: Date | null;
  /** Whether clean-up has deleted the delivery, so that `show` doesn't find it. */
  readonly isDeleted: boolean;
  /** False if the message was sent to this receiver again later. */
  readonly isLatest: boolean;
  /** When the delivery is due. Set only while its `delay` or `notBefore` has not passed. */
  readonly scheduledFor?: Date;
  /**
   * The id of the newer delivery that runs instead, under `latestOnly`. The status changes only once one of the two is
   * due.
   */
  readonly replacedBy?: string;
  /** The time from its creation or scheduled time to its success, in ms. Only set if that took a minute or a retry. */
  readonly deliveryMs?: number;
  /** The attempts before its success. Only set if there were any. */
  readonly failedAttempts?: {
    readonly count: number;
    /** The error of the last one. Null if the attempts can't be read. */
    readonly lastError: string | null;
    /** Whether all are known to have failed with that error. */
    readonly sameError: boolean;
  };
}
