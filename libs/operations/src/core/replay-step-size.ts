/**
 * The maximum number of deliveries that a replay queues per step. A step adds none while more than this many are
 * waiting, so at most twice as many wait.
 */
export const maxDeliveriesPerStep = 500;
