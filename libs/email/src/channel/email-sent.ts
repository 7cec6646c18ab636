import type { Handled } from '../../../deliveries/src';
import { ReactionEvent } from '../../../handlers/src';

/**
 * The event that is recorded together with an email's success, once its relay or provider has accepted it. Pass it to
 * `@DeliveryHandler` or `@EmailHandler`.
 *
 * @example
 *   const invoiceSent = emailSent(invoiceIssued, 'invoice');
 *   const queuedEmailSent = emailSent(queuedEmail, 'email-queue');
 *
 * @param event the event or schedule that the `@EmailHandler` listens to
 * @param handler its `name`. It must belong to the same application and `DeliveriesModule`
 */
export function emailSent<Payload>(
  event: Handled<Payload>,
  handler: string,
): Handled<{
  /** The payload that the email handler got. */
  readonly payload: Payload;
  /** The id of the email's delivery. */
  readonly deliveryId: string;
  /** The `Message-ID` header, with its angle brackets. Null for a whole message in `raw` whose header is unknown. */
  readonly messageId: string | null;
  /** The id that the provider's API has returned. Null over SMTP. */
  readonly providerId: string | null;
  /** How many further recipients were refused, or have a malformed address. Missing if none. */
  readonly lostCopies?: number;
  /**
   * How many further recipients the relay has deferred. Their copies are retried, and can still be lost. Missing if
   * none.
   */
  readonly deferredCopies?: number;
}> {
  return new ReactionEvent(event, handler, 'emailSent');
}
