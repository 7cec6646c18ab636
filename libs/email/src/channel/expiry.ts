// An email's expiry is checked twice: before any code of the application runs, and after the waits for a slot and a
// rate. `Tuning.expiryOf` keeps the workers from failing the email instead.
import { type Attempt, type Delivery, type Outcome, skipped } from '../../../deliveries/src';
import {
  emailExpiredReason,
  eventDestination,
  isPastExpiry,
  queuedEmailHandler,
  queuedEmailType,
} from '../../../queue/src';

const queuedEmailDestination = eventDestination(queuedEmailHandler, queuedEmailType);

/** Returns the option `expiresAt` of a queued email, in ms since 1970. Other emails have none. */
export const expiryOfEmail = ({ destination, payload }: Delivery): number | undefined =>
  destination === queuedEmailDestination ? (payload as { expiresAtMs?: number }).expiresAtMs : undefined;

/** Returns the outcome that ends an attempt whose email has expired, or undefined if the email may be sent. */
export const skipIfExpired = (attempt: Attempt): Outcome | undefined =>
  isPastExpiry(attempt) ? skipped(emailExpiredReason) : undefined;
