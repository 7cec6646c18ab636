import { deliveryEvent, type Handled } from '../../../deliveries/src';
import { queuedEmailType } from '../../../queue/src';

/** The payload of a queued email's event and delivery. The email itself is in the table `queued_emails`. */
export interface QueuedEmailPayload {
  readonly data: unknown;
  readonly group: string | null;
  /** The HMAC of the first address, from which replays and reactions get their recipient. Null without an address. */
  readonly toHash: string | null;
  /** The name of the template, by which operators tell emails apart. It is stored only for an email without a group. */
  readonly template?: string;
  /**
   * The first subject in the option `about`. It becomes that of the delivery, because the event's first one is the
   * address. The others follow the address.
   */
  readonly about?: string;
  /**
   * The option `expiresAt`, in ms since 1970. It is not the delivery's `deadline`, with which the workers of every
   * release would fail the email and raise an alert.
   */
  readonly expiresAtMs?: number;
}

/** Creates the event of a queued email. */
export const queuedEmailEvent = deliveryEvent<QueuedEmailPayload>(queuedEmailType);

/**
 * The event that `EmailQueue.sendMail` records. Its handler is named `email-queue`. Use it in `emailSent(queuedEmail,
 * 'email-queue')` and `gaveUp(queuedEmail, 'email-queue')`.
 */
export const queuedEmail: Handled<{
  /** The option `data` of `sendMail`, or null. */
  readonly data: unknown;
  /** The option `group` of `sendMail`, or null. */
  readonly group: string | null;
}> = queuedEmailEvent;

/** Returns the recipient of the deliveries for an address, by which `forget` purges them. */
export const recipientOf = (toHash: string): object => ({ queuedEmailTo: toHash });
