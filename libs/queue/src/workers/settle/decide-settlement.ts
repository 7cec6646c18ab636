// A retry that fails again returns to `backoff_due_at`. A new, longer backoff could pass its `maxAge`, and end it
// before the attempt that it would have had. For the same reason, a later backoff that would pass `maxAge` is drawn
// without the doubling that early attempts have caused.
import { milliseconds } from '../../../../options/src';
import { hourMs, minuteMs } from '../../../../utils/src';
import { copyDeferredKind, copyLostReason, type Outcome, type RetryAfter } from '../../core/delivery/outcome';
import type { AttemptOutcome, DeliveryStatus } from '../../core/delivery/delivery';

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
  readonly retry: BackoffBounds | readonly number[];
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
  const grownHoldMs = Math.max(dueIn, Math.min(backoff(Infinity, limits.retry, 1), maxGrownHoldMs));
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
  return restMs >= backoff(attempt, retry, 0) && restMs <= backoff(attempt, retry, 1) ? restMs : undefined;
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
  if (ages.isCatchingUp) return Math.max(backoff(attempt, limits.retry, 0), leftMs / 2);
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
  return Math.max(backoff(1, bounds, 0), requestedDelayMs, ages.busyFor ?? 0);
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

/** The bounds of a channel's retries, in ms. */
interface BackoffBounds {
  /** Longest delay after the first attempt. */
  readonly first: number;
  /** Upper limit of the longest delay, which doubles with each attempt. */
  readonly max: number;
}

/** Whether `retry` is a list of delays, and not bounds. `Array.isArray` doesn't narrow a readonly list. */
const isDelayList = (retry: SettlementLimits['retry']): retry is readonly number[] => Array.isArray(retry);

/**
 * The delay before the next attempt, in ms: random, up to a bound that doubles with each attempt, and at least a tenth
 * of the first bound. The full jitter keeps deliveries that failed together from being retried together. With a list,
 * it is the delay of this attempt, up to 10 % shorter or longer.
 *
 * @param attempt number of the failed attempt, from 1, counted from the last operator retry
 * @param random at least 0 and below 1
 */
export function backoff(attempt: number, retry: SettlementLimits['retry'], random: number): number {
  if (isDelayList(retry)) return (retry[attempt - 1] ?? retry.at(-1)!) * (0.9 + random / 5);
  const { first, max } = retry;
  const bound = Math.min(max, first * 2 ** (attempt - 1));
  const floor = Math.min(first / 10, bound);
  return floor + random * (bound - floor);
}

/** The names of the months in HTTP dates. */
const monthNames = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec'];
/** A regular expression that captures the month of an HTTP date. */
const monthPattern = `(${monthNames.join('|')})`;
/** A regular expression that captures the hour, minute and second of an HTTP date. */
const timePattern = String.raw`(\d{2}):(\d{2}):(\d{2})`;
/** Matches the preferred format of HTTP dates, such as `Sun, 06 Nov 1994 08:49:37 GMT`. */
const imfFixdatePattern = new RegExp(
  String.raw`^(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun), (\d{2}) ${monthPattern} (\d{4}) ${timePattern} GMT$`,
);
/** Matches an obsolete format of HTTP dates, such as `Sunday, 06-Nov-94 08:49:37 GMT`. */
const rfc850Pattern = new RegExp(
  String.raw`^(?:Mon|Tues|Wednes|Thurs|Fri|Satur|Sun)day, (\d{2})-${monthPattern}-(\d{2}) ${timePattern} GMT$`,
);
/** Matches the obsolete format of HTTP dates from C's `asctime`, such as `Sun Nov 6 08:49:37 1994`. */
const asctimePattern = new RegExp(
  String.raw`^(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun) ${monthPattern} ([ \d]\d) ${timePattern} (\d{4})$`,
);

/** Matches the end of a duration with a unit. A bare number in a text is a header's seconds. */
const unitPattern = /[a-z]\s*$/i;

/**
 * The delay that an outcome's `retryAfter` asks for, in ms; undefined if it is missing or invalid. It is a number of
 * ms, a `Retry-After` header, or a duration such as `10m`.
 *
 * @param now the database's clock, in ms since 1970
 */
export function retryAfterMs(value: RetryAfter | undefined, now: number): number | undefined {
  if (typeof value === 'number') return Number.isFinite(value) && value >= 0 ? value : undefined;
  const durationMs = typeof value === 'string' && unitPattern.test(value) ? milliseconds(value) : undefined;
  return durationMs ?? retryAfterHeaderMs(value, now);
}

/**
 * The delay that a `Retry-After` header asks for, in ms; undefined if it is missing or invalid.
 *
 * RFC 9110, section 10.2.3: whole seconds, or a date in any of the three formats of section 5.6.7. Ignored: empty and
 * unparsable values, negative numbers, dates that are past or don't exist, and several header lines, since it is
 * unclear which one applies.
 *
 * @param now the database's clock, in ms since 1970
 */
export function retryAfterHeaderMs(value: Exclude<RetryAfter, number> | undefined, now: number): number | undefined {
  if (Array.isArray(value) && value.length !== 1) return undefined;
  const field: unknown = Array.isArray(value) ? value[0] : value;
  if (typeof field !== 'string') return undefined;
  const text = field.replace(/^[ \t]+|[ \t]+$/g, '');
  if (/^\d+$/.test(text)) return Math.min(Number(text) * 1_000, Number.MAX_SAFE_INTEGER);
  const date = parseHttpDate(text, now);
  return date !== undefined && date > now ? date - now : undefined;
}

/**
 * Parses an HTTP date into ms since 1970. `Date.parse` would also accept other formats, some of them in the time zone
 * of this machine.
 */
function parseHttpDate(text: string, now: number): number | undefined {
  const imfMatch = imfFixdatePattern.exec(text);
  if (imfMatch) {
    const [, day, monthName, year, ...clock] = imfMatch;
    return toEpochMs(Number(year), monthName, Number(day), clock);
  }
  const rfc850Match = rfc850Pattern.exec(text);
  if (rfc850Match) {
    const [, day, monthName, shortYear, ...clock] = rfc850Match;
    return toEpochMs(fullYear(Number(shortYear), now), monthName, Number(day), clock);
  }
  const asctimeMatch = asctimePattern.exec(text);
  if (asctimeMatch) {
    const [, monthName, day, hour, minute, second, year] = asctimeMatch;
    return toEpochMs(Number(year), monthName, Number(day), [hour, minute, second]);
  }
  return undefined;
}

/**
 * Adds the century to a two-digit year. By RFC 9110, section 5.6.7, one that seems more than 50 years ahead is the
 * latest past year with those digits.
 */
function fullYear(shortYear: number, now: number): number {
  const thisYear = new Date(now).getUTCFullYear();
  const year = thisYear - (thisYear % 100) + shortYear;
  return year > thisYear + 50 ? year - 100 : year;
}

/**
 * Converts the parts of a date in UTC to ms since 1970. Undefined if that date or time doesn't exist.
 *
 * @param clock the digits of the hour, minute and second
 */
function toEpochMs(
  year: number,
  monthName: string | undefined,
  day: number,
  clock: readonly (string | undefined)[],
): number | undefined {
  const hour = Number(clock[0]);
  const minute = Number(clock[1]);
  const second = Number(clock[2]);
  // The grammar allows 60 for a leap second, which is treated as the next second.
  if (hour > 23 || minute > 59 || second > 60) return undefined;
  const monthIndex = monthNames.findIndex((name) => name === monthName);
  const midnight = new Date(0).setUTCFullYear(year, monthIndex, day);
  // `Date` turns 31 April into 1 May. Reject dates that don't exist.
  if (new Date(midnight).getUTCDate() !== day) return undefined;
  return midnight + ((hour * 60 + minute) * 60 + second) * 1_000;
}
