import { defaultLateAfterMs, type HandlerPlan, minBacklog } from '../../../../monitoring/src';

// The thresholds on which the statements of `facts/` and the rules of `rules/` must agree.

// The count of the backlog applies these two.
export { defaultLateAfterMs, minBacklog };

/** The number of receivers with the same problem from which they share one finding. */
export const manyReceivers = 5;

/** The number of deliveries from which a receiver gets a separate finding, although many others have its problem. */
export const largeBacklog = 100;

/** Returns how long the work of a handler with this plan may wait before it is late. */
export const lateAfterMs = (plan: HandlerPlan | undefined): number => plan?.lateAfter ?? defaultLateAfterMs;

/** Deliveries that were given up within this time show whether work is still being lost. */
export const recentFailuresMs = 600_000;
