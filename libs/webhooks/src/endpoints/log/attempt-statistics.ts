import { dayMs, hourMs, minuteMs } from '../../../../utils/src';
import { read } from '../../core/read';
import { isThrottledSql } from './attempt-reason';
import type { TenantTables } from '../message/tenant-tables';
import { NamedSql } from '../../../../queue/src';

export type StatisticsPeriod = '1h' | '24h' | '7d' | '30d';

/** The counts and latencies of an endpoint's requests in a period. */
export interface AttemptFigures {
  readonly accepted: number;
  readonly failed: number;
  /** The share of accepted requests, from 0 to 1. `undefined` without requests. */
  readonly successRate: number | undefined;
  /** Durations of the requests that got a connection. `undefined` if none did. */
  readonly medianMs: number | undefined;
  readonly p95Ms: number | undefined;
}

/** An endpoint's success rate and latency over time. */
export interface EndpointStatistics extends AttemptFigures {
  readonly from: Date;
  readonly until: Date;
  /** The length of a bucket. Buckets are aligned to UTC, and the last one has not ended. */
  readonly stepMs: number;
  /** Whether only 10,000 attempts were counted, those of the newest messages. They began at `from`. */
  readonly capped: boolean;
  /** Oldest first, including empty ones. */
  readonly buckets: readonly (AttemptFigures & { readonly at: Date })[];
}

/** The length and number of the buckets into which each period of the statistics is divided. */
export const bucketsByPeriod: Readonly<Record<StatisticsPeriod, { readonly stepMs: number; readonly steps: number }>> =
  {
    '1h': { stepMs: 5 * minuteMs, steps: 12 },
    '24h': { stepMs: hourMs, steps: 24 },
    '7d': { stepMs: 6 * hourMs, steps: 28 },
    '30d': { stepMs: dayMs, steps: 30 },
  };

/** How many of an endpoint's newest attempts the statistics count. */
const maxCountedAttempts = 10_000;

/** SQL: an attempt `a` was a request whose result says something about the endpoint. */
export const isRequestSql = `(coalesce(a.error, '') NOT IN ('disabled', 'interrupted') AND NOT ${isThrottledSql})`;

/** SQL: an attempt `a` was such a request, and the endpoint didn't accept it. */
export const isFailedRequestSql = `(${isRequestSql} AND coalesce(a.status NOT BETWEEN 200 AND 299, true))`;

/**
 * Aggregates an endpoint's requests: a row for each bucket that has any, and a total with a null `step`. Times are in
 * ms.
 */
const statisticsSql = new NamedSql(
  ['endpoint', 'stepMs', 'steps'],
  (schema) => `
WITH newest AS MATERIALIZED (
  SELECT date_part('epoch', a.started_at) * 1000 AS at, a.duration, a.status, a.error, a.cause
    FROM ${schema}.webhook_attempts a
   WHERE a.endpoint_id = $endpoint ORDER BY a.message_id DESC, a.started_at DESC LIMIT ${maxCountedAttempts}
), clock AS MATERIALIZED (SELECT date_part('epoch', clock_timestamp()) * 1000 AS now)
SELECT floor(a.at / $stepMs::float8) AS step, (SELECT now FROM clock) AS now,
       (SELECT min(at) FROM newest HAVING count(*) = ${maxCountedAttempts}) AS cut_at,
       count(*)::integer AS requests, count(*) FILTER (WHERE a.status BETWEEN 200 AND 299)::integer AS accepted,
       percentile_disc(0.5) WITHIN GROUP (ORDER BY a.duration) AS median,
       percentile_disc(0.95) WITHIN GROUP (ORDER BY a.duration) AS p95
  FROM newest a
 WHERE ${isRequestSql}
   AND a.at >= (SELECT (floor(now / $stepMs::float8) - $steps::integer + 1) * $stepMs::float8 FROM clock)
   AND a.at <= (SELECT now FROM clock)
 GROUP BY GROUPING SETS ((1), ())`,
);

/** The figures of one bucket of the statistics, or their total if `step` is null. */
interface BucketRow {
  readonly step: number | null;
  readonly now: number;
  readonly cut_at: number | null;
  readonly requests: number;
  readonly accepted: number;
  readonly median: number | null;
  readonly p95: number | null;
}

/**
 * Reads an endpoint's success rate and latency over a period. The caller checks that it belongs to the tenant.
 *
 * @throws WebhookInputError
 */
export async function attemptStatistics(
  { database }: TenantTables,
  endpoint: string,
  period: StatisticsPeriod = '24h',
): Promise<EndpointStatistics> {
  const { stepMs, steps } =
    bucketsByPeriod[read.choice(period, 'period', Object.keys(bucketsByPeriod) as StatisticsPeriod[])];
  const rows: BucketRow[] = await database.rows(statisticsSql, { endpoint, stepMs, steps });
  const byStep = new Map(rows.map((row) => [row.step, row]));
  const total = byStep.get(null)!;
  const last = Math.floor(total.now / stepMs);
  const start = (last - steps + 1) * stepMs;
  const from = Math.max(start, total.cut_at ?? start);
  const first = Math.floor(from / stepMs);
  return {
    ...toAttemptFigures(total),
    from: new Date(from),
    until: new Date(total.now),
    stepMs,
    capped: from > start,
    buckets: Array.from({ length: last - first + 1 }, (_, index) => ({
      at: new Date((first + index) * stepMs),
      ...toAttemptFigures(byStep.get(first + index)),
    })),
  };
}

function toAttemptFigures(row: BucketRow | undefined): AttemptFigures {
  const { requests = 0, accepted = 0, median, p95 } = row ?? {};
  return {
    accepted,
    failed: requests - accepted,
    successRate: requests === 0 ? undefined : accepted / requests,
    medianMs: median ?? undefined,
    p95Ms: p95 ?? undefined,
  };
}
