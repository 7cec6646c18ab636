// The statements with which `Reactions` records `gaveUp` and `emailSent` for deliveries that have just ended.
import { eventDestination } from '../../core/delivery/handler-rows';
import { insertIncomingSql } from '../../core/delivery/incoming.sql';
import type { Receipt } from '../../core/delivery/outcome';
import { queuedEmailHandler, queuedEmailType } from '../../core/built-in-channels/email-rows';
import { byId } from '../../core/delivery/row';
import { maxPayloadBytes } from '../record/check-draft';
import { maxDepth } from '../record/strict-json';
import { isOfWholeEventSql, wholeEvent } from '../story/story.sql';

/**
 * Sets up a transaction that stores outcomes with their reactions. The timeout keeps a frozen process from holding the
 * rows of its outcomes locked.
 */
export const configureTransactionSql = `
SELECT set_config('idle_in_transaction_session_timeout', '10s', true)`;

/** An upper bound of what a reaction's event adds to the payload of the delivery besides a receipt, in bytes. */
const eventOverheadBytes = 200;

/**
 * SQL condition: the payload of the delivery `d` fits into the event of its reactions. The tables take twice
 * `maxPayloadBytes`, so only extreme numbers or nesting exceed their limits. That must not stop the outcome from being
 * stored.
 */
const payloadFitsSql = `octet_length(d.payload::text) + coalesce(octet_length(n.receipt::text), 0)
    <= ${2 * maxPayloadBytes - eventOverheadBytes}
  AND NOT jsonb_path_exists(d.payload, '$.**{${maxDepth}}')`;

/** SQL for the payload of the delivery `d` as its reactions get it. A queued email's template is only for operators. */
const causePayloadSql = `CASE
  WHEN d.destination = '${eventDestination(queuedEmailHandler, queuedEmailType)}' AND d.payload ? 'template'
  THEN d.payload - 'template' ELSE d.payload END`;

/**
 * A failed delivery or a sent email, with the event and the reactions to record for it. The statements take a JSON list
 * of these as $1.
 */
export interface CauseRow {
  /** The id of the delivery. */
  readonly id: string;
  /** The id of the new event. */
  readonly event_id: string;
  readonly type: string;
  readonly receipt: Receipt | undefined;
  readonly reactions: readonly Record<'id' | 'channel' | 'name' | 'destination', string>[];
}

/** An SQL `FROM` item that joins each {@link CauseRow} `n` in $1 with its delivery `d`. */
const endedDeliveriesSql = (schema: string): string =>
  `json_to_recordset($1::json) AS n (id uuid, event_id uuid, type text, reactions json, receipt jsonb)
   JOIN ${schema}.deliveries d ON ${byId('d', 'n.id')}`;

/**
 * Records an event for each cause, with an incoming delivery for each reaction. It also turns sorting off, for
 * {@link linkCausesSql}, which must follow in the same transaction.
 */
export const recordReactionsSql = (schema: string): string => `
WITH cause AS MATERIALIZED (
  SELECT n.event_id, n.type, n.reactions, d.traceparent,
         jsonb_build_object('payload', CASE WHEN ${payloadFitsSql} THEN ${causePayloadSql} END, 'deliveryId', d.id)
           || coalesce(n.receipt, jsonb_build_object('error', d.last_error)) AS payload
    FROM ${endedDeliveriesSql(schema)}
), event AS (
  INSERT INTO ${schema}.events (id, type, payload, delivery_ids, occurred_at)
  SELECT event_id, type, payload, ARRAY (SELECT r.id FROM json_to_recordset(reactions) AS r (id uuid)), now() FROM cause
), incoming AS (${insertIncomingSql(schema, {
  id: 'r.id',
  eventId: 'f.event_id',
  channel: 'r.channel',
  handler: 'r.name',
  destination: 'r.destination',
  payload: 'f.payload',
  traceparent: 'f.traceparent',
})}
    FROM cause f, json_to_recordset(f.reactions) AS r (id uuid, channel text, name text, destination text)
)
SELECT set_config('enable_sort', 'off', true)`;

/**
 * Stores the delivery as the cause of each new event, and copies the subjects of its event. It runs after
 * {@link recordReactionsSql}, because `record_story` must see the events. A queued email passes on only its address,
 * because its first `about` is a name of the delivery, and the further ones must act alike.
 */
export function linkCausesSql(schema: string): string {
  // With wrong statistics, the planner may walk through the index of names. Only the primary key has this order, and
  // the previous statement has turned sorting off for this one.
  const subjects = `(
    SELECT json_agg(json_build_object(
      'event_id', n.event_id, 'delivery_id', s.delivery_id, 'kind', s.kind, 'name', s.name))::text
      FROM (SELECT * FROM ${schema}.delivery_subjects s
             WHERE s.event_id = d.event_id AND ${isOfWholeEventSql('s')} AND s.kind = 'subject'
             ORDER BY s.delivery_id OFFSET 0) s
     WHERE s.delivery_id = '${wholeEvent}' OR d.destination <> '${eventDestination(queuedEmailHandler, queuedEmailType)}')`;
  return `
SELECT ${schema}.record_story('', ${subjects},
                              ARRAY[n.event_id]::text, d.event_id::text, d.id::text),
       set_config('enable_sort', 'on', true)
  FROM ${endedDeliveriesSql(schema)}`;
}

/**
 * Returns SQL for the time from which purges apply to the reaction `d`, or null if the time of its event is right. A
 * purge stores its time before it locks any row, so a delivery can end, and cause a reaction, between that time and its
 * own deletion.
 *
 * @param destinations SQL for the destinations of `d`'s handler that are reactions
 */
export const purgedSinceSql = (schema: string, destinations: string): string => `
CASE WHEN d.destination <> ALL (${destinations}) THEN NULL
     WHEN (SELECT f.id FROM ${schema}.deliveries f WHERE f.id = (d.payload->>'deliveryId')::uuid) IS NULL
     THEN d.created_at - interval '1 hour' END`;
