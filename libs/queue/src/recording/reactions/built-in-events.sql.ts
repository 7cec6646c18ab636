import { insertIncomingSql } from '../../core/delivery/incoming.sql';

/** Checks whether a handler subscribes to a built-in event. The cached subscriptions can be a minute old. $1 event type */
export const isSubscribedSql = (schema: string): string => `
SELECT CASE WHEN ${schema}.has_subscribers($1) THEN EXISTS (
              SELECT FROM jsonb_to_recordset(${schema}.stored_handlers())
                       AS h (type text, subscribed boolean, settings jsonb)
               WHERE h.type = $1 AND h.subscribed AND h.settings ? 'isBuiltInEvent')
            ELSE false END AS is_subscribed`;

/**
 * Inserts events with an incoming delivery for each handler of this process. The trigger `fan_out` adds those of
 * subscribers. $1 event type · $2 events
 */
export const insertEventsSql = (schema: string): string => `
WITH given AS MATERIALIZED (
  SELECT * FROM json_to_recordset($2::json) AS n (id uuid, payload jsonb, traceparent text, deliveries json)
), event AS (
  INSERT INTO ${schema}.events (id, type, payload, delivery_ids, occurred_at)
  SELECT id, $1, payload, ARRAY (SELECT r.id FROM json_to_recordset(deliveries) AS r (id uuid)), now() FROM given
)${insertIncomingSql(schema, {
  id: 'r.id',
  eventId: 'n.id',
  channel: 'r.channel',
  handler: 'r.name',
  destination: 'r.destination',
  payload: 'n.payload',
  traceparent: 'n.traceparent',
})}
    FROM given n, json_to_recordset(n.deliveries) AS r (id uuid, channel text, name text, destination text)`;

/** Stores the names and the cause of each new event. `record_story` must see the events. $1 stories */
export const recordStoriesSql = (schema: string): string => `
SELECT count(${schema}.record_story('', n.names::text, ARRAY[n.id]::text, n.cause->>'eventId', n.cause->>'id'))
  FROM json_to_recordset($1::json) AS n (id uuid, names json, cause json)`;
