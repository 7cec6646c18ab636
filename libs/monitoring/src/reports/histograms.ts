import { dayMs, hourMs, minuteMs } from '../../../utils/src';

// Histograms are stored without their bounds, so the bounds can never change.

const belowOneMinute = [10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000, 30_000];

/** Upper bounds of the histogram `delays`, in ms: the time from when a successful attempt was due until it ended. */
export const delayBounds: readonly number[] = [...belowOneMinute, minuteMs, 5 * minuteMs, hourMs];

/**
 * Upper bounds of the histogram `delivery_times`, in ms: the time from a delivery's creation or scheduled time to its
 * success.
 */
export const deliveryTimeBounds: readonly number[] = [
  ...belowOneMinute,
  ...[1, 2, 3, 5, 10, 15, 30].map((minutes) => minutes * minuteMs),
  ...[1, 2, 3, 6, 12].map((hours) => hours * hourMs),
  ...[1, 2, 3, 7].map((days) => days * dayMs),
];

/** Counts a time in a histogram, which grows up to that time's bucket. The last bucket is for times above all bounds. */
export function addToHistogram(histogram: number[], bounds: readonly number[], ms: number): void {
  let bucket = 0;
  while (bucket < bounds.length && ms > bounds[bucket]!) bucket += 1;
  while (histogram.length <= bucket) histogram.push(0);
  histogram[bucket]! += 1;
}

/**
 * Returns the first bound within which this share of a histogram lies, if there is one.
 *
 * @param total the number of all deliveries, if the histogram may lack some
 */
export function percentileBoundMs(
  histogram: readonly number[],
  bounds: readonly number[],
  percent: number,
  total = histogram.reduce((sum, count) => sum + count, 0),
): number | null {
  let cumulativeCount = 0;
  for (const [bucket, boundMs] of bounds.entries()) {
    cumulativeCount += histogram[bucket] ?? 0;
    if (cumulativeCount * 100 >= total * percent) return boundMs;
  }
  return null;
}
