import { eraseSql } from '../clean-up/purge.sql';
import { dedupeDigests, incomingOfSql, isLatestOnly, replacedError } from '../../core/delivery/handler-rows';
import { byId } from '../../core/delivery/row';
import { inBacklog, pendingIndexes } from '../../core/delivery/states.sql';
import { purgedSinceSql } from '../../recording/reactions/reactions.sql';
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
const isOrderingRowSql = (schema: string, table: string): string => `o.ctid = ANY (ARRAY (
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
 * Reads and locks the first deliveries of a handler's backlog. There is no cursor, because a transaction with a lower
 * ordinal may still commit.
 *
 * `is_double` marks a duplicate: `SET CONSTRAINTS ALL IMMEDIATE` fired the trigger before the recorder had inserted its
 * own, deferred delivery. Only the trigger's rows have the time of their event and follow that one in its list. The
 * trigger also adds one if the recorder has left out its own as a repeat of a dedupe key, which leaves a removal.
 */
export const backlogFrontSql = new NamedSql(
  ['channel', 'handler', 'limit', 'skippedDestinations', 'hasDedupeKey'],
  (schema) => `
SELECT d.id, d.event_id, d.destination, d.payload, d.retried_at IS NOT NULL AS is_retried,
       coalesce(e.occurred_at, d.created_at) AS occurred_at,
       CASE WHEN d.retried_at IS NULL THEN d.ordinal
            ELSE ${epochMicrosecondsSql('d.ready_at')} END::text AS commit_ordinal,
       d.created_at = e.occurred_at AND (EXISTS (
         SELECT FROM ${schema}.deliveries own
          WHERE own.id = ANY (e.delivery_ids[:array_position(e.delivery_ids, d.id) - 1])
            AND own.channel || own.destination = $channel || d.destination) OR $hasDedupeKey::boolean AND (
         SELECT bool_or(d.destination = ANY (r.handlers)) FROM ${schema}.delivery_removals r
          WHERE r.event_id = d.event_id)) AS is_double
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
  readonly is_double: boolean | null;
}

/**
 * Moves deliveries to their handler's channel, where their `maxAge` starts. One with a `latestOnly` key gets the due
 * time that it would have had in the recording application, because `BacklogCheck` compares that with the commits of
 * other events.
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
 * Gives each free dedupe key to its first prepared delivery, and turns the deliveries whose key belongs to another
 * event into repeats. So a replay with `again` runs only the event that has the key. Under `dedupeUntil: 'ended'`, that
 * event is a repeat too, because its delivery is still pending. If a recorder takes a key meanwhile, the unique index
 * fails the step.
 */
export const takeDedupeKeysSql = new NamedSql(
  ['channel', 'ids', 'keys', 'digest'],
  (schema) => `
WITH given AS MATERIALIZED (
  SELECT n.id, n.dedupe_key, holder.event_id = own.event_id AND $digest::text = '${dedupeDigests.deleted}' AS has_own_key,
         coalesce(holder.id, first_value(n.id) OVER (PARTITION BY n.dedupe_key ORDER BY n.place)) AS first_id
    FROM unnest($ids::uuid[], $keys::text[]) WITH ORDINALITY AS n (id, dedupe_key, place)
   CROSS JOIN LATERAL (SELECT d.event_id FROM ${schema}.deliveries d WHERE d.id = n.id OFFSET 0) own
    LEFT JOIN LATERAL (
      SELECT d.id, d.event_id FROM ${schema}.deliveries d
       WHERE d.channel = $channel AND d.dedupe_key = n.dedupe_key OFFSET 0) holder ON true
), taken AS (
  UPDATE ${schema}.deliveries d
     SET dedupe_key = given.dedupe_key, dedupe_digest = $digest::text
    FROM given
   WHERE ${byId('d', 'given.id')} AND given.id = given.first_id
), repeat AS (
  DELETE FROM ${schema}.deliveries d
   WHERE d.id = ANY (ARRAY (SELECT id FROM given WHERE id <> first_id AND has_own_key IS NOT TRUE))
  RETURNING d.id, d.event_id, d.channel, d.destination, d.recipient::text,
            (SELECT jsonb_object_agg(id, first_id) FROM given) ->> d.id::text AS first_delivery_id
)
SELECT ${schema}.record_repeats(json_agg(repeat), true) FROM repeat`,
);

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

/**
 * Deletes prepared deliveries whose recipients were purged after their events. A deleted delivery can't replace an
 * older one that a worker has just claimed, so the statement sets `purged_ordinal` for that worker's `BacklogCheck`.
 */
export const applyPurgesSql = new NamedSql(
  ['channel', 'ids', 'reactingDestinations'],
  (schema) => `
WITH prepared AS MATERIALIZED (
  SELECT d.id, d.recipient, least(d.created_at, (SELECT e.occurred_at FROM ${schema}.events e WHERE e.id = d.event_id),
                                  ${purgedSinceSql(schema, '$reactingDestinations::text[]')}) AS occurred_at
    FROM ${schema}.deliveries d WHERE d.id = ANY ($ids::uuid[])
), ${eraseSql(schema, `SELECT id FROM prepared WHERE ${schema}.was_purged($channel, recipient, occurred_at)`)}
UPDATE ${schema}.delivery_orderings o
   SET purged_ordinal = (SELECT n.ordinal FROM newest_erased n WHERE n.ordering_key = o.ordering_key)
 WHERE ${isOrderingRowSql(schema, 'newest_erased')}`,
);

/**
 * SQL condition: the key of `d` has the delivery of an event that was recorded after the commit of `d`. It is the
 * fallback for keys without `newest_commit`: the stored ones of 1.1.0, and those that the handler's own application has
 * recorded before an automatic subscription. The limit bounds the cost, because every event of a backlog may have the
 * key as its subject.
 */
const wasOvertaken = (schema: string): string => `EXISTS (
     SELECT FROM ${schema}.delivery_subjects own CROSS JOIN LATERAL (
         SELECT s.delivery_id, s.kind FROM ${schema}.delivery_subjects s
          WHERE s.name = own.name AND s.event_id > own.event_id ORDER BY s.event_id LIMIT 100) s
       JOIN ${schema}.deliveries newer ON ${byId('newer', 's.delivery_id')}
      WHERE own.event_id = d.event_id AND own.delivery_id = d.id AND own.kind = 'ordering_key'
        AND s.kind = 'ordering_key' AND s.delivery_id <> ALL ($ids)
        AND newer.channel || newer.ordering_key = $channel || d.ordering_key
        AND ($hasMissedEvents::boolean OR newer.destination <> d.destination)
        AND ${epochMicrosecondsSql('newer.created_at')} > d.committed_us OFFSET 0)`;

/**
 * Notes the newest commit of each `latestOnly` key, and skips the deliveries that an earlier step has overtaken. The
 * step has locked the keys. A commit from the future is ignored: it was numbered on another server, and would replace
 * every new event.
 */
export const keepNewestSql = new NamedSql(
  ['channel', 'ids', 'commitOrdinals', 'hasSeveralTypes', 'hasMissedEvents'],
  (schema) => `
WITH prepared AS MATERIALIZED (
  SELECT d.id, d.event_id, d.destination, d.ordering_key, d.retried_at, n.commit_ordinal, (
           SELECT o.newest_commit FROM ${schema}.delivery_orderings o
            WHERE o.channel = $channel AND o.ordering_key = d.ordering_key
              AND o.newest_commit < (SELECT ${schema}.next_incoming_ordinal())) AS newest_commit,
         greatest(n.commit_ordinal, ${epochMicrosecondsSql('d.created_at')}) AS committed_us
    FROM unnest($ids::uuid[], $commitOrdinals::bigint[]) AS n (id, commit_ordinal)
    JOIN ${schema}.deliveries d ON ${byId('d', 'n.id')}
   WHERE ${isLatestOnly('d')}
), overtaken AS MATERIALIZED (
  SELECT d.id FROM prepared d
   WHERE d.retried_at IS NULL
     AND coalesce(d.commit_ordinal < d.newest_commit, ($hasSeveralTypes OR $hasMissedEvents::boolean) AND ${wasOvertaken(schema)})
), newest AS MATERIALIZED (
  SELECT ordering_key, max(greatest(commit_ordinal, newest_commit)) AS commit_ordinal FROM prepared
   WHERE id NOT IN (SELECT id FROM overtaken) GROUP BY ordering_key
), noted AS (
  UPDATE ${schema}.delivery_orderings o
     SET newest_commit = (SELECT n.commit_ordinal FROM newest n WHERE n.ordering_key = o.ordering_key)
   WHERE ${isOrderingRowSql(schema, 'newest')}
), replaced AS (
  UPDATE ${schema}.deliveries d SET status = 'succeeded', last_error = '${replacedError}', settled_at = now()
   WHERE d.id = ANY (ARRAY (SELECT id FROM overtaken))
  RETURNING d.id, d.attempts
)
INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
SELECT id, attempts + 1, now(), now(), 'skipped', '${replacedError}' FROM replaced`,
);

/**
 * Cancels retried `latestOnly` deliveries whose key has a newer event. A retried delivery has lost its position, and
 * must not replace that event. Newer events are found by the names of their deliveries, since no index has the keys of
 * ended ones.
 *
 * $1 ids of prepared deliveries
 */
export const cancelOutdatedSql = (schema: string): string => `
UPDATE ${schema}.deliveries d SET status = 'cancelled', last_error = '${replacedError}', settled_at = now()
 WHERE d.id = ANY ($1::uuid[]) AND EXISTS (
   SELECT FROM ${schema}.delivery_subjects own
     JOIN ${schema}.delivery_subjects s ON s.name = own.name AND s.event_id > own.event_id
     JOIN ${schema}.events e ON e.id = s.event_id
     JOIN ${schema}.deliveries newer ON newer.id = ANY (e.delivery_ids)
    WHERE own.event_id = d.event_id AND own.delivery_id = d.id AND own.kind = 'ordering_key'
      AND newer.channel || newer.ordering_key = d.channel || d.ordering_key OFFSET 0)`;
