import {
  byId,
  handlersChannel,
  incomingOf,
  isOfHandler,
  NamedSql,
  replacedBySql,
  shutdownKind,
  stateSql,
} from '../../../../queue/src';

/**
 * Reads a `JobStatus` for each question `n` that has one. Every row is found by its primary key.
 *
 * A replay appends its delivery to the event's list, so the last one is the newest. A `@DeliveryHandler` counts before
 * an `@EmailHandler` with the same name. `chain` follows replacements, which always lead to a later delivery, until one
 * is not replaced or not stored.
 *
 * `$areWhole` says whether to read the output and the payload of a pending delivery, which may be large.
 */
export const statusSql = new NamedSql(
  ['eventIds', 'handlerNames', 'areWhole'],
  (schema) => `
WITH RECURSIVE chain AS (
  SELECT q.n, q.is_whole, 0 AS step, d.id, (${replacedBySql(schema)})::uuid AS newer
    FROM unnest($eventIds::uuid[], $handlerNames::text[], $areWhole::boolean[])
    WITH ORDINALITY AS q (event_id, handler, is_whole, n)
   CROSS JOIN LATERAL (
     SELECT d.* FROM ${schema}.events e CROSS JOIN unnest(e.delivery_ids) WITH ORDINALITY AS listed (id, place)
       JOIN ${schema}.deliveries d ON ${byId('d', 'listed.id')}
      WHERE e.id = q.event_id AND ${isOfHandler('q.handler')}
      ORDER BY d.channel IN ('${handlersChannel}', '${incomingOf(handlersChannel)}') DESC, listed.place DESC LIMIT 1) d
   UNION ALL
  SELECT c.n, c.is_whole, c.step + 1, d.id, (${replacedBySql(schema)})::uuid
    FROM chain c CROSS JOIN LATERAL (SELECT * FROM ${schema}.deliveries d WHERE d.id = c.newer LIMIT 1) d
)
SELECT c.n::integer, d.id, d.status, ${stateSql} AS state, d.attempts,
       CASE WHEN d.status <> 'pending' OR d.last_error <> '${shutdownKind}' THEN d.last_error END AS error,
       CASE WHEN c.is_whole OR d.status <> 'pending' THEN d.output END AS output,
       CASE WHEN c.is_whole OR d.status <> 'pending' THEN d.payload END AS payload
  FROM (SELECT DISTINCT ON (n) * FROM chain ORDER BY n, step DESC) c
 CROSS JOIN LATERAL (SELECT * FROM ${schema}.deliveries d WHERE d.id = c.id LIMIT 1) d`,
);

/** Which of the ids $1 are those of deliveries. */
export const storedDeliveriesSql = (schema: string): string => `
SELECT d.id FROM unnest($1::uuid[]) AS asked (id)
 CROSS JOIN LATERAL (SELECT d.id FROM ${schema}.deliveries d WHERE d.id = asked.id LIMIT 1) d`;
