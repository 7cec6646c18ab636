import { Inject } from '@nestjs/common';
import type { DeliveryConditions } from '../core/conditions';
import { BulkChanges } from './bulk-changes';
import { Statistics } from './statistics';
import type {
  BulkCount,
  BulkOperation,
  BulkOptions,
  BulkReport,
  BulkRetryOptions,
  QueueStats,
  Throughput,
  ThroughputOptions,
} from './types';

export const deprecatedProviders = [BulkChanges, Statistics];

/** The methods of `DeliveryOperations` that only programs written for 0.1.0 need. */
export abstract class DeprecatedOperations {
  /** Retries and cancels many deliveries while the caller waits. */
  @Inject(BulkChanges) private readonly bulk: BulkChanges;
  /** Counts deliveries for `stats` and `throughput`. */
  @Inject(Statistics) private readonly statistics: Statistics;

  /**
   * Counts what `retryMatching` or `cancelMatching` would change.
   *
   * @deprecated Use `preview`.
   */
  countMatching(operation: BulkOperation, conditions: DeliveryConditions): Promise<BulkCount> {
    return this.bulk.count(operation, conditions);
  }

  /**
   * Retries matching deliveries, oldest first, with an audit entry for each. A call ends after about 10 seconds; pass
   * its `next` as `after` to continue.
   *
   * @deprecated Use `begin('retry', …)`.
   */
  retryMatching(conditions: DeliveryConditions, options: BulkRetryOptions): Promise<BulkReport> {
    return this.bulk.change('retry', conditions, options);
  }

  /**
   * Cancels matching deliveries, in the same way as `retryMatching`.
   *
   * @deprecated Use `begin('cancel', …)`.
   */
  cancelMatching(conditions: DeliveryConditions, options: BulkOptions): Promise<BulkReport> {
    return this.bulk.change('cancel', conditions, options);
  }

  /**
   * Counts the pending and failed deliveries of each channel.
   *
   * @deprecated Use `channelStates`.
   */
  stats(): Promise<QueueStats> {
    return this.statistics.stats();
  }

  /**
   * Counts ended deliveries over time.
   *
   * @deprecated Use `chart`.
   */
  throughput(options: ThroughputOptions = {}): Promise<Throughput> {
    return this.statistics.throughput(options);
  }
}
