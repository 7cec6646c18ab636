// The statements that give out a tenant's permits, and withhold them. `waitlist.sql.ts` describes the waitlists.
import { paceTable } from '../../channels/rates/pace-keys';
import { byId } from '../../core/delivery/row';
import { NamedSql } from '../../database/connections/named-sql';
import { asyncCommit } from '../claim/claim.sql';
import { toTimestamp } from '../claim/floor-ranges.sql';
import { entryByIdSql, ms } from './waitlist.sql';

/**
 * How long a due entry keeps new deliveries from passing it. A claim normally takes it much sooner, but its own may be
 * blocked, for example because only another application can run it.
 */
const rightOfWay = `interval '1 s'`;

/** How many earlier entries a claim checks for one that it must not pass. */
const maxCheckedEntries = 100;

/**
 * Reserves a permit for a claim if it is its turn, and then takes it off the waitlist. Both rates of a handler are
 * reserved for the same time, because a wait for one would make the attempt miss the permit of the other. If a key has
 * no row, the statement inserts one and returns nothing. As in `reserveSql`, the commit doesn't wait for the disk.
 *
 * $handlerKey and $handlerIntervalMs are null without `perSecond` · $dueUs: when the delivery fell due, in microseconds
 * since 1970 · $maxAheadMs and $maxHandlerAheadMs: how far in the future each permit may be
 */
export const reserveTenantPermitSql = new NamedSql(
  ['rateKey', 'intervalMs', 'maxAheadMs', 'handlerKey', 'handlerIntervalMs', 'maxHandlerAheadMs', 'entryId', 'dueUs'],
  (schema) => `
WITH
-- The tenant's rate and the handler's, each with the ms between two permits.
rate AS MATERIALIZED (
  SELECT *
    FROM (VALUES ($rateKey::text, $intervalMs::float8), ($handlerKey::text, $handlerIntervalMs::float8)) r (id, gap)
   WHERE id IS NOT NULL
),
-- Locks their rows, in which next_at is the first free permit.
locked AS MATERIALIZED (
  SELECT p.id, p.next_at
    FROM ${paceTable(schema)} p
   WHERE p.id = ANY (ARRAY[$rateKey::text, $handlerKey::text])
     AND ${asyncCommit}
   ORDER BY p.id
     FOR UPDATE
),
-- Inserts the rows that are missing.
added AS (
  INSERT INTO ${paceTable(schema)} (id, next_at)
  SELECT id, clock_timestamp() FROM rate WHERE id NOT IN (SELECT id FROM locked) ORDER BY id
  ON CONFLICT DO NOTHING
),
-- The first free permits, and the time after the wait for their locks.
free AS MATERIALIZED (
  SELECT clock_timestamp() AS now,
         max(next_at) AS for_both,
         max(next_at) FILTER (WHERE id = $rateKey::text) AS for_tenant
    FROM locked
  HAVING count(*) = (SELECT count(*) FROM rate)
),
-- The claim's entry, if it is on the waitlist.
own AS MATERIALIZED (${entryByIdSql(schema, '$entryId::uuid')}),
-- Whether the claim would pass an earlier entry. Entries that are due may start in any order among themselves.
turn AS MATERIALIZED (
  SELECT free.*,
         for_tenant <= now + ${ms('$maxAheadMs')} AND NOT EXISTS (
           SELECT
             FROM (SELECT w.due_at
                     FROM ${schema}.delivery_waitlists w
                    WHERE w.rate_key = $rateKey::text
                      AND (w.queued_at, w.id)
                          < (coalesce((SELECT queued_at FROM own), ${toTimestamp('$dueUs')}), $entryId::uuid)
                    ORDER BY w.queued_at, w.id
                    LIMIT ${maxCheckedEntries}) earlier
            WHERE earlier.due_at > CASE WHEN EXISTS (SELECT FROM own) THEN now ELSE now - ${rightOfWay} END
         ) AS is_turn
    FROM free
),
-- The time of the claim's permit, and whether it gets that.
permit AS MATERIALIZED (
  SELECT now,
         greatest(now, for_both) AS at,
         is_turn,
         is_turn AND for_both <= now + ${ms('$maxHandlerAheadMs')} AS is_reserved
    FROM turn
),
-- Uses up the permit of both rates.
moved AS (
  UPDATE ${paceTable(schema)} p
     SET next_at = permit.at + ${ms('rate.gap')}
    FROM permit, rate
   WHERE ${byId('p', 'rate.id')}
     AND permit.is_reserved
),
-- Takes the claim off the waitlist.
served AS (
  DELETE FROM ${schema}.delivery_waitlists w WHERE w.ctid = (SELECT position FROM own) AND (SELECT is_reserved FROM permit)
)
SELECT date_part('epoch', now) * 1000 AS now,
       date_part('epoch', at - now) * 1000 AS ahead,
       (SELECT (extract(epoch FROM queued_at) * 1000000)::float8 FROM own) AS "queuedAtUs",
       is_turn AS "isTurn",
       is_reserved AS "isReserved",
       (SELECT w.id
          FROM ${schema}.delivery_waitlists w
         WHERE w.rate_key = $rateKey::text AND w.id <> $entryId::uuid
         ORDER BY w.queued_at, w.id
         LIMIT 1) IS NOT NULL AS "othersWait"
  FROM permit`,
);

/** Gives a tenant no permit for $holdMs from now. */
export const holdTenantSql = new NamedSql(
  ['rateKey', 'holdMs'],
  (schema) => `
UPDATE ${paceTable(schema)} p
   SET next_at = greatest(p.next_at, clock_timestamp() + ${ms('$holdMs')})
 WHERE p.id = $rateKey::text`,
);
