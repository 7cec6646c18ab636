import { Injectable } from '@nestjs/common';
import { delayBounds, deliveryTimeBounds, isDown, percentileBoundMs } from '../../../../monitoring/src';
import { type Duration, milliseconds } from '../../../../options/src';
import { InvalidRequestError, isMissingRight, NamedSql, OwnDatabase, type SqlRunner } from '../../../../queue/src';
import { dayMs, minuteMs } from '../../../../utils/src';
import { Cached } from '../../core/cached';
import { ReceiverFinder } from '../../reading/describe/receiver-finder';
import { optionalText, refuseUnknownKeys } from '../../core/conditions';
import { countOutageFailuresSql } from '../../core/outage-failures';
import { ReceiverNames } from '../../reading/describe/receiver-names';
import type { Receiver } from '../../core/receiver';
import { type ChartScope, readBacklogHistory, readBucketsWithoutWorker } from './backlog-history';

/** Options of `chart`. */
export interface ChartOptions {
  /** Length of the period until now, 10 minutes to 7 days. Default: `'1h'`. */
  readonly window?: Duration;
  readonly channel?: string;
  /** Limits the chart to this receiver. Its counts are kept for 2 days, in steps of 10 minutes. */
  readonly lane?: string;
}

/** Exact counts of attempts over time, with the backlog and the delivery time. */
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
  /**
   * The deliveries that were running, due or retrying at the last count in this step. It is missing if no process
   * counted them, and in the chart of a receiver that is not a handler.
   */
  readonly waiting?: number;
  /**
   * The time within which half of the successful attempts had ended after they were due, in ms. It is rounded up to the
   * next of 14 bounds from 10 ms to an hour, and null above them. It is missing without successes, and with `lane`.
   */
  readonly medianWaitMs?: number | null;
  /** The 95th percentile of the time that `medianWaitMs` measures. */
  readonly p95WaitMs?: number | null;
  /**
   * The time within which half of the successes came after their delivery's creation or scheduled time, in ms. Unlike
   * `medianWaitMs`, it includes failed attempts and backoff. It is rounded up to the next of 27 bounds from 10 ms to 7
   * days, and null above them. It is missing without successes, with `lane`, and if the stored counts have no delivery
   * times.
   */
  readonly medianDeliveryMs?: number | null;
  /** The 95th percentile of the time that `medianDeliveryMs` measures. */
  readonly p95DeliveryMs?: number | null;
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
/** The maximum number of outages that one statement lists. */
export const maxListedOutages = 50;
/** The maximum number of buckets in a chart. */
const maxBuckets = 72;
/** How long a cached chart is returned without a refresh. */
const cacheFreshMs = 5_000;
/** How long a cached chart is still returned while it is refreshed. */
const cacheMaxAgeMs = 15_000;

/** An SQL aggregate that adds up the histograms in a column. Each has at most one entry more than its bounds. */
function histogramSum(column: string, bounds: readonly number[]): string {
  const sums = Array.from({ length: bounds.length + 1 }, (_, index) => `sum(${column}[${index + 1}])`);
  return `to_jsonb(array_remove(ARRAY[${sums.join(', ')}], NULL))`;
}

/**
 * Sums up the attempts in each bucket of a chart.
 *
 * `$channel` is null for all channels, and `$lane` for whole channels.
 */
const bucketsSql = (withDurations: boolean): NamedSql<'channel' | 'lane' | 'startMs' | 'bucketMs'> =>
  new NamedSql(
    ['channel', 'lane', 'startMs', 'bucketMs'],
    (schema) => `
SELECT floor((date_part('epoch', c.at) * 1000 - $startMs::float8) / $bucketMs::float8)::integer AS bucket,
       sum(c.succeeded)::integer AS succeeded, sum(c.retried)::integer AS retried, sum(c.failed)::integer AS failed,
       ${withDurations ? 'sum(c.took_ms)' : 'NULL'}::float8 AS took,
       ${histogramSum('c.delays', delayBounds)} AS delays,
       ${histogramSum('c.delivery_times', deliveryTimeBounds)} AS "deliveryTimes"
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
  FROM outage o CROSS JOIN LATERAL (${countOutageFailuresSql(schema, 'o')}) f
 WHERE ($channel::text IS NULL OR o.channel = $channel) AND ($lane::text IS NULL OR o.lane = $lane)
 ORDER BY f.failed DESC, o.since DESC
 LIMIT ${maxListedOutages}`,
);

/** A row of `bucketsSql`: the attempts in one bucket, and their total duration in ms. */
interface BucketRow {
  readonly bucket: number;
  readonly succeeded: number;
  readonly retried: number;
  readonly failed: number;
  readonly took: number | null;
  readonly delays: readonly number[];
  readonly deliveryTimes: readonly number[];
}

/** A row of `outagesSql`. Its lane is empty for what a channel sends without a lane. */
type OutageRow = Omit<Outage, 'name' | 'lane'> & { readonly lane: string };

/** The waiting deliveries in one step of a chart. */
export type BacklogPoint = Pick<ChartBucket, 'from' | 'waiting'>;

/** Reads the counts that workers write, for charts. */
@Injectable()
export class Charts {
  private readonly cache = new Cached<Chart>(cacheFreshMs, cacheMaxAgeMs);
  private readonly backlogCache = new Cached<BacklogPoint[]>(cacheFreshMs, cacheMaxAgeMs);
  private readonly absenceCache = new Cached<Date[]>(cacheFreshMs, cacheMaxAgeMs);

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

  /** Returns a handler's backlog over time. Its steps can be shorter than those of the handler's attempts. */
  readBacklog(window: Duration, channel: string, handler: string): Promise<BacklogPoint[]> {
    return this.backlogCache.get(JSON.stringify([window, channel, handler]), () =>
      this.database.read(async (run) => {
        const scope = { ...chooseBuckets(await readNow(run), milliseconds(window)!, minuteMs), channel, lane: handler };
        const counts = await readBacklogHistory(run, scope);
        return counts.map((waiting, index) => ({
          from: bucketStart(scope, index),
          ...(waiting !== undefined && { waiting }),
        }));
      }),
    );
  }

  /** Returns the starts of those steps of a backlog's chart in which no worker was running. */
  readStepsWithoutWorker(window: Duration): Promise<Date[]> {
    return this.absenceCache.get(String(window), () =>
      this.database
        .read(async (run) =>
          readBucketsWithoutWorker(run, chooseBuckets(await readNow(run), milliseconds(window)!, minuteMs)),
        )
        .catch((error: unknown) => {
          if (!isMissingRight(error)) throw error;
          return [];
        }),
    );
  }

  /** Reads a chart from the database. */
  private async load(windowMs: number, channel: string | null, lane: string | null): Promise<Chart> {
    const { outages, ...chart } = await this.database.read(async (run) => {
      const now = await readNow(run);
      const scope = { ...chooseBuckets(now, windowMs, lane === null ? minuteMs : 10 * minuteMs), channel, lane };
      const { startMs, bucketMs, bucketCount } = scope;
      const rows: BucketRow[] = await run(bucketsSql(channel !== null), { channel, lane, startMs, bucketMs });
      const outageRows: OutageRow[] = await run(outagesSql, { channel, lane, startMs });
      const backlog = await readBacklogHistory(run, scope);
      const buckets = Array.from({ length: bucketCount }, (_, index): ChartBucket => {
        const waiting = backlog[index];
        return {
          from: bucketStart(scope, index),
          until: bucketStart(scope, index + 1),
          ...attemptFields(rows.find(({ bucket }) => bucket === index)),
          ...(waiting !== undefined && { waiting }),
        };
      });
      return { from: new Date(startMs), until: now, bucketMs, buckets, outages: outageRows };
    });
    const unnamedOutages = outages.map((outage) => ({ ...outage, lane: outage.lane || null }));
    const names = await this.names.of(unnamedOutages);
    return { ...chart, outages: unnamedOutages.map((outage) => names.named(outage)) };
  }
}

/** Returns the fields of a bucket that describe its attempts. A bucket without attempts may have no row. */
function attemptFields(row: BucketRow | undefined): Omit<ChartBucket, 'from' | 'until'> {
  const { succeeded = 0, retried = 0, failed = 0, took = null, delays = [], deliveryTimes = [] } = row ?? {};
  const attempts = succeeded + retried + failed;
  const average = took !== null && attempts > 0 && { averageMs: Math.round(took / attempts) };
  const waits = delays.some(Boolean) && {
    medianWaitMs: percentileBoundMs(delays, delayBounds, 50),
    p95WaitMs: percentileBoundMs(delays, delayBounds, 95),
  };
  const times = deliveryTimes.some(Boolean) && {
    medianDeliveryMs: percentileBoundMs(deliveryTimes, deliveryTimeBounds, 50),
    p95DeliveryMs: percentileBoundMs(deliveryTimes, deliveryTimeBounds, 95),
  };
  return { succeeded, retried, failed, ...average, ...waits, ...times };
}

async function readNow(run: SqlRunner): Promise<Date> {
  const [clock] = await run<{ now: Date }>('SELECT clock_timestamp() AS now');
  return clock!.now;
}

/** Divides the window that ends now into the smallest buckets that keep their number within the maximum. */
function chooseBuckets(now: Date, windowMs: number, minBucketMs: number): Omit<ChartScope, 'channel' | 'lane'> {
  const bucketMs = bucketSizesMs.find((step) => step >= minBucketMs && windowMs / step <= maxBuckets)!;
  const startMs = Math.floor((now.getTime() - windowMs) / bucketMs + 1) * bucketMs;
  return { startMs, bucketMs, bucketCount: Math.ceil((now.getTime() - startMs) / bucketMs) };
}

const bucketStart = ({ startMs, bucketMs }: ChartScope, index: number): Date => new Date(startMs + index * bucketMs);
