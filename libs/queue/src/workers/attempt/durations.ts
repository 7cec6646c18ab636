/**
 * The upper bounds of the histogram buckets, in seconds. They range from an immediate send to the longest default
 * backoff.
 */
export const durationBounds = [
  0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 900, 3_600,
] as const;

/**
 * A histogram of durations, converted to prom-client's format only when metrics are collected. `observe` of prom-client
 * costs 30 times as much, and each delivery would need two calls.
 */
export class Durations {
  /** Counts per bucket, not cumulative. The last bucket holds durations above all bounds. */
  readonly counts = new Array<number>(durationBounds.length + 1).fill(0);
  /** The sum of all durations, in seconds. */
  sum = 0;

  /**
   * Counts one duration in its bucket.
   *
   * @param ms negative values, caused by clock differences, count as 0
   */
  add(ms: number): void {
    const seconds = Math.max(0, ms) / 1_000;
    let bucket = 0;
    for (const bound of durationBounds) {
      if (!(seconds > bound)) break;
      bucket += 1;
    }
    this.counts[bucket]! += 1;
    this.sum += seconds;
  }
}

/** The histograms of how long a channel's deliveries have waited, and how long their sends took. */
export interface ChannelDurations {
  /** The time from when a delivery was due to the start of its send. */
  readonly waited: Durations;
  /** Duration of the send. */
  readonly sent: Durations;
}
