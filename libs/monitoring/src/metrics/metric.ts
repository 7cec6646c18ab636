import {
  type AttemptObserver,
  type AttemptTally,
  type ChannelRegistry,
  type DeliveryCleaner,
  type DeliveryWorkers,
  durationBounds,
  type Durations,
  type Queue,
  type WakeUps,
} from '../../../queue/src';
import type { HandlerRuns } from './handler-runs';
import type { QueueCounter } from '../counter/queue-counter';

/** The services of one application that provide the values of its metrics. */
export interface MetricsSource {
  readonly queue: Queue;
  readonly channels: ChannelRegistry;
  readonly tally: AttemptTally;
  readonly observer: AttemptObserver;
  readonly counter: QueueCounter;
  readonly workers: DeliveryWorkers;
  readonly cleaner: DeliveryCleaner;
  readonly wakeUps: WakeUps;
  readonly runs: HandlerRuns;
}

/** One sample of a metric. */
export interface Sample {
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
  /** The end of the series' name in a histogram: `_bucket`, `_sum` or `_count`. */
  readonly suffix?: string;
}

/** A Prometheus metric, with the function that reads its samples at each scrape. */
export interface MetricDefinition {
  /** The metric's name, without the option `prefix`. */
  readonly name: string;
  readonly help: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  /** How to combine the values of several processes, or of several applications with the same registry. */
  readonly aggregator: 'sum' | 'max';
  readonly read: (source: MetricsSource) => Sample[];
  /** Changes the samples after those of all applications with the same registry are merged. */
  readonly combine?: (samples: Sample[]) => Sample[];
}

/**
 * Turns recorded durations into the samples of a Prometheus histogram: cumulative buckets, sum and count.
 *
 * @param bounds the values of `durationBounds` that get a bucket
 */
export function histogram(
  labels: Sample['labels'],
  { counts, sum }: Durations,
  bounds: readonly (typeof durationBounds)[number][] = durationBounds,
): Sample[] {
  const cumulativeCount = (buckets: number): number =>
    counts.slice(0, buckets).reduce((total, count) => total + count, 0);
  const bucket = (le: string, value: number): Sample => ({ labels: { le, ...labels }, value, suffix: '_bucket' });
  const total = cumulativeCount(counts.length);
  return [
    ...bounds.map((bound) => bucket(String(bound), cumulativeCount(durationBounds.indexOf(bound) + 1))),
    bucket('+Inf', total),
    { labels, value: sum, suffix: '_sum' },
    { labels, value: total, suffix: '_count' },
  ];
}
