import { NamedSql } from '../../database/connections/named-sql';

/**
 * Stores that a process catches up with the retries of these receivers, for at least `$forMs` more. It locks them in
 * the same order as the receivers' reports do, so that the two can't deadlock.
 *
 * The update compares the lane with `= ANY (ARRAY[…])`, because a plain equality can become a merge join or a hash join
 * that reads all receivers. `byId` does the same for ids.
 */
export const markCatchingUpSql = new NamedSql(
  ['channels', 'lanes', 'forMs'],
  (schema) => `
WITH locked AS MATERIALIZED (
  SELECT mark.*
    FROM (SELECT channel, lane, max(for_ms) AS for_ms
            FROM unnest($channels::text[], $lanes::text[], $forMs::float8[]) AS given (channel, lane, for_ms)
           GROUP BY channel, lane
           ORDER BY channel, lane) mark
   CROSS JOIN LATERAL (
      SELECT FROM ${schema}.delivery_receivers r WHERE r.channel = mark.channel AND r.lane = mark.lane FOR UPDATE) r
)
UPDATE ${schema}.delivery_receivers r
   SET catching_up_until = greatest(r.catching_up_until, now() + locked.for_ms * interval '1 ms')
  FROM locked
 WHERE r.channel = locked.channel AND r.lane = ANY (ARRAY[locked.lane])`,
);
