import type { HandlerPlan } from '../../../monitoring/src';
import { minuteMs } from '../../../utils/src';

// The thresholds on which the statements of `facts/` and the rules of `rules/` must agree.

/**
 * How long work may wait before it is late, unless its handler sets `lateAfter`. This is longer than a deployment or a
 * short import.
 */
export const defaultLateAfterMs = 30 * minuteMs;

/** The minimum number of due deliveries for a receiver to count as behind. */
export const minBacklog = 10;

/** The number of receivers with the same problem from which they share one finding. */
export const manyReceivers = 5;

/** The number of deliveries from which a receiver gets a separate finding, although many others have its problem. */
export const largeBacklog = 100;

/** Returns how long the work of a handler with this plan may wait before it is late. */
export const lateAfterMs = (plan: HandlerPlan | undefined): number => plan?.lateAfter ?? defaultLateAfterMs;
