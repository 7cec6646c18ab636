import type { Duration } from '../../../options/src';
import type { PauseView } from '../reading/channels/pause-list';
import type { CappedCount } from '../core/views';

/**
 * The kind of change that `countMatching` counts for.
 *
 * @deprecated Use `OperationKind`.
 */
export type BulkOperation = 'retry' | 'cancel';

/**
 * The number of deliveries that a bulk retry or cancel would change.
 *
 * @deprecated Use `OperationPreview`.
 */
export interface BulkCount extends CappedCount {
  /** Pass it to the operation to leave out what matches only since then. */
  readonly asOf: Date;
}

/**
 * Options of `cancelMatching` and `retryMatching`.
 *
 * @deprecated Use `BeginOptions`.
 */
export interface BulkOptions {
  /** Recorded with each delivery. */
  readonly actor: string;
  /** The `asOf` of a count. Default: now. */
  readonly asOf?: Date;
  /** Maximum number of deliveries that one call changes, 1 to 10,000. Default: 10,000. */
  readonly limit?: number;
  /** The `next` of the previous call. */
  readonly after?: string;
}

/**
 * Options of `retryMatching`.
 *
 * @deprecated Use `BeginOptions`.
 */
export interface BulkRetryOptions extends BulkOptions {
  /**
   * Makes each delivery due at a random time within this duration, up to 24 hours. None waits for more than half of its
   * channel's `maxAge`, or past its deadline. Default: all are due now.
   */
  readonly spreadOver?: Duration;
  /** Whether to restart the `maxAge` of deliveries behind a retried one in its ordering key. Default: false. */
  readonly restartAgeBehind?: boolean;
}

/**
 * The result of one call of `retryMatching` or `cancelMatching`.
 *
 * @deprecated Use `Operation`.
 */
export interface BulkReport {
  /** Number of retried or cancelled deliveries. */
  readonly changed: number;
  /** Number of matching deliveries that another session had locked. Run the operation again for these. */
  readonly busy: number;
  /** The `after` of the next call; undefined if nothing is left. */
  readonly next: string | undefined;
}

/**
 * The result of `stats`: the backlog of each channel.
 *
 * @deprecated Use `ChannelState`.
 */
export interface QueueStats {
  /** The time of the count, by PostgreSQL's clock. */
  readonly at: Date;
  /** The channels of this application and all others that have deliveries, by name. */
  readonly channels: readonly ChannelStats[];
}

/**
 * The backlog and pauses of one channel.
 *
 * @deprecated Use `ChannelState`.
 */
export interface ChannelStats {
  readonly channel: string;
  /** Whether this process has the channel. */
  readonly known: boolean;
  /** Pauses of the whole channel; empty if it is running. */
  readonly pauses: readonly PauseView[];
  /** Number of lanes that are paused or on hold. */
  readonly pausedLanes: number;
  /** Includes deliveries in flight. Counted up to 10,000, like `failed`. */
  readonly pending: CappedCount;
  readonly failed: CappedCount;
  /** Counted pending deliveries that a worker could claim now, apart from order and pauses. At most 2,000. */
  readonly due: number;
  /** Counted pending deliveries that are being sent. */
  readonly inFlight: number;
  /** The earliest creation, or retry by an operator, of the counted pending deliveries. */
  readonly oldestPendingSince: Date | null;
}

/**
 * Options of `throughput`.
 *
 * @deprecated Use `ChartOptions`.
 */
export interface ThroughputOptions {
  /** The period to count, from 1 minute to 7 days. Default: `'1h'`. Deliveries past their retention are not counted. */
  readonly window?: number | `${number}${'s' | 'm' | 'h' | 'd'}`;
  /** Length of a bucket; at most 120 fit into the window. Default: a sixtieth of the window. */
  readonly bucket?: number | `${number}${'s' | 'm' | 'h' | 'd'}`;
}

/**
 * The result of `throughput`: ended deliveries per channel and time bucket.
 *
 * @deprecated Use `Chart`.
 */
export interface Throughput {
  readonly since: Date;
  readonly until: Date;
  readonly bucketMs: number;
  /** The start of each bucket, oldest first. The last one is not over yet. */
  readonly buckets: readonly Date[];
  readonly channels: readonly ChannelThroughput[];
}

/**
 * The numbers of a channel's ended deliveries in each time bucket.
 *
 * @deprecated Use `ChartBucket`.
 */
export interface ChannelThroughput {
  readonly channel: string;
  readonly succeeded: readonly number[];
  /** Failed and not retried since. */
  readonly failed: readonly number[];
  readonly cancelled: readonly number[];
  /** Whether some numbers are projections, because there were too many deliveries to count. */
  readonly estimated: boolean;
}
