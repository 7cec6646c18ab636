import { untilExpiryMs } from '../../channels/registry/tuning';
import type { Attempt, Delivery } from '../../core/delivery/delivery';
import type { Receipt } from '../../core/delivery/outcome';
import { AttemptInFlight } from './attempt-in-flight';
import type { Call } from './call';

/*
 * The package's own channels get the public `Attempt`, like any other. These functions lead from it to its call. They
 * also accept an attempt that the application or the channel contract has made, which has no call.
 */

/** Returns the call of an attempt, or undefined if no claim belongs to the attempt. */
export const callOf = (attempt: Attempt): Call | undefined =>
  attempt instanceof AttemptInFlight ? AttemptInFlight.callOf(attempt) : undefined;

/** Returns the number under which an attempt is stored and logged. Unlike `number`, it counts early attempts. */
export const storedNumberOf = (attempt: Attempt): number => callOf(attempt)?.first.attempt ?? attempt.number;

/** Returns the delivery that a channel has received, followed by the others of its batch. */
export function deliveriesOfCall(delivery: Delivery, attempt: Attempt): Delivery[] {
  const call = callOf(attempt);
  return call?.isShared ? call.claims.map((claim) => claim.delivery) : [delivery];
}

/** Returns the result of the channel's `Tuning.reads`, if the attempt's claim has read it for this delivery. */
export function readWithClaim(delivery: Delivery, attempt: Attempt): unknown {
  const claim = callOf(attempt)?.first;
  return claim?.delivery === delivery ? claim.extra : undefined;
}

/** Whether the attempt's delivery has reached its `Tuning.expiryOf`. */
export function isPastExpiry(attempt: Attempt): boolean {
  const call = callOf(attempt);
  return call !== undefined && untilExpiryMs(call.channel, call.first) <= 0;
}

/** Whether the attempt is made despite the hold of its lane. */
export const isProbe = (attempt: Attempt): boolean => callOf(attempt)?.first.inHeldLane === true;

/**
 * Keeps an error for the attempt's row, also if the channel returns an outcome for it. It ignores errors after an
 * abort, because they are only its consequence.
 *
 * @param method the application's method that was called, such as `CrmHandler.sync`. The first one noted for an attempt
 *   counts
 */
export function noteThrown(attempt: Attempt, error: unknown, method: string): void {
  if (attempt instanceof AttemptInFlight && attempt.abortedFor === undefined) {
    AttemptInFlight.callOf(attempt).noteThrown({ error, method });
  }
}

/** Keeps the receipt of an accepted delivery for its reactions. An outcome can't carry it, because it is rebuilt. */
export function noteReceipt(attempt: Attempt, receipt: Receipt | undefined): void {
  if (attempt instanceof AttemptInFlight) AttemptInFlight.callOf(attempt).receipt = receipt;
}

/**
 * Resolves when the worker stops waiting for the attempt's result. That is later than the abort of the signal, after
 * which a late result still counts.
 */
export const endOfAttempt = (attempt: Attempt): Promise<void> =>
  new Promise((resolve) => attempt instanceof AttemptInFlight && attempt.onEnd(resolve));

/**
 * Keeps an attempt that has timed out in flight until `work` ends, for work that can't be aborted and must not be
 * repeated. The lease is renewed, and the worker's slot becomes free, so the caller must limit both the number and the
 * duration of such attempts.
 *
 * @returns false if the attempt was aborted for another reason, or has ended
 */
export function prolong(attempt: Attempt, work: Promise<unknown>): boolean {
  return attempt instanceof AttemptInFlight && attempt.onProlong?.(work) !== undefined;
}
