import type { Outcome } from '../../core/delivery/outcome';
import type { BacklogWait } from '../../upkeep/incoming/backlog-check';
import { detailsOf } from '../send/outcome-details';
import type { Sent } from '../send/call-channel';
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

/**
 * Returns the result of a call that ends with this outcome before its channel is called. If a wait for a limit has
 * timed out, the result is `requeued`, so that the deliveries keep their due times and their place in the queue.
 */
export const resultWithoutSend = (outcome: Outcome, deliveryCount: number, startedAt: number): CallResult =>
  detailsOf(outcome).hasWaitTimedOut
    ? { type: 'requeued' }
    : { type: 'outcomes', outcomes: Array<Outcome>(deliveryCount).fill(outcome), startedAt };
