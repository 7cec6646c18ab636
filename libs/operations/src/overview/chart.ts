import { Injectable } from '@nestjs/common';
import { type Duration, milliseconds } from '../../../options/src';
import { InvalidRequestError, OwnDatabase, Queue } from '../../../queue/src';
import { isDown } from '../../../monitoring/src';
import { Cached } from '../cached';
import { optionalText, refuseUnknownKeys } from '../find/conditions';
import { ReceiverFinder } from '../describe/receiver-finder';
import { ReceiverNames } from '../situation/facts/receiver-names';
import type { Receiver } from '../situation/situation';

/** Options of `chart`. */
export interface ChartOptions {
  /** Length of the period until now, 10 minutes to 7 days. Default: `'1h'`. */
  readonly window?: Duration;
  readonly channel?: string;
  /** Only this receiver. Kept for 2 days, in steps of 10 minutes. */
  readonly lane?: string;
}

/** Exact counts of attempts over time. */
export interface Chart {
  readonly from: Date;
  readonly until: Date;
  readonly bucketMs: number;
  /** Oldest first, without gaps. The last one has not ended yet. */
  readonly buckets: readonly ChartBucket[];
  /** Outages of at least a minute that touch the period, and those that last. */
  readonly outages: readonly Outage[];
}

export interface ChartBucket {
  readonly from: Date;
  readonly until: Date;
  readonly succeeded: number;
  /** Attempts that failed and are repeated. */
  readonly retried: number;
  /** Deliveries that failed and are not retried. */
  readonly failed: number;
  /**
   * The average duration of its attempts, in ms. Only in the chart of a channel or a receiver, and only if there were
   * attempts.
   */
  readonly averageMs?: number;
}

/** A time in which a receiver accepted nothing. */
export interface Outage extends Receiver {
  readonly from: Date;
  /** Null while it lasts. */
  readonly until: Date | null;
  readonly error: string | null;
  /** Messages that failed in this time and were not retried or cancelled since. */
  readonly failed: number;
}

const minuteMs = 60_000;
/** Possible lengths of a bucket, in ms. Each is a whole number of minutes, the unit of the counts. */
const bucketSizesMs = [1, 2, 5, 10, 20, 30, 60, 120, 180].map((minutes) => minutes * minuteMs);
/** The maximum number of buckets. */
const maxBuckets = 72;
/** How long a chart is returned without a refresh, and while it is refreshed, in ms. */
const [cacheFreshMs, cacheMaxAgeMs] = [5_000, 15_000];

/**
 * Sums by bucket. Without durations, which the index of charts lacks, it doesn't read the table.
 *
 * $1 channel, null for all · $2 lane, null for whole channels · $3 start and $4 length of a bucket in ms since 1970
 */
const bucketsSql = (schema: string, withDurations: boolean): string => `
SELECT floor((date_part('epoch', c.at) * 1000 - $3::float8) / $4::float8)::integer AS bucket,
       sum(c.succeeded)::integer AS succeeded, sum(c.retried)::integer AS retried, sum(c.failed)::integer AS failed,
       ${withDurations ? 'sum(c.took_ms)' : 'NULL'}::float8 AS took
  FROM ${schema}.delivery_counts c
 WHERE c.lane = coalesce($2::text, '') AND ($1::text IS NULL OR c.channel = $1) AND c.at >= timestamptz 'epoch' + $3::float8 * interval '1 ms'
 GROUP BY bucket`;

/**
 * Outages that ended after $3 (ms since 1970) or last, with what failed in them, the largest first.
 *
 * $1 channel and $2 lane, null for all
 */
const outagesSql = (schema: string): string => `
WITH outage AS (
  SELECT o.channel, o.lane, o.since, o.until, o.error FROM ${schema}.delivery_outages o
   WHERE o.until >= timestamptz 'epoch' + $3::float8 * interval '1 ms'
   UNION ALL
  SELECT r.channel, r.lane, r.failing_since, NULL, r.last_error FROM ${schema}.delivery_receivers r
   WHERE ${isDown('r')}
)
SELECT o.channel, o.lane, o.since AS "from", o.until, o.error, f.failed
  FROM outage o CROSS JOIN LATERAL (
    SELECT count(*)::integer AS failed FROM ${schema}.deliveries d
     WHERE d.status = 'failed' AND d.channel = o.channel AND d.lane = o.lane
       AND d.settled_at >= o.since - interval '1 s' AND d.settled_at <= coalesce(o.until, 'infinity')) f
 WHERE ($1::text IS NULL OR o.channel = $1) AND ($2::text IS NULL OR o.lane = $2)
 ORDER BY f.failed DESC, o.since DESC
 LIMIT 50`;

interface BucketRow {
  readonly bucket: number;
  readonly succeeded: number;
  readonly retried: number;
  readonly failed: number;
  readonly took: number | null;
}

type OutageRow = Omit<Outage, 'name' | 'lane'> & { readonly lane: string };

/** Reads the counts that workers write, for charts. */
@Injectable()
export class Charts {
  private readonly statements: Record<'all' | 'one' | 'outages', string>;
  private readonly cache = new Cached<Chart>(cacheFreshMs, cacheMaxAgeMs);

  constructor(
    private readonly database: OwnDatabase,
    private readonly names: ReceiverNames,
    private readonly receivers: ReceiverFinder,
    { schema }: Queue,
  ) {
    this.statements = { all: bucketsSql(schema, false), one: bucketsSql(schema, true), outages: outagesSql(schema) };
  }

  async read(options: ChartOptions): Promise<Chart> {
    refuseUnknownKeys(options, ['window', 'channel', 'lane']);
    const windowMs = milliseconds(options.window ?? '1h');
    if (windowMs === undefined || windowMs < 10 * minuteMs || windowMs > 7 * 24 * 60 * minuteMs) {
      throw new InvalidRequestError('window', "must be a duration from '10m' to '7d'");
    }
    const channel = optionalText(options.channel, 'channel');
    const requestedLane = optionalText(options.lane, 'lane');
    if (requestedLane !== null && channel === null) throw new InvalidRequestError('lane', 'needs its channel');
    const lane = requestedLane && ((await this.receivers.laneOf(channel!, requestedLane)) ?? requestedLane);
    return this.cache.get(JSON.stringify([windowMs, channel, lane]), () => this.load(windowMs, channel, lane));
  }

  private async load(windowMs: number, channel: string | null, lane: string | null): Promise<Chart> {
    const minBucketMs = lane === null ? minuteMs : 10 * minuteMs;
    const bucketMs = bucketSizesMs.find((step) => step >= minBucketMs && windowMs / step <= maxBuckets)!;
    const { now, buckets, outages } = await this.database.read(async (run) => {
      const [clock] = await run<{ now: Date }>('SELECT clock_timestamp() AS now');
      const start = firstBucketStart(clock!.now, windowMs, bucketMs);
      return {
        now: clock!.now,
        buckets: await run<BucketRow>(this.statements[channel === null ? 'all' : 'one'], [channel, lane, start, bucketMs]),
        outages: await run<OutageRow>(this.statements.outages, [channel, lane, start]),
      };
    });
    const start = firstBucketStart(now, windowMs, bucketMs);
    const named = outages.map((outage) => ({ ...outage, lane: outage.lane || null }));
    const names = await this.names.of(named);
    return {
      from: new Date(start),
      until: now,
      bucketMs,
      buckets: Array.from({ length: Math.ceil((now.getTime() - start) / bucketMs) }, (_, nth) => {
        const {
          succeeded = 0,
          retried = 0,
          failed = 0,
          took = null,
        } = buckets.find(({ bucket }) => bucket === nth) ?? {};
        const from = start + nth * bucketMs;
        const attempts = succeeded + retried + failed;
        const average = took !== null && attempts > 0 && { averageMs: Math.round(took / attempts) };
        return { from: new Date(from), until: new Date(from + bucketMs), succeeded, retried, failed, ...average };
      }),
      outages: named.map((outage) => names.named(outage)),
    };
  }
}

const firstBucketStart = (now: Date, windowMs: number, bucketMs: number): number =>
  Math.floor((now.getTime() - windowMs) / bucketMs + 1) * bucketMs;
