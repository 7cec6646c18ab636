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
 * an `@EmailHandler` with the same name. A repeat of a dedupe key stands for its first delivery. `chain` follows
 * replacements, which always lead to a later delivery, until one is not replaced or not stored.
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
    LEFT JOIN LATERAL (
     SELECT d.id, d.channel IN ('${handlersChannel}', '${incomingOf(handlersChannel)}') AS is_preferred
       FROM ${schema}.events e CROSS JOIN unnest(e.delivery_ids) WITH ORDINALITY AS listed (id, place)
       JOIN ${schema}.deliveries d ON ${byId('d', 'listed.id')}
      WHERE e.id = q.event_id AND ${isOfHandler('q.handler')}
      ORDER BY is_preferred DESC, listed.place DESC LIMIT 1) own ON true
    LEFT JOIN LATERAL (
     SELECT r.first_delivery_id FROM ${schema}.repeats_of(q.event_id) r
      WHERE own.is_preferred IS NOT TRUE AND r.handler = q.handler AND r.first_delivery_id IS NOT NULL
        AND (own.id IS NULL OR r.channel = '${handlersChannel}')
      ORDER BY r.channel = '${handlersChannel}' DESC, r.id DESC LIMIT 1) repeat ON true
   CROSS JOIN LATERAL (
     SELECT * FROM ${schema}.deliveries d WHERE d.id = coalesce(repeat.first_delivery_id, own.id) LIMIT 1) d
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

/** What is known about an id for which `waitFor` has found no delivery. */
export interface MissingRow {
  readonly isDelivery: boolean;
  /** The handlers for which the event with this id has repeated a dedupe key. */
  readonly repeatedFor: readonly (string | null)[];
}

/** Reads a {@link MissingRow} for each of the ids $1, in their order. */
export const missingSql = (schema: string): string => `
SELECT (SELECT d.id FROM ${schema}.deliveries d WHERE d.id = asked.id) IS NOT NULL AS "isDelivery",
       to_json(ARRAY (SELECT DISTINCT r.handler FROM ${schema}.repeats_of(asked.id) r)) AS "repeatedFor"
  FROM unnest($1::uuid[]) WITH ORDINALITY AS asked (id, n)
 ORDER BY asked.n`;
