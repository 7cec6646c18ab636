/** The length from which a chain of events, each recorded by a handler of the one before, counts as an endless loop. */
export const minLoopLength = 1_000;
/** How many of the newest events with a cause are tried as the end of a chain. */
const maxChainStarts = 300;
/** How many events of every chain are followed. Only three of the chains are then followed further. */
const firstPassDepth = 20;

/**
 * Selects the endless loops of handlers that still go on, as `LoopFacts`. A chain in which a delivery was scheduled for
 * later is a timer, and is meant to go on. The ids of events begin with their time, so they sort by age.
 */
export function loopsSql(schema: string): string {
  const chain = (length: number): string => `
    WITH RECURSIVE chain AS (
      SELECT tip.cause_event_id, tip.cause_delivery_id, 1 AS length
       UNION ALL
      SELECT c.*, chain.length + 1 FROM chain CROSS JOIN LATERAL (
        SELECT c.cause_event_id, c.cause_delivery_id FROM ${schema}.delivery_causes c
         WHERE c.event_id = chain.cause_event_id LIMIT 1) c
       WHERE chain.length < ${length})`;
  return `
WITH newest AS MATERIALIZED (SELECT * FROM ${schema}.delivery_causes ORDER BY event_id DESC LIMIT ${maxChainStarts}
), long AS MATERIALIZED (
  SELECT * FROM newest tip
   WHERE CASE WHEN tip.event_id NOT IN (SELECT cause_event_id FROM newest)
              THEN (${chain(firstPassDepth)} SELECT count(*) FROM chain) = ${firstPassDepth} END
), running AS MATERIALIZED (
  SELECT DISTINCT ON (seen.handlers) tip.*, seen.handlers, next.type
    FROM long tip
   CROSS JOIN LATERAL (${chain(firstPassDepth)}
      SELECT array_agg(DISTINCT d.lane) AS handlers,
             bool_or(d.retried_at IS NULL AND d.waiting_since > d.created_at + interval '0.5 s') AS is_timer
        FROM chain
       CROSS JOIN LATERAL (SELECT * FROM ${schema}.deliveries d WHERE d.id = chain.cause_delivery_id LIMIT 1) d) seen
   CROSS JOIN LATERAL (
      SELECT e.type FROM ${schema}.events e CROSS JOIN LATERAL (
        SELECT d.status, d.lane FROM ${schema}.deliveries d WHERE d.id = ANY (e.delivery_ids) OFFSET 0) d
       WHERE e.id = tip.event_id AND d.status = 'pending' AND d.lane = ANY (seen.handlers) LIMIT 1) next
   WHERE NOT seen.is_timer
   ORDER BY seen.handlers, tip.event_id DESC
   LIMIT 3
)
SELECT to_jsonb(tip.handlers) AS handlers, tip.type
  FROM running tip
 WHERE (${chain(minLoopLength)} SELECT count(*) FROM chain) = ${minLoopLength}`;
}
