import { NamedSql } from '../../database/connections/named-sql';
import { toTimestamp } from '../claim/floor-ranges.sql';
import { isStale, joinDelivery, moveBatchSize } from './waitlist.sql';

/**
 * Finds the waitlists that have stopped moving, because their whole front was cancelled. It checks the entries that
 * have fallen due after $fromUs, in microseconds since 1970, and returns in `untilUs` where the next check begins.
 */
export const stalledWaitlistsSql = new NamedSql(
  ['fromUs'],
  (schema) => `
WITH overdue AS MATERIALIZED (
  SELECT w.rate_key, w.due_at, ${isStale} AS is_stale
    FROM (SELECT w.*
            FROM ${schema}.delivery_waitlists w
           WHERE w.due_at > ${toTimestamp('$fromUs')}
             AND w.due_at < now()
           ORDER BY w.due_at
           LIMIT ${moveBatchSize}) w
    ${joinDelivery(schema)}
)
SELECT coalesce(json_agg(DISTINCT rate_key) FILTER (WHERE is_stale), '[]') AS "rateKeys",
       (extract(epoch FROM max(due_at)) * 1000000)::float8 AS "untilUs"
  FROM overdue`,
);
