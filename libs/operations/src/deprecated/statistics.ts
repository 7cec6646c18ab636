import { Injectable } from '@nestjs/common';
import { milliseconds } from '../../../options/src';
import {
  ChannelRegistry,
  inEachIndex,
  InvalidRequestError,
  isInFlight,
  NamedSql,
  onlyRow,
  OwnDatabase,
  Queue,
} from '../../../queue/src';
import { dayMs, minuteMs } from '../../../utils/src';
import { Pauses } from '../changing/immediate/pauses';
import { refuseUnknownKeys } from '../core/conditions';
import { shownChannelSql } from '../core/sql/incoming.sql';
import { allChannelsSql, endedPairsSql } from '../core/sql/pairs.sql';
import type { CappedCount } from '../core/views';
import type { ChannelThroughput, QueueStats, Throughput, ThroughputOptions } from './types';

/** The cap of a channel's counts of pending and of failed deliveries in `stats`. */
const maxBacklogCount = 10_000;
/** The cap of a channel's count of due deliveries in `stats`. */
const maxDueCount = 2_000;
/** The number of ended deliveries per channel and status up to which `throughput` counts exactly, without sampling. */
const maxExactCount = 40_000;
/** The number of parts in which `throughput` samples a time bucket, so that a burst isn't taken for a steady rate. */
const partsPerBucket = 4;
/** The number of deliveries that `throughput` reads per part of a time bucket when it samples. */
const sampleSizePerPart = 250;

/**
 * Counts the pending, due, in-flight and failed deliveries of each channel.
 *
 * $1 channels of this process · $2 maximum number of rows to read from each index
 */
const statsSql = (schema: string): string => `
WITH RECURSIVE ${allChannelsSql(schema)}
SELECT ${shownChannelSql('channel.name')} AS channel, sum(pending.pending)::integer AS pending,
       sum(pending.due)::integer AS due, sum(pending.in_flight)::integer AS in_flight,
       min(pending.oldest) AS oldest, sum(failed.failed)::integer AS failed, statement_timestamp() AS at
  FROM channel
 CROSS JOIN LATERAL (
    SELECT count(*)::integer AS pending, count(*) FILTER (WHERE is_due AND NOT is_claimed)::integer AS due,
           count(*) FILTER (WHERE is_claimed)::integer AS in_flight, min(since) AS oldest
      FROM (${inEachIndex(
        ({ where, order }) => `
        SELECT d.due_at <= now() AS is_due, ${isInFlight} AS is_claimed, coalesce(d.retried_at, d.created_at) AS since
          FROM ${schema}.deliveries d WHERE ${where} AND d.channel = channel.name ORDER BY ${order} LIMIT $2::bigint`,
      )}) seen) pending
 CROSS JOIN LATERAL (
    SELECT count(*)::integer AS failed
      FROM (SELECT FROM ${schema}.deliveries d
             WHERE d.status = 'failed' AND d.channel = channel.name LIMIT $2::bigint) seen) failed
 GROUP BY 1 ORDER BY 1`;

/**
 * Ended deliveries by channel, status and bucket. If a part has more than its sample, the rate of the sample is
 * projected onto it.
 */
const throughputSql = new NamedSql(['since', 'partMs', 'partCount'], (schema) => {
  const fromEndedDeliveries = `FROM ${schema}.deliveries d
    WHERE d.status <> 'pending' AND d.channel = pair.channel AND d.status = pair.status`;
  const partStartSql = (nth: string): string => `$since::timestamptz + ${nth} * $partMs::float8 * interval '1 ms'`;
  return `
WITH RECURSIVE ${endedPairsSql(schema)}, pair AS MATERIALIZED (
  SELECT pair.*, CASE WHEN seen.count > ${maxExactCount} THEN ${sampleSizePerPart} ELSE ${maxExactCount + 1} END AS most
    FROM ended pair
   CROSS JOIN LATERAL (
      SELECT count(*) FROM (SELECT ${fromEndedDeliveries} AND d.settled_at >= $since LIMIT ${maxExactCount + 1}) d) seen
   WHERE seen.count > 0
)
SELECT ${shownChannelSql('pair.channel')} AS channel, pair.status, part.nth / ${partsPerBucket} AS bucket,
       bool_or(seen.count = pair.most) AS estimated,
       sum(CASE WHEN seen.count < pair.most OR seen.reached = part.since THEN seen.count
                ELSE seen.count * extract(epoch FROM greatest(seen.reached, least(part.until, now())) - part.since)
                                / extract(epoch FROM seen.reached - part.since) END)::float8 AS count
  FROM pair
 CROSS JOIN (SELECT nth, ${partStartSql('nth')} AS since, ${partStartSql('(nth + 1)')} AS until
               FROM generate_series(0, $partCount::integer - 1) nth) part
 CROSS JOIN LATERAL (
    SELECT count(*), max(settled_at) AS reached
      FROM (SELECT d.settled_at ${fromEndedDeliveries} AND d.settled_at >= part.since AND d.settled_at < part.until
             ORDER BY d.settled_at LIMIT pair.most) d) seen
 WHERE seen.count > 0
 GROUP BY 1, 2, 3`;
});

/** One channel's counts of deliveries, for `stats`. */
interface StatsRow {
  readonly channel: string;
  readonly pending: number;
  readonly failed: number;
  readonly due: number;
  readonly in_flight: number;
  readonly oldest: Date | null;
  readonly at: Date;
}

/** The number of a channel's deliveries that ended with one status in one time interval, for `throughput`. */
interface BucketRow {
  readonly channel: string;
  readonly status: 'succeeded' | 'failed' | 'cancelled';
  readonly bucket: number;
  readonly count: number;
  readonly estimated: boolean;
}

/**
 * Implements the deprecated `stats` and `throughput` by counting rows of deliveries. It can't use the reports behind
 * `channelStates` and `chart`, because they lack in-flight and cancelled deliveries.
 */
@Injectable()
export class Statistics {
  constructor(
    private readonly database: OwnDatabase,
    private readonly channels: ChannelRegistry,
    private readonly pauses: Pauses,
    private readonly queue: Queue,
  ) {}

  async stats(): Promise<QueueStats> {
    const known = this.channels.names();
    const pauses = await this.pauses.all();
    const rows = await this.database.rows<StatsRow>(statsSql(this.queue.schema), [known, maxBacklogCount + 1]);
    const channels = rows.map((row) => {
      const channelPauses = pauses.filter(({ channel }) => channel === row.channel);
      return {
        channel: row.channel,
        known: known.includes(row.channel),
        pauses: channelPauses.filter(({ lane }) => lane === null),
        pausedLanes: channelPauses.filter(({ lane }) => lane !== null).length,
        pending: toCappedCount(row.pending),
        failed: toCappedCount(row.failed),
        due: Math.min(row.due, maxDueCount),
        inFlight: row.in_flight,
        oldestPendingSince: row.oldest,
      };
    });
    return { at: rows[0]?.at ?? new Date(), channels };
  }

  async throughput(options: ThroughputOptions): Promise<Throughput> {
    const { window, bucketMs } = readWindow(options);
    const { until } = onlyRow(await this.database.rows<{ until: Date }>('SELECT clock_timestamp() AS until'));
    const length = Math.ceil(window / bucketMs);
    const start = (Math.floor(until.getTime() / bucketMs) - length + 1) * bucketMs;
    const buckets = Array.from({ length }, (_, nth) => new Date(start + nth * bucketMs));
    const since = new Date(start);
    const values = { since, partMs: bucketMs / partsPerBucket, partCount: length * partsPerBucket };
    const rows: BucketRow[] = await this.database.rows(throughputSql, values);
    const names = [...new Set(rows.map(({ channel }) => channel))].toSorted();
    const channels = names.map((channel): ChannelThroughput => {
      const channelRows = rows.filter((row) => row.channel === channel);
      const countPerBucket = (status: BucketRow['status']): number[] =>
        buckets.map((_, index) => {
          const bucketRow = channelRows.find((row) => row.status === status && row.bucket === index);
          return Math.round(bucketRow?.count ?? 0);
        });
      return {
        channel,
        succeeded: countPerBucket('succeeded'),
        failed: countPerBucket('failed'),
        cancelled: countPerBucket('cancelled'),
        estimated: channelRows.some((row) => row.estimated),
      };
    });
    return { since, until, bucketMs, buckets, channels };
  }
}

const toCappedCount = (count: number): CappedCount => ({
  count: Math.min(count, maxBacklogCount),
  capped: count > maxBacklogCount,
});

/**
 * Validates the options of `throughput`, and returns the lengths of its window and buckets in ms.
 *
 * @throws InvalidRequestError
 */
function readWindow(options: ThroughputOptions): { window: number; bucketMs: number } {
  refuseUnknownKeys(options, ['window', 'bucket']);
  const window = milliseconds(options.window ?? '1h');
  if (window === undefined || window < minuteMs || window > 7 * dayMs) {
    throw new InvalidRequestError('window', "must be a duration from '1m' to '7d'");
  }
  const bucketMs = options.bucket === undefined ? window / 60 : milliseconds(options.bucket);
  if (bucketMs === undefined || bucketMs < window / 120 || bucketMs > window) {
    throw new InvalidRequestError('bucket', 'must be a duration from a 120th of the window to the whole window');
  }
  return { window, bucketMs };
}
