/** The bounds of a channel's retries, in ms. */
export interface BackoffBounds {
  /** Longest delay after the first attempt. */
  readonly first: number;
  /** Upper limit of the longest delay, which doubles with each attempt. */
  readonly max: number;
}

/** The option `retry` of a channel or handler: the bounds of a backoff, or the delay after each attempt, in ms. */
export type RetryDelays = BackoffBounds | readonly number[];

/** Whether `retry` is a list of delays, and not bounds. `Array.isArray` doesn't narrow a readonly list. */
export const isDelayList = (retry: RetryDelays): retry is readonly number[] => Array.isArray(retry);

/**
 * The delay before the next attempt, in ms: random, up to a bound that doubles with each attempt, and at least a tenth
 * of the first bound. The full jitter keeps deliveries that failed together from being retried together. With a list,
 * it is the delay of this attempt, up to 10 % shorter or longer.
 *
 * @param attempt number of the failed attempt, from 1, counted from the last operator retry
 * @param random at least 0 and below 1
 */
export function backoff(attempt: number, retry: RetryDelays, random: number): number {
  if (isDelayList(retry)) return (retry[attempt - 1] ?? retry.at(-1)!) * (0.9 + random / 5);
  const { first, max } = retry;
  const bound = Math.min(max, first * 2 ** (attempt - 1));
  const floor = Math.min(first / 10, bound);
  return floor + random * (bound - floor);
}

/** The shortest delay that {@link backoff} can draw after this attempt, in ms. */
export const shortestBackoff = (attempt: number, retry: RetryDelays): number => backoff(attempt, retry, 0);

/** The upper bound of the delays that {@link backoff} can draw after this attempt, in ms. */
export const longestBackoff = (attempt: number, retry: RetryDelays): number => backoff(attempt, retry, 1);
