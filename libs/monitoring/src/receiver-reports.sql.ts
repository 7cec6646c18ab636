/**
 * Merges the reports of a process into the receivers' rows. Processes can write in any order: a report says when a
 * receiver first failed and when it last succeeded, and the latest success of all reports decides which failures still
 * count.
 *
 * If a receiver that failed for at least a minute, at least three times, succeeds again, its outage is inserted.
 *
 * All times are ages in ms, because the clocks of processes differ. The tenant is read from the delivery, so that a
 * late report doesn't store the name of a tenant that has been erased.
 *
 * $1 channels · $2 lanes · $3 last deliveries · $4 since when each fails · $5 failures since then · $6 failures before
 * its first success · $7 first and $8 last success · $9 last failure · $10 last failure that is retried · $11 last
 * error · $12 whether the errors differ
 */
export const mergeReceiversSql = (schema: string): string => `
WITH clock AS MATERIALIZED (
  SELECT clock_timestamp() AS now
), report AS MATERIALIZED (
  SELECT channel, lane, failures, failures_before, last_error, errors_differ,
         coalesce((SELECT d.tenant FROM ${schema}.deliveries d WHERE d.id = r.delivery_id), '') AS tenant,
         now - failing * interval '1 ms' AS failing_since, now - first_success * interval '1 ms' AS first_success_at,
         now - last_success * interval '1 ms' AS last_success_at, now - last_failure * interval '1 ms' AS last_failure_at,
         now - last_retry * interval '1 ms' AS last_retry_at
    FROM clock CROSS JOIN unnest($1::text[], $2::text[], $3::uuid[], $4::float8[], $5::integer[], $6::integer[], $7::float8[], $8::float8[],
                                 $9::float8[], $10::float8[], $11::text[], $12::boolean[])
           AS r (channel, lane, delivery_id, failing, failures, failures_before, first_success, last_success, last_failure, last_retry,
                 last_error, errors_differ)
), outage AS (
  INSERT INTO ${schema}.delivery_outages (channel, lane, since, until, error)
  SELECT r.channel, r.lane, r.failing_since, report.first_success_at, r.last_error
    FROM report CROSS JOIN LATERAL (
      SELECT * FROM ${schema}.delivery_receivers r WHERE r.channel = report.channel AND r.lane = report.lane OFFSET 0) r
   WHERE r.failing_since <= report.first_success_at - interval '1 minute' AND r.failures + report.failures_before >= 3
   ORDER BY r.channel, r.lane
  ON CONFLICT DO NOTHING
)
INSERT INTO ${schema}.delivery_receivers AS r
       (channel, lane, tenant, failing_since, failures, errors_differ, last_success_at, last_failure_at, last_retry_at, last_error)
SELECT channel, lane, tenant, failing_since, failures, errors_differ, last_success_at, last_failure_at, last_retry_at, last_error
  FROM report
 ORDER BY channel, lane
ON CONFLICT (channel, lane) DO UPDATE
   SET (tenant, failing_since, failures, errors_differ, last_success_at, last_failure_at, last_retry_at, last_error) = (
     SELECT coalesce(nullif(excluded.tenant, ''), r.tenant),
            least(CASE WHEN before THEN greatest(r.failing_since, success) END,
                  CASE WHEN after THEN greatest(excluded.failing_since, success) END),
            CASE WHEN before THEN r.failures ELSE 0 END + CASE WHEN after THEN excluded.failures ELSE 0 END,
            (before AND r.errors_differ) OR (after AND excluded.errors_differ)
              OR (before AND after AND r.last_error <> excluded.last_error),
            success, greatest(r.last_failure_at, excluded.last_failure_at), greatest(r.last_retry_at, excluded.last_retry_at),
            CASE WHEN excluded.last_failure_at >= coalesce(r.last_failure_at, '-infinity') THEN excluded.last_error ELSE r.last_error END
       FROM (SELECT success, r.failures > 0 AND (success IS NULL OR r.last_failure_at > success) AS before,
                    excluded.failures > 0 AND (success IS NULL OR excluded.last_failure_at > success) AS after
               FROM (SELECT greatest(r.last_success_at, excluded.last_success_at) AS success) latest) merged)`;

/**
 * Adds attempts to the counts: of channels by minute, of lanes by ten minutes.
 *
 * $1 channels · $2 lanes, empty for the whole channel · $3 age of the counts in ms · $4 succeeded · $5 retried · $6
 * failed · $7 total duration in ms · $8 histograms of delays as text, null for lanes
 */
export const addCountsSql = (schema: string): string => `
INSERT INTO ${schema}.delivery_counts AS c (channel, lane, at, succeeded, retried, failed, took_ms, delays)
SELECT channel, lane, date_bin(CASE lane WHEN '' THEN interval '1 minute' ELSE interval '10 minutes' END,
                               clock_timestamp() - $3::float8 * interval '1 ms', 'epoch'),
       succeeded, retried, failed, took, delays::integer[]
  FROM unnest($1::text[], $2::text[], $4::integer[], $5::integer[], $6::integer[], $7::float8[], $8::text[])
    AS n (channel, lane, succeeded, retried, failed, took, delays)
 ORDER BY channel, lane
ON CONFLICT (channel, lane, at) DO UPDATE
   SET succeeded = c.succeeded + excluded.succeeded, retried = c.retried + excluded.retried, failed = c.failed + excluded.failed,
       took_ms = c.took_ms + excluded.took_ms,
       delays = CASE WHEN c.delays IS NULL THEN excluded.delays ELSE ARRAY (
         SELECT a + b FROM unnest(c.delays, excluded.delays) WITH ORDINALITY AS d (a, b, n) ORDER BY n) END`;

/**
 * A query for the failing receivers and their numbers of failures. `|| ''` keeps the planner off the primary key, which
 * also holds the healthy ones. $1 channels · $2 a time in ms, to get only those that began to fail within it; null for
 * all
 */
export const failingReceiversSql = (schema: string): string => `
SELECT r.channel, r.lane, r.failures FROM ${schema}.delivery_receivers r
 WHERE r.failing_since >= coalesce(now() - $2::float8 * interval '1 ms', '-infinity') AND r.channel || '' = ANY ($1::text[])`;
