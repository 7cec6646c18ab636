import { emailHandlersChannel, NamedSql } from '../../../queue/src';
import { isDown, relayDownSinceSql } from '../receivers/receivers.sql';
import { failsAtRelay } from '../built-in-channels/relay-outages';

/**
 * Merges the reports of a process into the receivers' rows. Processes can write in any order: a report says when a
 * receiver first failed and when it last succeeded, and the latest success of all reports decides which failures still
 * count.
 *
 * If a receiver that failed for at least a minute, at least three times, succeeds again, its outage is inserted. The
 * statement returns those outages, so only one process learns of each.
 *
 * All times are ages in ms, because the clocks of processes differ. The tenant is read from the delivery, so that a
 * late report doesn't store the name of a tenant that has been erased.
 *
 * Each parameter is an array with one field of every `ReceiverReport`.
 */
export const mergeReceiversSql = new NamedSql(
  [
    'channels',
    'lanes',
    'deliveryIds',
    'failingSince',
    'failures',
    'failuresBefore',
    'firstSuccess',
    'lastSuccess',
    'lastFailure',
    'lastRetry',
    'errors',
    'errorsDiffer',
  ],
  (schema) => `
WITH
clock AS MATERIALIZED (
  SELECT clock_timestamp() AS now
),
report AS MATERIALIZED (
  SELECT channel, lane, failures, failures_before, last_error, errors_differ,
         coalesce((SELECT d.tenant FROM ${schema}.deliveries d WHERE d.id = r.delivery_id), '') AS tenant,
         now - failing * interval '1 ms' AS failing_since,
         now - first_success * interval '1 ms' AS first_success_at,
         now - last_success * interval '1 ms' AS last_success_at,
         now - last_failure * interval '1 ms' AS last_failure_at,
         now - last_retry * interval '1 ms' AS last_retry_at
    FROM clock
   CROSS JOIN unnest($channels::text[], $lanes::text[], $deliveryIds::uuid[], $failingSince::float8[],
                     $failures::integer[], $failuresBefore::integer[], $firstSuccess::float8[], $lastSuccess::float8[],
                     $lastFailure::float8[], $lastRetry::float8[], $errors::text[], $errorsDiffer::boolean[])
         AS r (channel, lane, delivery_id, failing, failures, failures_before, first_success, last_success,
               last_failure, last_retry, last_error, errors_differ)
),
outage AS (
  INSERT INTO ${schema}.delivery_outages (channel, lane, since, until, error)
  SELECT r.channel, r.lane, r.failing_since, report.first_success_at, r.last_error
    FROM report
   CROSS JOIN LATERAL (
      SELECT *
        FROM ${schema}.delivery_receivers r
       WHERE r.channel = report.channel
         AND r.lane = report.lane
      OFFSET 0) r
   WHERE r.failing_since <= report.first_success_at - interval '1 minute'
     AND r.failures + report.failures_before >= 3
   ORDER BY r.channel, r.lane
  ON CONFLICT DO NOTHING
  RETURNING channel, lane, since, until
),
merged AS (
  INSERT INTO ${schema}.delivery_receivers AS r
         (channel, lane, tenant, failing_since, failures, errors_differ, last_success_at, last_failure_at,
          last_retry_at, last_error)
  SELECT channel, lane, tenant, failing_since, failures, errors_differ, last_success_at, last_failure_at, last_retry_at,
         last_error
    FROM report
   ORDER BY channel, lane
  ON CONFLICT (channel, lane) DO UPDATE
     SET (tenant, failing_since, failures, errors_differ, last_success_at, last_failure_at, last_retry_at,
          last_error) = (
       SELECT coalesce(nullif(excluded.tenant, ''), r.tenant),
              least(CASE WHEN before THEN greatest(r.failing_since, success) END,
                    CASE WHEN after THEN greatest(excluded.failing_since, success) END),
              CASE WHEN before THEN r.failures ELSE 0 END + CASE WHEN after THEN excluded.failures ELSE 0 END,
              (before AND r.errors_differ) OR (after AND excluded.errors_differ)
                OR (before AND after AND r.last_error <> excluded.last_error),
              success,
              greatest(r.last_failure_at, excluded.last_failure_at),
              greatest(r.last_retry_at, excluded.last_retry_at),
              CASE WHEN excluded.last_failure_at >= coalesce(r.last_failure_at, '-infinity')
                   THEN excluded.last_error ELSE r.last_error END
         FROM (SELECT success,
                      r.failures > 0 AND (success IS NULL OR r.last_failure_at > success) AS before,
                      excluded.failures > 0 AND (success IS NULL OR excluded.last_failure_at > success) AS after
                 FROM (SELECT greatest(r.last_success_at, excluded.last_success_at) AS success) latest) merged)
  RETURNING 1
)
-- The condition locks the receivers before the outages, as every process must. Otherwise two could deadlock.
SELECT * FROM outage WHERE (SELECT count(*) FROM merged) > 0`,
);

/**
 * Selects the email handlers whose outage ends with the success of another one, because they share its relay. It must
 * run before that success is merged. With several transports, the handlers together may never look down, so it is
 * enough that the one that succeeds was.
 *
 * $1 the lanes that have succeeded · $2 the age of the first of those successes, in ms
 */
export const endedRelayOutagesSql = (schema: string): string => `
SELECT r.channel, r.lane, r.failing_since AS since, clock_timestamp() - $2::float8 * interval '1 ms' AS until
  FROM ${schema}.delivery_receivers r
 WHERE r.channel = '${emailHandlersChannel}'
   AND ${failsAtRelay('r')}
   AND (${relayDownSinceSql(schema)} IS NOT NULL OR EXISTS (
         SELECT FROM ${schema}.delivery_receivers back
          WHERE back.channel = '${emailHandlersChannel}' AND back.lane = ANY ($1::text[])
            AND ${failsAtRelay('back')} AND ${isDown('back')}))`;

/**
 * Adds attempts to the counts: of channels by minute, of lanes by ten minutes.
 *
 * All parameters but `$ageMs`, the age of the counts, are arrays. An empty lane stands for the whole channel. `$delays`
 * and `$deliveryTimes` have histograms as text, and null for lanes.
 */
export const addCountsSql = new NamedSql(
  ['channels', 'lanes', 'ageMs', 'succeeded', 'retried', 'failed', 'tookMs', 'delays', 'deliveryTimes'],
  (schema) => `
INSERT INTO ${schema}.delivery_counts AS c
       (channel, lane, at, succeeded, retried, failed, took_ms, delays, delivery_times)
SELECT channel, lane,
       date_bin(CASE lane WHEN '' THEN interval '1 minute' ELSE interval '10 minutes' END,
                clock_timestamp() - $ageMs::float8 * interval '1 ms', 'epoch'),
       succeeded, retried, failed, took, delays::integer[], delivery_times::integer[]
  FROM unnest($channels::text[], $lanes::text[], $succeeded::integer[], $retried::integer[], $failed::integer[],
              $tookMs::float8[], $delays::text[], $deliveryTimes::text[])
       AS n (channel, lane, succeeded, retried, failed, took, delays, delivery_times)
 ORDER BY channel, lane
ON CONFLICT (channel, lane, at) DO UPDATE
   SET succeeded = c.succeeded + excluded.succeeded,
       retried = c.retried + excluded.retried,
       failed = c.failed + excluded.failed,
       took_ms = c.took_ms + excluded.took_ms,
       delays = CASE WHEN c.delays IS NULL THEN excluded.delays ELSE ARRAY (
         SELECT a + b FROM unnest(c.delays, excluded.delays) WITH ORDINALITY AS d (a, b, n) ORDER BY n) END,
       delivery_times = CASE WHEN c.delivery_times IS NULL THEN excluded.delivery_times ELSE ARRAY (
         SELECT coalesce(a, 0) + coalesce(b, 0)
           FROM unnest(c.delivery_times, excluded.delivery_times) WITH ORDINALITY AS d (a, b, n) ORDER BY n) END`,
);

/**
 * A query for the failing receivers and their numbers of failures. `|| ''` keeps the planner off the primary key, which
 * also holds the healthy ones. $1 channels · $2 a time in ms, to get only those that began to fail within it; null for
 * all
 */
export const failingReceiversSql = (schema: string): string => `
SELECT r.channel, r.lane, r.failures
  FROM ${schema}.delivery_receivers r
 WHERE r.failing_since >= coalesce(now() - $2::float8 * interval '1 ms', '-infinity')
   AND r.channel || '' = ANY ($1::text[])`;
