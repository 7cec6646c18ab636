import { minBacklog, type WaitingSample } from '../../../../monitoring/src';
import { everyChannel, hasHandlers, NamedSql, preparedOf, type SqlRunner } from '../../../../queue/src';
import { sumBy } from '../situation/lists';

/** The buckets of a chart, and whose deliveries it shows. `channel` and `lane` are null for all. */
export interface ChartScope {
  readonly startMs: number;
  readonly bucketMs: number;
  readonly bucketCount: number;
  readonly channel: string | null;
  readonly lane: string | null;
}

/** Selects the last `WaitingSample` of each bucket, oldest first, or null. It reads one row for each. */
const samplesSql = new NamedSql(
  ['startMs', 'bucketMs', 'bucketCount'],
  (schema) => `
SELECT (SELECT c.waiting FROM ${schema}.delivery_counts c
         WHERE c.channel = '${everyChannel}' AND c.lane BETWEEN '' AND ''
           AND c.at >= bucket.start AND c.at < bucket.start + $bucketMs::float8 * interval '1 ms'
         ORDER BY c.lane DESC, c.at DESC LIMIT 1) AS sample
  FROM generate_series(0, $bucketCount::integer - 1) nth
 CROSS JOIN LATERAL (
   SELECT timestamptz 'epoch' + ($startMs::float8 + nth * $bucketMs::float8) * interval '1 ms' AS start) bucket
 ORDER BY nth`,
);

/**
 * Reads how many deliveries waited in each bucket. The number is undefined if nothing was counted, or if a channel is
 * missing that had a backlog at its last count, because the sum would then look like a recovery.
 */
export async function readBacklogHistory(run: SqlRunner, scope: ChartScope): Promise<(number | undefined)[]> {
  const { startMs, bucketMs, bucketCount, channel, lane } = scope;
  if (lane && !hasHandlers(channel!)) return [];
  const rows: { sample: WaitingSample | null }[] = await run(samplesSql, { startMs, bucketMs, bucketCount });
  const lastCounts = new Map<string, number>();
  return rows.map(({ sample }) => {
    const counted = Object.entries(sample ?? {}).filter(([name]) => [null, name, preparedOf(name)].includes(channel));
    const counts = new Map(counted.map(([name, lanes]) => [name, new Map(Object.entries(lanes)).get(lane ?? '') ?? 0]));
    const lacksBacklog = [...lastCounts].some(([name, count]) => count >= minBacklog && !counts.has(name));
    for (const [name, count] of counts) lastCounts.set(name, count);
    return counts.size === 0 || lacksBacklog ? undefined : sumBy([...counts.values()], (count) => count);
  });
}

/**
 * Selects the starts of the buckets in which no process with workers was alive. Processes are forgotten a day after
 * their last report, so it selects none before that, or before the first known start.
 */
const bucketsWithoutWorkerSql = new NamedSql(
  ['startMs', 'bucketMs', 'bucketCount'],
  (schema) => `
WITH alive AS MATERIALIZED (
  SELECT range_agg(tstzrange(p.started_at, greatest(p.started_at, ended.at), '[]')) AS periods
    FROM ${schema}.delivery_processes p
   CROSS JOIN LATERAL (
     SELECT CASE WHEN p.live_until > now() AND p.stopped_at IS NULL THEN 'infinity' ELSE p.seen_at END AS at) ended
   WHERE p.channels <> '{}'
)
SELECT bucket.start
  FROM alive
 CROSS JOIN generate_series(0, $bucketCount::integer - 1) nth
 CROSS JOIN LATERAL (
   SELECT timestamptz 'epoch' + ($startMs::float8 + nth * $bucketMs::float8) * interval '1 ms' AS start) bucket
 WHERE bucket.start > greatest(lower(alive.periods), now() - interval '1 day')
   AND NOT alive.periods && tstzrange(bucket.start, bucket.start + $bucketMs::float8 * interval '1 ms')`,
);

/** Reads the starts of the buckets in which no worker was running. */
export async function readBucketsWithoutWorker(
  run: SqlRunner,
  { startMs, bucketMs, bucketCount }: Omit<ChartScope, 'channel' | 'lane'>,
): Promise<Date[]> {
  const rows: { start: Date }[] = await run(bucketsWithoutWorkerSql, { startMs, bucketMs, bucketCount });
  return rows.map(({ start }) => start);
}
