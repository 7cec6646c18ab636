import type { Attempt } from '../../core/delivery/delivery';
import type { Outcome } from '../../core/delivery/outcome';
import type { SlotWaits } from '../../core/delivery/row';
import { waitTimedOut } from './outcome-details';
import { callOf } from './running-attempt';

/* A channel may itself wait for a limit of this package: a transaction, a connection to its receiver, or a rate. */

/** The outcome with which a channel puts an attempt's delivery back in its place; see {@link waitTimedOut}. */
export const keepPlaceOf: (attempt: Attempt) => Outcome = waitTimedOut;

/**
 * The callbacks through which an attempt tells its worker about waits under a rate limit. Undefined if no worker has
 * made the attempt.
 */
export const slotOf = (attempt: Attempt): SlotWaits | undefined => callOf(attempt)?.slot?.waits;

/** Whether a worker makes the attempt, and not a caller such as the testing kit. */
export const isByWorker = (attempt: Attempt): boolean => callOf(attempt)?.slot !== undefined;
