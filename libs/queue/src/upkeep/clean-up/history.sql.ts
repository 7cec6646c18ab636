/**
 * Deletes the history that operators no longer see: counts of lanes after 2 days, of channels after 7 days, outages
 * after 30 days, receivers that have been idle for 30 days, old operations, and ended streaks of failures.
 *
 * $1 maximum number of counts and of streaks · $2 ms for which operations are kept
 */
export const deleteHistorySql = (schema: string): string => `
WITH counts AS (
  DELETE FROM ${schema}.delivery_counts c
   WHERE c.ctid = ANY (ARRAY (
     SELECT ctid
       FROM ${schema}.delivery_counts
      WHERE at < now() - CASE lane WHEN '' THEN interval '7 days' ELSE interval '2 days' END
        AND at < now() - interval '2 days'
      ORDER BY at
      LIMIT $1::integer))
  RETURNING 1
), outages AS (
  DELETE FROM ${schema}.delivery_outages o WHERE o.until < now() - interval '30 days' RETURNING 1
), receivers AS (
  DELETE FROM ${schema}.delivery_receivers r
   WHERE greatest(r.last_success_at, r.last_failure_at) < now() - interval '30 days'
  RETURNING 1
), operations AS (
  DELETE FROM ${schema}.delivery_operations o WHERE o.started_at < now() - $2::float8 * interval '1 ms'
)
SELECT greatest((SELECT count(*) FROM counts), ${schema}.drop_ended_streaks($1::integer))::integer AS count,
       (SELECT count(*) FROM outages) + (SELECT count(*) FROM receivers) AS others`;
