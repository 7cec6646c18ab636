import { Injectable } from '@nestjs/common';
import { isDown } from '../../../../monitoring/src';
import { type Duration, milliseconds } from '../../../../options/src';
import { InvalidRequestError, NamedSql, OwnDatabase } from '../../../../queue/src';
import { dayMs, minuteMs } from '../../../../utils/src';
import { Cached } from '../../core/cached';
import { ReceiverFinder } from '../../reading/describe/receiver-finder';
import { optionalText, refuseUnknownKeys } from '../../core/conditions';
import { ReceiverNames } from '../../reading/describe/receiver-names';
import type { Receiver } from '../../core/receiver';

/** Options of `chart`. */
export interface ChartOptions {
  /** Length of the period until now, 10 minutes to 7 days. Default: `'1h'`. */
  readonly window?: Duration;
  readonly channel?: string;
  /** Limits the chart to this receiver. Its counts are kept for 2 days, in steps of 10 minutes. */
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

/** The outcomes of the attempts in one step of a chart. */
export interface ChartBucket {
  readonly from: Date;
  readonly until: Date;
  readonly succeeded: number;
  /** Attempts that failed and are repeated. */
  readonly retried: number;
  /** Deliveries that failed and are not retried. */
  readonly failed: number;
  /**
   * The average duration of its attempts, in ms. Only the chart of a channel or a receiver has it, and only if there
   * were attempts.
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

/** The possible lengths of a chart's bucket. Each is a whole number of minutes, the unit of the counts. */
const bucketSizesMs = [1, 2, 5, 10, 20, 30, 60, 120, 180].map((minutes) => minutes * minuteMs);
/** The maximum number of buckets in a chart. */
const maxBuckets = 72;
/** How long a cached chart is returned without a refresh. */
const cacheFreshMs = 5_000;
/** How long a cached chart is still returned while it is refreshed. */
const cacheMaxAgeMs = 15_000;

/**
 * Sums up the attempts in each bucket of a chart. Without durations, which the index of charts lacks, it doesn't read
 * the table.
 *
 * `$channel` is null for all channels, and `$lane` for whole channels.
 */
const bucketsSql = (withDurations: boolean): NamedSql<'channel' | 'lane' | 'startMs' | 'bucketMs'> =>
  new NamedSql(
    ['channel', 'lane', 'startMs', 'bucketMs'],
    (schema) => `
SELECT floor((date_part('epoch', c.at) * 1000 - $startMs::float8) / $bucketMs::float8)::integer AS bucket,
       sum(c.succeeded)::integer AS succeeded, sum(c.retried)::integer AS retried, sum(c.failed)::integer AS failed,
       ${withDurations ? 'sum(c.took_ms)' : 'NULL'}::float8 AS took
  FROM ${schema}.delivery_counts c
 WHERE c.lane = coalesce($lane::text, '') AND ($channel::text IS NULL OR c.channel = $channel)
   AND c.at >= timestamptz 'epoch' + $startMs::float8 * interval '1 ms'
 GROUP BY bucket`,
  );

/**
 * Selects the outages of a chart, with what failed in them, the largest first. That includes outages that still last.
 *
 * `$channel` and `$lane` are null for all.
 */
const outagesSql = new NamedSql(
  ['channel', 'lane', 'startMs'],
  (schema) => `
WITH outage AS (
  SELECT o.channel, o.lane, o.since, o.until, o.error FROM ${schema}.delivery_outages o
   WHERE o.until >= timestamptz 'epoch' + $startMs::float8 * interval '1 ms'
   UNION ALL
  SELECT r.channel, r.lane, r.failing_since, NULL, r.last_error FROM ${schema}.delivery_receivers r
   WHERE ${isDown('r')}
)
SELECT o.channel, o.lane, o.since AS "from", o.until, o.error, f.failed
  FROM outage o CROSS JOIN LATERAL (
    SELECT count(*)::integer AS failed FROM ${schema}.deliveries d
     WHERE d.status = 'failed' AND d.channel = o.channel AND d.lane = o.lane
       AND d.settled_at >= o.since - interval '1 s' AND d.settled_at <= coalesce(o.until, 'infinity')) f
 WHERE ($channel::text IS NULL OR o.channel = $channel) AND ($lane::text IS NULL OR o.lane = $lane)
 ORDER BY f.failed DESC, o.since DESC
 LIMIT 50`,
);

/** A row of `bucketsSql`: the attempts in one bucket, and their total duration in ms. */
interface BucketRow {
  readonly bucket: number;
  readonly succeeded: number;
  readonly retried: number;
  readonly failed: number;
  readonly took: number | null;
}

/** A row of `outagesSql`. Its lane is empty for what a channel sends without a lane. */
type OutageRow = Omit<Outage, 'name' | 'lane'> & { readonly lane: string };

/** Reads the counts that workers write, for charts. */
@Injectable()
export class Charts {
  private readonly cache = new Cached<Chart>(cacheFreshMs, cacheMaxAgeMs);

  constructor(
    private readonly database: OwnDatabase,
    private readonly names: ReceiverNames,
    private readonly receivers: ReceiverFinder,
  ) {}

  /** Validates the options, and returns the chart from the cache or the database. */
  async read(options: ChartOptions): Promise<Chart> {
    refuseUnknownKeys(options, ['window', 'channel', 'lane']);
    const windowMs = milliseconds(options.window ?? '1h');
    if (windowMs === undefined || windowMs < 10 * minuteMs || windowMs > 7 * dayMs) {
      throw new InvalidRequestError('window', "must be a duration from '10m' to '7d'");
    }
    const channel = optionalText(options.channel, 'channel');
    const requestedLane = optionalText(options.lane, 'lane');
    if (requestedLane !== null && channel === null) throw new InvalidRequestError('lane', 'needs its channel');
    const lane = requestedLane && ((await this.receivers.resolveLane(channel!, requestedLane)) ?? requestedLane);
    return this.cache.get(JSON.stringify([windowMs, channel, lane]), () => this.load(windowMs, channel, lane));
  }

  /** Reads a chart from the database, with the smallest buckets that keep their number within the maximum. */
  private async load(windowMs: number, channel: string | null, lane: string | null): Promise<Chart> {
    const minBucketMs = lane === null ? minuteMs : 10 * minuteMs;
    const bucketMs = bucketSizesMs.find((step) => step >= minBucketMs && windowMs / step <= maxBuckets)!;
    const { now, buckets, outages } = await this.database.read(async (run) => {
      const [clock] = await run<{ now: Date }>('SELECT clock_timestamp() AS now');
      const databaseNow = clock!.now;
      const start = firstBucketStart(databaseNow, windowMs, bucketMs);
      const bucketRows: BucketRow[] = await run(bucketsSql(channel !== null), {
        channel,
        lane,
        startMs: start,
        bucketMs,
      });
      const outageRows: OutageRow[] = await run(outagesSql, { channel, lane, startMs: start });
      return { now: databaseNow, buckets: bucketRows, outages: outageRows };
    });
    const start = firstBucketStart(now, windowMs, bucketMs);
    const unnamedOutages = outages.map((outage) => ({ ...outage, lane: outage.lane || null }));
    const names = await this.names.of(unnamedOutages);
    const bucketCount = Math.ceil((now.getTime() - start) / bucketMs);
    return {
      from: new Date(start),
      until: now,
      bucketMs,
      buckets: Array.from({ length: bucketCount }, (_, index) => {
        const row = buckets.find(({ bucket }) => bucket === index);
        return toChartBucket(row, start + index * bucketMs, bucketMs);
      }),
      outages: unnamedOutages.map((outage) => names.named(outage)),
    };
  }
}

/** Builds one bucket of a chart from its row. A bucket without attempts has no row. */
function toChartBucket(row: BucketRow | undefined, fromMs: number, bucketMs: number): ChartBucket {
  const { succeeded = 0, retried = 0, failed = 0, took = null } = row ?? {};
  const attempts = succeeded + retried + failed;
  const average = took !== null && attempts > 0 && { averageMs: Math.round(took / attempts) };
  return { from: new Date(fromMs), until: new Date(fromMs + bucketMs), succeeded, retried, failed, ...average };
}

/** Returns the first boundary of a bucket within the window that ends now, in ms since 1970. */
const firstBucketStart = (now: Date, windowMs: number, bucketMs: number): number =>
  Math.floor((now.getTime() - windowMs) / bucketMs + 1) * bucketMs;
