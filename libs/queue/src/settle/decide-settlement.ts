import type { Outcome, RetryAfter } from '../delivery/outcome';
import type { AttemptOutcome, DeliveryStatus } from '../delivery/delivery';

/** Times that the decision depends on, all by the database's clock. */
export interface SettlementAges {
  /** Now, in ms since 1970. */
  readonly now: number;
  /** Age of the delivery that is compared with `maxAge`, in ms. */
  readonly sinceAccepted: number;
  /** Minimum delay before a retry, in ms: the attempt may still be running until then. */
  readonly busyFor?: number | undefined;
  /** Time until the delivery's deadline, in ms; undefined if it has none. */
  readonly untilDeadline: number | undefined;
  /** Of an extra attempt: the time until the next regular one, in ms. */
  readonly untilPlanned?: number | undefined;
}

/** The limits that a channel sets. */
export interface SettlementLimits {
  /** No retry is scheduled later than this after the delivery was accepted, in ms. */
  readonly maxAge: number;
  /** Maximum number of attempts; undefined if only `maxAge` limits them. */
  readonly maxAttempts: number | undefined;
  readonly retry: BackoffBounds | readonly number[];
}

/** The application shut down during the attempt. The delivery is retried without backoff. */
interface Interrupted {
  readonly type: 'interrupted';
  readonly kind: string;
}

/** The next state of a delivery. */
export type Settlement =
  | { readonly status: Extract<DeliveryStatus, 'succeeded'>; readonly attempt?: SettledAttempt }
  | ({ readonly status: Extract<DeliveryStatus, 'failed' | 'cancelled'>; readonly attempt: SettledAttempt } & Quiet)
  | ({
      readonly status: Extract<DeliveryStatus, 'pending'>;
      readonly attempt: SettledAttempt;
      readonly dueIn: number;
    } & Quiet);

/** Effect of the receiver's response on its lane. */
interface Quiet {
  /** How long to hold the lane because the receiver asked for a pause, in ms. */
  readonly holdLaneFor?: number;
}

/** Longest time for which a lane is held after an attempt: an hour, in ms. */
export const longestHold = 3_600_000;

/** Contents of an attempt's row. A plain success has none. */
interface SettledAttempt {
  readonly outcome: AttemptOutcome;
  readonly error: string;
}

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
    case 'retry': {
      const asked = retryAfterMs(outcome.retryAfter, ages.now) ?? 0;
      if (ages.untilPlanned !== undefined) {
        const pause = asked === 0 && outcome.kind === '429' ? backoff(1, limits.retry, random) : asked;
        return afterExtraAttempt(outcome.kind, pause, ages.untilPlanned);
      }
      const dueIn = Math.max(backoff(attempt, limits.retry, random), asked, ages.busyFor ?? 0);
      // 429 Too Many Requests (RFC 6585, section 4) may come without a Retry-After.
      const quiet = asked > 0 || outcome.kind !== '429' ? asked : dueIn;
      const hold = quiet > 0 ? { holdLaneFor: Math.min(quiet, longestHold) } : {};
      const spent =
        attempt >= (limits.maxAttempts ?? Infinity) || (isList(limits.retry) && attempt > limits.retry.length);
      const tooLate = ages.sinceAccepted + dueIn > limits.maxAge || dueIn > (ages.untilDeadline ?? Infinity);
      return spent || tooLate
        ? { status: 'failed', attempt: { outcome: 'failed', error: outcome.kind }, ...hold }
        : { status: 'pending', attempt: { outcome: 'retried', error: outcome.kind }, dueIn, ...hold };
    }
    case 'cancelled':
      return { status: 'cancelled', attempt: { outcome: 'failed', error: outcome.kind } };
  }
}

/**
 * An extra attempt neither ends a delivery nor moves its next attempt.
 *
 * @param pause what the receiver asked for, in ms. It lasts until that attempt at most
 */
function afterExtraAttempt(error: string, pause: number, untilPlanned: number): Settlement {
  const dueIn = Math.max(0, untilPlanned);
  const holdLaneFor = Math.min(pause, dueIn, longestHold);
  return { status: 'pending', attempt: { outcome: 'retried', error }, dueIn, ...(holdLaneFor > 0 && { holdLaneFor }) };
}

/** The bounds of a channel's retries, in ms. */
interface BackoffBounds {
  /** Longest delay after the first attempt. */
  readonly first: number;
  /** Upper limit of the longest delay, which doubles with each attempt. */
  readonly max: number;
}

// `Array.isArray` doesn't narrow a readonly list.
const isList = (retry: SettlementLimits['retry']): retry is readonly number[] => Array.isArray(retry);

/**
 * The delay before the next attempt, in ms: random, up to a bound that doubles with each attempt, and at least a tenth
 * of the first bound. The full jitter keeps deliveries that failed together from being retried together. With a list,
 * it is the delay of this attempt, up to 10 % shorter or longer.
 *
 * @param attempt number of the failed attempt, from 1, counted from the last operator retry
 * @param random at least 0 and below 1
 */
export function backoff(attempt: number, retry: SettlementLimits['retry'], random: number): number {
  if (isList(retry)) return (retry[attempt - 1] ?? retry.at(-1)!) * (0.9 + random / 5);
  const { first, max } = retry;
  const bound = Math.min(max, first * 2 ** (attempt - 1));
  const floor = Math.min(first / 10, bound);
  return floor + random * (bound - floor);
}

const months = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec'];
const month = `(${months.join('|')})`;
const time = String.raw`(\d{2}):(\d{2}):(\d{2})`;
const imfFixdate = new RegExp(String.raw`^(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun), (\d{2}) ${month} (\d{4}) ${time} GMT$`);
const rfc850 = new RegExp(
  String.raw`^(?:Mon|Tues|Wednes|Thurs|Fri|Satur|Sun)day, (\d{2})-${month}-(\d{2}) ${time} GMT$`,
);
const asctime = new RegExp(String.raw`^(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun) ${month} ([ \d]\d) ${time} (\d{4})$`);

/**
 * The delay that the receiver asked for, in ms; undefined if it is missing or invalid.
 *
 * RFC 9110, section 10.2.3: whole seconds, or a date in any of the three formats of section 5.6.7. Ignored: empty and
 * unparsable values, negative numbers, dates that are past or don't exist, and several header lines, since it is
 * unclear which one applies.
 *
 * @param now the database's clock, in ms since 1970
 */
export function retryAfterMs(value: RetryAfter | undefined, now: number): number | undefined {
  if (typeof value === 'number') return Number.isFinite(value) && value >= 0 ? value : undefined;
  const field = Array.isArray(value) ? (value.length === 1 ? value[0] : undefined) : value;
  if (typeof field !== 'string') return undefined;
  const text = field.replace(/^[ \t]+|[ \t]+$/g, '');
  if (/^\d+$/.test(text)) return Math.min(Number(text) * 1_000, Number.MAX_SAFE_INTEGER);
  const date = httpDate(text, now);
  return date !== undefined && date > now ? date - now : undefined;
}

/** `Date.parse` would also accept other formats, some of them in the time zone of this machine. */
function httpDate(text: string, now: number): number | undefined {
  let match = imfFixdate.exec(text);
  if (match) return instant(match[3]!, match[2]!, match[1]!, match.slice(4));
  match = rfc850.exec(text);
  if (match) return instant(fullYear(match[3]!, now), match[2]!, match[1]!, match.slice(4));
  match = asctime.exec(text);
  if (match) return instant(match[6]!, match[1]!, match[2]!, match.slice(3, 6));
  return undefined;
}

// RFC 9110, section 5.6.7: a two-digit year that seems more than 50 years ahead is the latest past one with those
// digits.
function fullYear(digits: string, now: number): string {
  const thisYear = new Date(now).getUTCFullYear();
  const year = thisYear - (thisYear % 100) + Number(digits);
  return String(year > thisYear + 50 ? year - 100 : year);
}

function instant(year: string, monthName: string, day: string, clock: string[]): number | undefined {
  const [y, m, d] = [Number(year), months.indexOf(monthName), Number(day)];
  const [hour, minute, second] = clock.map(Number) as [number, number, number];
  // The grammar allows 60 for a leap second, which is treated as the next second.
  if (hour > 23 || minute > 59 || second > 60) return undefined;
  const midnight = new Date(0).setUTCFullYear(y, m, d);
  // `Date` turns 31 April into 1 May. Reject dates that don't exist.
  if (new Date(midnight).getUTCDate() !== d) return undefined;
  return midnight + ((hour * 60 + minute) * 60 + second) * 1_000;
}
