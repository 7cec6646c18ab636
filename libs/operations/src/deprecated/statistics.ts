import { Injectable } from '@nestjs/common';
import { milliseconds } from '../../../options/src';
import { ChannelRegistry, inEachIndex, InvalidRequestError, isInFlight, OwnDatabase, Queue } from '../../../queue/src';
import { Pauses } from '../change/pauses';
import { refuseUnknownKeys } from '../find/conditions';
import { shownChannelSql } from '../find/incoming.sql';
import { allChannelsSql, endedPairsSql } from '../find/pairs.sql';
import type { CappedCount } from '../find/views';
import type { ChannelThroughput, QueueStats, Throughput, ThroughputOptions } from './types';

const mostCounted = 10_000;
const mostDue = 2_000;
/** Ended deliveries of a channel and status that are counted exactly. */
const mostExact = 40_000;
/** Beyond that, each bucket is sampled in several parts, so that a burst isn't taken for a steady rate. */
const [parts, sampled] = [4, 250];
const minute = 60_000;

/** $1 channels of this process · $2 maximum number of rows to read from each index */
const statsSql = (schema: string): string => `
WITH RECURSIVE ${allChannelsSql(schema)}
SELECT ${shownChannelSql('channel.name')} AS channel, sum(pending.pending)::integer AS pending, sum(pending.due)::integer AS due,
       sum(pending.in_flight)::integer AS in_flight, min(pending.oldest) AS oldest, sum(failed.failed)::integer AS failed,
       statement_timestamp() AS at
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
      FROM (SELECT FROM ${schema}.deliveries d WHERE d.status = 'failed' AND d.channel = channel.name LIMIT $2::bigint) seen) failed
 GROUP BY 1 ORDER BY 1`;

/**
 * Ended deliveries by channel, status and bucket. If a part has more than its sample, the rate of the sample is
 * projected onto it. $1 start of the first bucket · $2 length of a part in ms · $3 number of parts
 */
function throughputSql(schema: string): string {
  const ofPair = `FROM ${schema}.deliveries d WHERE d.status <> 'pending' AND d.channel = pair.channel AND d.status = pair.status`;
  const startOf = (nth: string): string => `$1::timestamptz + ${nth} * $2::float8 * interval '1 ms'`;
  return `
WITH RECURSIVE ${endedPairsSql(schema)}, pair AS MATERIALIZED (
  SELECT pair.*, CASE WHEN seen.count > ${mostExact} THEN ${sampled} ELSE ${mostExact + 1} END AS most
    FROM ended pair
   CROSS JOIN LATERAL (SELECT count(*) FROM (SELECT ${ofPair} AND d.settled_at >= $1 LIMIT ${mostExact + 1}) d) seen
   WHERE seen.count > 0
)
SELECT ${shownChannelSql('pair.channel')} AS channel, pair.status, part.nth / ${parts} AS bucket, bool_or(seen.count = pair.most) AS estimated,
       sum(CASE WHEN seen.count < pair.most OR seen.reached = part.since THEN seen.count
                ELSE seen.count * extract(epoch FROM greatest(seen.reached, least(part.until, now())) - part.since)
                                / extract(epoch FROM seen.reached - part.since) END)::float8 AS count
  FROM pair
 CROSS JOIN (SELECT nth, ${startOf('nth')} AS since, ${startOf('(nth + 1)')} AS until
               FROM generate_series(0, $3::integer - 1) nth) part
 CROSS JOIN LATERAL (
    SELECT count(*), max(settled_at) AS reached
      FROM (SELECT d.settled_at ${ofPair} AND d.settled_at >= part.since AND d.settled_at < part.until
             ORDER BY d.settled_at LIMIT pair.most) d) seen
 WHERE seen.count > 0
 GROUP BY 1, 2, 3`;
}

interface StatsRow {
  readonly channel: string;
  readonly pending: number;
  readonly failed: number;
  readonly due: number;
  readonly in_flight: number;
  readonly oldest: Date | null;
  readonly at: Date;
}

interface BucketRow {
  readonly channel: string;
  readonly status: 'succeeded' | 'failed' | 'cancelled';
  readonly bucket: number;
  readonly count: number;
  readonly estimated: boolean;
}

/**
 * Counts the rows of deliveries. The reports behind `channelStates` and `chart` lack those in flight and cancelled
 * ones.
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
    const rows = await this.database.rows<StatsRow>(statsSql(this.queue.schema), [known, mostCounted + 1]);
    const channels = rows.map((row) => {
      const own = pauses.filter(({ channel }) => channel === row.channel);
      return {
        channel: row.channel,
        known: known.includes(row.channel),
        pauses: own.filter(({ lane }) => lane === null),
        pausedLanes: own.filter(({ lane }) => lane !== null).length,
        pending: capped(row.pending),
        failed: capped(row.failed),
        due: Math.min(row.due, mostDue),
        inFlight: row.in_flight,
        oldestPendingSince: row.oldest,
      };
    });
    return { at: rows[0]?.at ?? new Date(), channels };
  }

  async throughput(options: ThroughputOptions): Promise<Throughput> {
    const { window, bucketMs } = readWindow(options);
    const { until } = (await this.database.rows<{ until: Date }>('SELECT clock_timestamp() AS until'))[0]!;
    const length = Math.ceil(window / bucketMs);
    const start = (Math.floor(until.getTime() / bucketMs) - length + 1) * bucketMs;
    const buckets = Array.from({ length }, (_, nth) => new Date(start + nth * bucketMs));
    const since = buckets[0]!;
    const values = [since, bucketMs / parts, length * parts];
    const rows = await this.database.rows<BucketRow>(throughputSql(this.queue.schema), values);
    const names = [...new Set(rows.map(({ channel }) => channel))].toSorted();
    const channels = names.map((channel): ChannelThroughput => {
      const own = rows.filter((row) => row.channel === channel);
      const of = (status: BucketRow['status']): number[] =>
        buckets.map((_, nth) => Math.round(own.find((row) => row.status === status && row.bucket === nth)?.count ?? 0));
      const estimated = own.some((row) => row.estimated);
      return { channel, succeeded: of('succeeded'), failed: of('failed'), cancelled: of('cancelled'), estimated };
    });
    return { since, until, bucketMs, buckets, channels };
  }
}

const capped = (count: number): CappedCount => ({ count: Math.min(count, mostCounted), capped: count > mostCounted });

/** @throws InvalidRequestError */
function readWindow(options: ThroughputOptions): { window: number; bucketMs: number } {
  refuseUnknownKeys(options, ['window', 'bucket']);
  const window = milliseconds(options.window ?? '1h');
  if (window === undefined || window < minute || window > 7 * 24 * 60 * minute) {
    throw new InvalidRequestError('window', "must be a duration from '1m' to '7d'");
  }
  const bucketMs = options.bucket === undefined ? window / 60 : milliseconds(options.bucket);
  if (bucketMs === undefined || bucketMs < window / 120 || bucketMs > window) {
    throw new InvalidRequestError('bucket', 'must be a duration from a 120th of the window to the whole window');
  }
  return { window, bucketMs };
}
