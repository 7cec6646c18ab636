import { byId, unfinished } from '../../core/delivery/row';
import { readyInKey } from './ready.sql';

/**
 * An SQL condition: the head `d` of an ordering key will block the deliveries behind it for a long time. "Blocked keys"
 * in `../order/README.md` has the design.
 */
export const isBlocking = `(d.status || '' = 'failed'
  OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute')`;

/**
 * Takes the deliveries behind blocking heads out of the index that scans read.
 *
 * - The head is locked meanwhile, so the trigger that runs at its end sees them.
 * - The head is written even if its flag stays the same. A transaction under REPEATABLE READ that can't see the new
 *   sleepers then fails to end it, instead of leaving its key asleep.
 * - All sleepers of a key have the same tenant and lane. The trigger may wake any one, and that one must lead a scan to
 *   the others.
 *
 * $heads their ids · $most maximum number of deliveries
 *
 * @param blocks an SQL condition: the head `d` still blocks its key
 */
export function sleepSql(schema: string, blocks = isBlocking): string {
  const sleepersShareLane = `(
    SELECT sleeper.tenant = d.tenant AND sleeper.lane = d.lane
      FROM ${schema}.deliveries sleeper
     WHERE sleeper.channel = $channel
       AND ${unfinished('sleeper')}
       AND sleeper.ordering_key = d.ordering_key
       AND sleeper.asleep
     ORDER BY sleeper.ordinal
     LIMIT 1) IS NOT FALSE`;
  return `
WITH
-- Locks the heads that still block their keys.
head AS MATERIALIZED (
  SELECT d.*
    FROM unnest($heads::uuid[]) AS given (id)
   CROSS JOIN LATERAL (
      SELECT d.id, d.tenant, d.lane, d.ordering_key
        FROM ${schema}.deliveries d
       WHERE d.id = given.id
         AND ${blocks}
         AND ${sleepersShareLane}
         FOR UPDATE SKIP LOCKED) d
),
-- Locks the deliveries behind them that are awake.
behind AS MATERIALIZED (
  SELECT awake.id, head.id AS head
    FROM head
   CROSS JOIN LATERAL (
      SELECT d.id
        FROM ${schema}.deliveries d
       WHERE d.channel = $channel
         AND ${readyInKey}
         AND d.tenant = head.tenant
         AND d.lane = head.lane
         AND d.ordering_key = head.ordering_key
         AND d.id <> head.id
         AND NOT d.blocks_key
         FOR UPDATE SKIP LOCKED) awake
   LIMIT $most
),
-- The new flag of those deliveries and of their heads.
changed AS (
  SELECT id, true AS asleep FROM behind
   UNION ALL
  SELECT DISTINCT head, false FROM behind
)
UPDATE ${schema}.deliveries d
   SET asleep = changed.asleep
  FROM changed
 WHERE ${byId('d', 'changed.id')}`;
}
