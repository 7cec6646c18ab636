import { insertIncomingSql } from '../../core/delivery/incoming.sql';

/** How many events one transaction erases. */
export const eraseBatchSize = 1_000;

/** Checks that the role may call the functions of {@link isWantedSql}. A condition in that statement would come too late. */
export const mayReadSubscriptionsSql = (schema: string): string => `
SELECT has_function_privilege('${schema}.has_subscribers(text)', 'EXECUTE')
       AND has_function_privilege('${schema}.stored_handlers()', 'EXECUTE') AS may_read`;

/**
 * Checks whether a built-in event has a handler. It asks the table, because the cached subscriptions can be a minute
 * old. $1 event type · $2 whether this process has a handler
 */
export const isWantedSql = (schema: string): string => `
SELECT CASE WHEN $2::boolean THEN true
            WHEN ${schema}.has_subscribers($1) THEN EXISTS (
              SELECT FROM jsonb_to_recordset(${schema}.stored_handlers())
                       AS h (type text, subscribed boolean, settings jsonb)
               WHERE h.type = $1 AND h.subscribed AND h.settings ? 'isBuiltInEvent')
            ELSE false END AS is_wanted`;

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

/** Selects a batch of an owner's events. $1 the owner's stored name · $2 after this event */
export const ownedEventsSql = (schema: string): string => `
SELECT s.event_id AS id FROM ${schema}.delivery_subjects s
 WHERE s.name = $1 AND s.event_id > $2::uuid AND s.delivery_id = s.event_id
 ORDER BY s.event_id LIMIT ${eraseBatchSize}`;

/** Deletes the deliveries of events. The lock keeps a replay from adding another one. $1 events */
export const deleteDeliveriesSql = (schema: string): string => `
WITH locked AS MATERIALIZED (
  SELECT e.delivery_ids FROM ${schema}.events e WHERE e.id = ANY ($1::uuid[]) ORDER BY e.id FOR UPDATE)
DELETE FROM ${schema}.deliveries d WHERE d.id = ANY (ARRAY (SELECT unnest(delivery_ids) FROM locked))`;

/** Selects the events that the handlers of these events have caused, with their types. $1 events */
export const causedEventsSql = (schema: string): string => `
SELECT c.event_id AS id, (SELECT e.type FROM ${schema}.events e WHERE e.id = c.event_id) AS type
  FROM ${schema}.delivery_causes c WHERE c.cause_event_id = ANY ($1::uuid[])`;

/** Deletes events. A trigger deletes their names and causes. $1 events */
export const deleteEventsSql = (schema: string): string =>
  `DELETE FROM ${schema}.events e WHERE e.id = ANY ($1::uuid[])`;
