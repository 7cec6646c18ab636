// Decides what becomes of a delivery after an attempt: whether it has ended or is retried, when, and whether its lane
// is held. Begin reading at `decideSettlement`.
import { hourMs, minuteMs } from '../../../../utils/src';
import { copyDeferredKind, copyLostReason, type Outcome } from '../../core/delivery/outcome';
import type { AttemptOutcome, DeliveryStatus } from '../../core/delivery/delivery';
import { backoff, type BackoffBounds, isDelayList, longestBackoff, type RetryDelays, shortestBackoff } from './backoff';
import { retryAfterMs } from './retry-after';

/** The times on which the next state of a delivery depends, all by the database's clock. */
export interface SettlementAges {
  /** Now, in ms since 1970. */
  readonly now: number;
  /** Age of the delivery that is compared with `maxAge`, in ms. */
  readonly sinceAccepted: number;
  /** Minimum delay before a retry, in ms: the attempt may still be running until then. */
  readonly busyFor?: number | undefined;
  /** Time until the delivery's deadline, in ms; undefined if it has none. */
  readonly untilDeadline: number | undefined;
  /** The time until the channel skips the delivery, in ms; see `Tuning.expiryOf`. */
  readonly untilExpiry?: number;
  /** The time until the next regular attempt, in ms. It is set only for an extra attempt. */
  readonly untilPlanned?: number | undefined;
  /** The time until the end of the last random backoff, in ms. It is positive if a catch-up has cut that short. */
  readonly untilBackoffEnd?: number | undefined;
  /** Whether a catch-up may be keeping the receiver busy. */
  readonly isCatchingUp?: boolean;
  /** How many of the delivery's attempts a catch-up has added. */
  readonly earlyAttempts?: number;
}

/** The limits that a channel sets for the retries of its deliveries. */
export interface SettlementLimits {
  /** No retry is scheduled later than this after the delivery was accepted, in ms. */
  readonly maxAge: number;
  /** Maximum number of attempts; undefined if only `maxAge` limits them. */
  readonly maxAttempts: number | undefined;
  readonly retry: RetryDelays;
}

/** The outcome of an attempt that a shutdown has aborted. The delivery is retried without backoff. */
interface Interrupted {
  readonly type: 'interrupted';
  readonly kind: string;
}

/** The next state of a delivery. */
export type Settlement =
  | { readonly status: Extract<DeliveryStatus, 'succeeded'>; readonly attempt?: SettledAttempt }
  | ({
      readonly status: Extract<DeliveryStatus, 'failed' | 'cancelled'>;
      readonly attempt: SettledAttempt;
    } & LaneHoldRequest)
  | ({
      readonly status: Extract<DeliveryStatus, 'pending'>;
      readonly attempt: SettledAttempt;
      readonly dueIn: number;
    } & LaneHoldRequest);

/** The effect of the receiver's response on its lane. */
interface LaneHoldRequest {
  /** How long to hold the lane because the receiver asked for a pause, in ms. */
  readonly holdLaneFor?: number;
  /** Set if the receiver has named no delay. The hold then grows with the age of its outage, up to this many ms. */
  readonly holdLaneUpTo?: number;
}

/** The longest time for which a lane is held after an attempt. */
export const maxHoldMs = hourMs;
/** How long a hold after a 429 without `Retry-After` can grow, unless the refused delivery itself waits longer. */
const maxGrownHoldMs = 5 * minuteMs;

/**
 * The share of `maxAge` in which the copies of a sent delivery are retried. The rest is for a late claim, which would
 * otherwise fail the delivery as expired.
 */
const copiesShareOfMaxAge = 0.8;

/** How long after its expiry a delivery is due. The worker only estimates the database's clock, and may be ahead. */
const expiryMarginMs = 1_000;

/** Contents of an attempt's row. A plain success has none. */
interface SettledAttempt {
  readonly outcome: AttemptOutcome;
  readonly error: string;
}

/** The end of a delivery that its main recipient has, and a further one will never get. */
export const successWithLostCopy: Settlement = {
  status: 'succeeded',
  attempt: { outcome: 'skipped', error: copyLostReason },
};

/**
 * Decides the next state of a delivery after an attempt; no other code does. Pure: the time and the random number are
 * arguments.
 *
 * @param attempt number of the attempt, from 1, counted from the last operator retry
 * @param random at least 0 and below 1
 */
export function decideSettlement(
  outcome: Outcome | Interrupted,
  attempt: number,
  ages: SettlementAges,
  limits: SettlementLimits,
  random: number,
): Settlement {
  switch (outcome.type) {
    case 'succeeded':
      return { status: 'succeeded' };
    case 'skipped':
      return { status: 'succeeded', attempt: { outcome: 'skipped', error: outcome.reason } };
    case 'failed':
      return { status: 'failed', attempt: { outcome: 'failed', error: outcome.kind } };
    case 'interrupted':
      return { status: 'pending', attempt: { outcome: 'retried', error: outcome.kind }, dueIn: ages.busyFor ?? 0 };
    // Workers return the claim instead, which also takes back the attempt.
    case 'postponed':
      return { status: 'pending', attempt: { outcome: 'retried', error: 'postponed' }, dueIn: outcome.delay };
    case 'retry':
      return decideRetry(outcome, attempt, ages, limits, random);
    case 'cancelled':
      return { status: 'cancelled', attempt: { outcome: 'failed', error: outcome.kind } };
  }
}

/**
 * Decides whether a delivery whose attempt asked for a retry gets one, when it is due, and whether its lane is held.
 * The parameters are those of {@link decideSettlement}.
 */
function decideRetry(
  { kind, retryAfter }: Extract<Outcome, { type: 'retry' }>,
  attempt: number,
  ages: SettlementAges,
  limits: SettlementLimits,
  random: number,
): Settlement {
  const requestedDelayMs = retryAfterMs(retryAfter, ages.now) ?? 0;
  // 429 Too Many Requests (RFC 6585, section 4) may come without a Retry-After. The first retry delay then takes its
  // place, because the backoff of one delivery says nothing about the others.
  const isBareRateLimit = requestedDelayMs === 0 && kind === '429';
  const pauseMs = isBareRateLimit ? backoff(1, limits.retry, random) : requestedDelayMs;
  if (ages.untilPlanned !== undefined) return afterExtraAttempt(kind, pauseMs, ages.untilPlanned);

  const backoffMs = restOfBackoff(attempt, ages, limits) ?? drawBackoff(attempt, ages, limits, random);
  const dueIn = Math.max(backoffMs, requestedDelayMs, ages.busyFor ?? 0);
  const grownHoldMs = Math.max(dueIn, Math.min(longestBackoff(Infinity, limits.retry), maxGrownHoldMs));
  const hold = {
    ...(pauseMs > 0 && { holdLaneFor: Math.min(pauseMs, dueIn, maxHoldMs) }),
    ...(isBareRateLimit && { holdLaneUpTo: Math.min(grownHoldMs, maxHoldMs) }),
  };

  const isOutOfAttempts =
    attempt >= (limits.maxAttempts ?? Infinity) || (isDelayList(limits.retry) && attempt > limits.retry.length);
  const isOnlyForCopies = kind === copyDeferredKind;
  const maxAge = isOnlyForCopies ? limits.maxAge * copiesShareOfMaxAge : limits.maxAge;
  const isTooLate = ages.sinceAccepted + dueIn > maxAge || dueIn > (ages.untilDeadline ?? Infinity);
  if (isOnlyForCopies && (isOutOfAttempts || isTooLate)) return successWithLostCopy;

  // A delivery that expires before its retry stays pending until then, so that its channel skips it.
  const { untilExpiry = Infinity } = ages;
  const expiresFirst = untilExpiry <= (isOutOfAttempts ? 0 : dueIn);
  if (expiresFirst) {
    const skippedIn = Math.max(untilExpiry, ages.busyFor ?? 0) + expiryMarginMs;
    return { status: 'pending', attempt: { outcome: 'retried', error: kind }, dueIn: skippedIn, ...hold };
  }
  return isOutOfAttempts || isTooLate
    ? { status: 'failed', attempt: { outcome: 'failed', error: kind }, ...hold }
    : { status: 'pending', attempt: { outcome: 'retried', error: kind }, dueIn, ...hold };
}

/**
 * The rest of a backoff that a catch-up has cut short, in ms, if a new draw could give it too. The delivery returns to
 * that time, because a longer draw could end it at its `maxAge` or deadline before the attempt that it would have had.
 */
function restOfBackoff(attempt: number, ages: SettlementAges, { retry }: SettlementLimits): number | undefined {
  const restMs = ages.untilBackoffEnd ?? -Infinity;
  return restMs >= shortestBackoff(attempt, retry) && restMs <= longestBackoff(attempt, retry) ? restMs : undefined;
}

/**
 * Draws the backoff after a failed attempt, in ms. A catch-up must not be the reason why that draw ends the delivery:
 *
 * - During one, the receiver may have refused only because of the retries that were brought forward. Such a draw is cut
 *   to half of the time that is left.
 * - Each early attempt has doubled the bound. Such a draw is made as if there had been none.
 */
function drawBackoff(attempt: number, ages: SettlementAges, limits: SettlementLimits, random: number): number {
  const drawnMs = backoff(attempt, limits.retry, random);
  const leftMs = Math.min(limits.maxAge - ages.sinceAccepted, ages.untilDeadline ?? Infinity);
  if (drawnMs <= leftMs || !movableBackoffOf(limits)) return drawnMs;
  if (ages.isCatchingUp) return Math.max(shortestBackoff(attempt, limits.retry), leftMs / 2);
  // A stored row can have more early attempts than attempts since its last retry.
  return backoff(Math.max(1, attempt - (ages.earlyAttempts ?? 0)), limits.retry, random);
}

/**
 * The bounds of a backoff whose retries may come early when an outage ends. A list of delays keeps its times. So does a
 * backoff with `maxAttempts`, because an early attempt that fails would take the place of the last one.
 */
export const movableBackoffOf = ({ retry, maxAttempts }: SettlementLimits): BackoffBounds | undefined =>
  isDelayList(retry) || maxAttempts !== undefined ? undefined : retry;

/** The shortest delay to which a catch-up may cut the retry after this outcome, in ms. Undefined if it must not. */
export function minRetryDelayMs(
  outcome: Outcome | Interrupted,
  ages: SettlementAges,
  limits: SettlementLimits,
): number | undefined {
  const bounds = movableBackoffOf(limits);
  if (!bounds || outcome.type !== 'retry') return undefined;
  const requestedDelayMs = retryAfterMs(outcome.retryAfter, ages.now) ?? 0;
  if (requestedDelayMs >= bounds.max) return undefined;
  return Math.max(shortestBackoff(1, bounds), requestedDelayMs, ages.busyFor ?? 0);
}

/**
 * The next state of a delivery whose extra attempt has failed. Such an attempt neither ends the delivery nor moves its
 * next regular attempt.
 *
 * @param pauseMs the pause that the receiver asked for. The lane is held until that attempt at most
 */
function afterExtraAttempt(error: string, pauseMs: number, untilPlannedMs: number): Settlement {
  const dueIn = Math.max(0, untilPlannedMs);
  const holdLaneFor = Math.min(pauseMs, dueIn, maxHoldMs);
  return { status: 'pending', attempt: { outcome: 'retried', error }, dueIn, ...(holdLaneFor > 0 && { holdLaneFor }) };
}
