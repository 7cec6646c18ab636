// The statements with which a step takes deliveries from the front of a handler's backlog, and moves them to its channel.
import { incomingOfSql } from '../../core/delivery/handler-rows';
import { byId } from '../../core/delivery/row';
import { inBacklog, pendingIndexes } from '../../core/delivery/states.sql';
import { NamedSql } from '../../database/connections/named-sql';
import { epochMicrosecondsSql } from './backlog.sql';

/** The `last_error` of a delivery for which a function of its handler, such as `orderingKey`, has thrown. */
const invalidDraftError = 'invalid_draft';

/**
 * SQL condition: `d` is a due incoming delivery of the handler that an operator has retried, and that is not in the
 * backlog yet.
 */
const isRetriedSql = (channel: string, name: string): string =>
  `d.channel = ${incomingOfSql(channel)} AND ${pendingIndexes.inLane.where}
   AND d.tenant = ${name} AND d.lane = ${name} AND d.due_at <= now()`;

/**
 * SQL condition: `o` is the row in `delivery_orderings` of a key in `table`, which the step has locked. It avoids a
 * join, which with outdated statistics reads all keys of the channel `$channel`.
 */
export const isOrderingRowSql = (schema: string, table: string): string => `o.ctid = ANY (ARRAY (
     SELECT (SELECT k.ctid FROM ${schema}.delivery_orderings k
              WHERE k.channel = $channel AND k.ordering_key = n.ordering_key)
       FROM ${table} n))`;

/**
 * Returns for each handler whether it has a backlog or retried deliveries to prepare, and whether it has a backfill.
 * That is false if one has ended, and null if there was none.
 *
 * $1 channels · $2 names
 */
export const waitingHandlersSql = (schema: string): string => `
SELECT (SELECT true FROM ${schema}.deliveries d
         WHERE ${inBacklog('h.channel', 'h.name')} ORDER BY d.ordinal LIMIT 1) AS queued,
       (SELECT true FROM ${schema}.deliveries d
         WHERE ${isRetriedSql('h.channel', 'h.name')} ORDER BY d.due_at LIMIT 1) AS retried,
       missed.backfills
  FROM unnest($1::text[], $2::text[]) WITH ORDINALITY AS h (channel, name, place)
  LEFT JOIN (SELECT channel, name, bool_or(backfill IS NOT NULL) AS backfills FROM ${schema}.delivery_handlers
              WHERE subscribed AND missed_since IS NOT NULL GROUP BY channel, name) missed USING (channel, name)
 ORDER BY h.place`;

/**
 * Tries to take the advisory lock for preparing a handler's deliveries, and sets the timeouts of the transaction. The
 * lock timeout is far below `deadlock_timeout`, so that preparation gives way to a transaction of the application that
 * locks the same ordering keys.
 *
 * $1 channel · $2 name
 */
export const lockHandlerSql = (schema: string): string => `
SELECT ${schema}.try_preparing($1, $2) AS locked, set_config('lock_timeout', '100ms', true),
       set_config('idle_in_transaction_session_timeout', '10s', true)`;

/** Puts deliveries that an operator has retried at the end of the handler's backlog. */
export const requeueRetriedSql = new NamedSql(
  ['channel', 'handler', 'limit'],
  (schema) => `
WITH due AS MATERIALIZED (
  SELECT d.id FROM ${schema}.deliveries d WHERE ${isRetriedSql('$channel', '$handler')}
   ORDER BY d.due_at LIMIT $limit FOR UPDATE
), numbered AS MATERIALIZED (
  SELECT id, ${schema}.next_incoming_ordinal() AS ordinal FROM (SELECT id FROM due ORDER BY id) sorted
)
UPDATE ${schema}.deliveries d
   SET ordering_key = d.lane, ordinal = numbered.ordinal
  FROM numbered
 WHERE ${byId('d', 'numbered.id')}`,
);

/**
 * SQL condition: the trigger `fan_out` has inserted the delivery `d` of the event `e`. No column says so, but the
 * trigger copies the time of the event, while the recorder reads the clock again for a deferred delivery.
 */
const isFromTriggerSql = 'd.created_at = e.occurred_at';

/** SQL condition: the event `e` lists another delivery for the same handler before `d`. */
const followsOwnDeliverySql = (schema: string): string => `EXISTS (
         SELECT FROM ${schema}.deliveries own
          WHERE own.id = ANY (e.delivery_ids[:array_position(e.delivery_ids, d.id) - 1])
            AND own.channel || own.destination = $channel || d.destination)`;

/** SQL condition: the recorder has left out its delivery for the handler of `d` as a repeat, which leaves a removal. */
const wasRepeatSql = (schema: string): string => `$hasDedupeKey::boolean AND (
         SELECT bool_or(d.destination = ANY (r.handlers)) FROM ${schema}.delivery_removals r
          WHERE r.event_id = d.event_id)`;

/**
 * Reads and locks the first deliveries of a handler's backlog. There is no cursor, because a transaction with a lower
 * ordinal may still commit.
 *
 * The trigger adds a delivery if it finds none of the recorder's. That is a duplicate if the recorder's was a repeat,
 * or was still deferred when `SET CONSTRAINTS ALL IMMEDIATE` fired the trigger.
 */
export const backlogFrontSql = new NamedSql(
  ['channel', 'handler', 'limit', 'skippedDestinations', 'hasDedupeKey'],
  (schema) => `
SELECT d.id, d.event_id, d.destination, d.payload, d.retried_at IS NOT NULL AS is_retried,
       coalesce(e.occurred_at, d.created_at) AS occurred_at,
       CASE WHEN d.retried_at IS NULL THEN d.ordinal
            ELSE ${epochMicrosecondsSql('d.ready_at')} END::text AS commit_ordinal,
       ${isFromTriggerSql} AND (${followsOwnDeliverySql(schema)} OR ${wasRepeatSql(schema)}) AS is_duplicate
  FROM (SELECT d.* FROM ${schema}.deliveries d
         WHERE ${inBacklog('$channel', '$handler')} AND d.destination <> ALL ($skippedDestinations::text[])
         ORDER BY d.ordinal LIMIT $limit FOR UPDATE) d
  LEFT JOIN ${schema}.events e ON ${byId('e', 'd.event_id')}
 ORDER BY d.ordinal`,
);

/** An unprepared delivery from the front of a handler's backlog. */
export interface IncomingRow {
  readonly id: string;
  readonly event_id: string;
  readonly destination: string;
  readonly payload: unknown;
  readonly is_retried: boolean;
  readonly occurred_at: Date;
  /**
   * The delivery's position in commit order. A retry has taken a new ordinal, so the time of its commit is used
   * instead, if that is known.
   */
  readonly commit_ordinal: string | null;
  /** Whether the event has another delivery for the same handler, so that this one is a duplicate. */
  readonly is_duplicate: boolean | null;
}

/**
 * Moves deliveries to their handler's channel, where their `maxAge` starts. One with a `latestOnly` key gets the due
 * time that it would have had in the recording application, because `BacklogCheck` compares that with the commits of
 * other events. `overdueSince` is a `notBefore` that has passed. Other deliveries are due `behind` microseconds ago, a
 * number that falls through the step, so that claims take them in order.
 *
 * $1 channel · $2 checked drafts with id and ordinal
 */
export const moveToChannelSql = (schema: string): string => `
UPDATE ${schema}.deliveries d
   SET channel = $1, lane = n.lane, tenant = coalesce(nullif(n.tenant, ''), n.lane), recipient = n.recipient::jsonb,
       ordering_key = n."orderingKey", ordinal = n.ordinal, deadline = n.deadline, planned_at = NULL, ready_at = now(),
       due_at = greatest(n."notBefore",
                         CASE WHEN n."isLatestOnly" THEN least(now(), greatest(d.due_at, d.ready_at, n."overdueSince"))
                              ELSE now() - n.behind * interval '1 us' END),
       waiting_since = greatest(now(), n."notBefore")
  FROM json_to_recordset($2::json)
    AS n (id uuid, lane text, tenant text, recipient text, "orderingKey" text, ordinal bigint, "notBefore" timestamptz,
          "overdueSince" timestamptz, deadline timestamptz, behind integer, "isLatestOnly" boolean)
 WHERE ${byId('d', 'n.id')}`;

/**
 * Fails incoming deliveries whose draft has thrown, and stores an attempt for each. They lose their ordering key, so
 * that they don't block the backlog.
 *
 * $1 ids · $2 classes of the errors
 */
export const failInvalidDraftsSql = (schema: string): string => `
WITH failed AS (
  UPDATE ${schema}.deliveries d
     SET status = 'failed', last_error = '${invalidDraftError}', settled_at = now(), attempts = d.attempts + 1,
         ordering_key = NULL, ordinal = NULL
    FROM unnest($1::uuid[], $2::text[]) AS n (id, error_class) WHERE ${byId('d', 'n.id')}
  RETURNING d.id, d.attempts, n.error_class
)
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error, error_class)
SELECT id, attempts, now(), now(), 'failed', '${invalidDraftError}', error_class FROM failed`;

/**
 * Deletes incoming deliveries that the subscription's trigger inserted although the recorder added its own for the same
 * handler.
 *
 * $1 ids
 */
export const deleteDuplicatesSql = (schema: string): string =>
  `DELETE FROM ${schema}.deliveries d WHERE d.id = ANY ($1::uuid[])`;
