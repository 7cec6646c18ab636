import { byId, unfinished } from '../delivery/row';
import { readyInKey } from './scan.sql';

/**
 * An SQL condition: the head `d` of an ordering key will block the deliveries behind it for a long time. "Blocked keys"
 * in `../order/README.md` has the design.
 */
export const isBlocking = `(d.status || '' = 'failed' OR d.status || '' = 'pending' AND d.due_at > now() + interval '1 minute')`;

/**
 * Takes the deliveries behind blocking heads out of the index that scans read.
 *
 * - The head is locked meanwhile, so the trigger that runs at its end sees them.
 * - The head is written even if its flag stays the same. A transaction under REPEATABLE READ that can't see the new
 *   sleepers then fails to end it, instead of leaving its key asleep.
 * - All sleepers of a key have the same tenant and lane. The trigger may wake any one, and that one must lead a scan to
 *   the others.
 *
 * $1 channel · $2 heads · $3 maximum number of deliveries
 */
export const sleepSql = (schema: string): string => `
WITH head AS MATERIALIZED (
  SELECT d.* FROM unnest($2::uuid[]) AS given (id) CROSS JOIN LATERAL (
    SELECT d.id, d.tenant, d.lane, d.ordering_key FROM ${schema}.deliveries d
     WHERE d.id = given.id AND ${isBlocking}
       AND (SELECT s.tenant = d.tenant AND s.lane = d.lane FROM ${schema}.deliveries s
             WHERE s.channel = $1 AND ${unfinished('s')} AND s.ordering_key = d.ordering_key AND s.asleep
             ORDER BY s.ordinal LIMIT 1) IS NOT FALSE
       FOR UPDATE SKIP LOCKED) d
), behind AS MATERIALIZED (
  SELECT b.id, head.id AS head FROM head CROSS JOIN LATERAL (
    SELECT d.id FROM ${schema}.deliveries d
     WHERE d.channel = $1 AND ${readyInKey} AND d.tenant = head.tenant AND d.lane = head.lane AND d.ordering_key = head.ordering_key
       AND d.id <> head.id AND NOT d.blocks_key
       FOR UPDATE SKIP LOCKED) b
   LIMIT $3
), changed AS (
  SELECT id, true AS asleep FROM behind UNION ALL SELECT DISTINCT head, false FROM behind
)
UPDATE ${schema}.deliveries d SET asleep = changed.asleep FROM changed WHERE ${byId('d', 'changed.id')}`;
