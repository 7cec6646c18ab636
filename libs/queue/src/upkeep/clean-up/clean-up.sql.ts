// There is no index on `deliveries (event_id)`. It would be written for each record, claim and settle, but used only
// once per event.
//
// No statement joins a table, also in the triggers. With a short retention, a vacuum often finds a table empty. The
// planner then expects one row, and finds a walk through any index as cheap as a look-up. So batches delete with `ANY
// (ARRAY (…))`, look up two-column keys one by one in a `LATERAL` subquery, and end `NOT EXISTS` with `OFFSET 0`.
// `test/cost/statistics` counts the rows and pages of each step of each plan in that state.
//
// `deliveries_abandoned` doesn't contain the ordering key, because the event is kept for 400 days and a key may be an
// email address. Until they are deleted, the cancelled deliveries show the key; their error kind is `abandoned`.
import { tenantKeyPrefix } from '../../channels/rates/pace-keys';
import { abandonedSql } from '../change/change.sql';
import { unfinished } from '../../core/delivery/row';
import { handlerNameSql, handlerOfLatestOnlySql, isLatestOnly } from '../../core/delivery/handler-rows';
import { inBacklog } from '../../core/delivery/states.sql';
import { NamedSql } from '../../database/connections/named-sql';

/** An SQL condition, starting with AND, that limits the deliveries `d` to a `HandlerChoice`. */
const handlerFilterSql = `AND (${handlerNameSql('d.destination')} = ANY ($handlerNames::text[])) = $isAmong`;

/**
 * SQL condition for the rows of a batch that deletes oldest first: those that are `ageMs` old, from the cursor on.
 * Deleted rows stay in the index until the next vacuum, and without the cursor each batch would read past all of them.
 * The cursor's own time is included, because more rows may have it.
 *
 * The subqueries hide both times from the planner, which would otherwise read past the deleted rows too, to find the
 * oldest time. It then expects few rows, so hide the `LIMIT` as well, or it may read and sort all expired rows for each
 * batch.
 *
 * @param cursor a parameter with the `last` of the previous batch, or null in the first batch of a pass
 */
const expiredFrom = (time: string, ageMs: string, cursor: string): string =>
  `${time} >= (SELECT coalesce(${cursor}::timestamptz, '-infinity'))
   AND ${time} <= (SELECT now() - ${ageMs}::float8 * interval '1 ms')`;

/**
 * A FROM item `o` with the rows of the channel `$channel` and the ordering keys `$keys`. It looks up each key by
 * itself. With `= ANY`, statistics that call the table empty make the planner read all keys of the channel.
 *
 * @param rest follows the conditions on the key. It must end with a lock or an `OFFSET`, or the planner may make a join
 */
const eachOrderingSql = (
  schema: string,
  rest: string,
): string => `unnest($keys::text[]) k (ordering_key) CROSS JOIN LATERAL (
  SELECT o.ctid, o.ordering_key
    FROM ${schema}.delivery_orderings o
   WHERE o.channel = $channel
     AND o.ordering_key = k.ordering_key
   ${rest}) o`;

/*
 * The statements that abandon keys, in the order in which they run in one READ COMMITTED transaction. Each statement
 * sees everything that was committed before it started. See README.md for the proof.
 */

/**
 * Builds the SQL that locks failed deliveries that have an ordering key and are past their retention, oldest first. An
 * operator who retries or cancels one of them waits for this transaction and then finds the delivery deleted. Rows that
 * an operator has locked are skipped. `coalesce` rules out the index of unfinished deliveries, which holds all that
 * wait behind the failures. The subquery rules out the indexes of failures, which have another column before the time.
 *
 * `$lastFailedUs`, in µs since 1970, and `$lastId` identify the last failure of the previous batch.
 */
const buildLockFailuresSql = (schema: string, handlerFilter = ''): string => `
SELECT d.id, d.ordering_key, d.ordinal, (extract(epoch FROM d.settled_at) * 1000000)::float8 AS failed_us
  FROM ${schema}.deliveries d
 WHERE d.channel = $channel
   AND d.status = (SELECT 'failed')
   AND d.status <> 'pending'
   AND d.settled_at <= now() - $retentionMs::float8 * interval '1 ms'
   AND coalesce(d.ordering_key, '') <> ''
   ${handlerFilter}
   AND (d.settled_at, d.id) > (timestamptz 'epoch' + $lastFailedUs::float8 * interval '1 us', $lastId::uuid)
 ORDER BY d.settled_at, d.id
 LIMIT $limit
   FOR UPDATE SKIP LOCKED`;

/** Locks a channel's failures that are past their retention; see {@link buildLockFailuresSql}. */
export const lockFailuresSql = new NamedSql(
  ['channel', 'retentionMs', 'lastFailedUs', 'lastId', 'limit'],
  buildLockFailuresSql,
);

/** Locks failures like {@link lockFailuresSql}, but only those of a `HandlerChoice`. */
export const lockHandlerFailuresSql = new NamedSql(
  [...lockFailuresSql.parameters, 'handlerNames', 'isAmong'],
  (schema) => buildLockFailuresSql(schema, handlerFilterSql),
);

/** Locks the rows of ordering keys, as `record` does. It skips keys under which an open transaction has recorded. */
export const lockOrderingsSql = new NamedSql(
  ['channel', 'keys'],
  (schema) => `SELECT o.ordering_key FROM ${eachOrderingSql(schema, 'FOR UPDATE SKIP LOCKED')}`,
);

/**
 * Counts the pending deliveries behind each failure in its ordering key, and stops at the key with which the total
 * reaches `$maxRows`. The count of a `latestOnly` key is 0, because nothing waits for a failure there.
 */
export const countWaitingSql = new NamedSql(
  ['channel', 'ids', 'keys', 'ordinals', 'maxRows'],
  (schema) => `
WITH RECURSIVE counted AS (
  SELECT 0 AS n, 0::bigint AS waiting, 0::bigint AS total
  UNION ALL
  SELECT counted.n + 1, behind.waiting, counted.total + behind.waiting + 1
    FROM counted CROSS JOIN LATERAL (
      SELECT count(*) AS waiting
        FROM ${schema}.deliveries d
       WHERE d.channel = $channel
         AND d.ordering_key = ($keys::text[])[counted.n + 1]
         AND d.ordinal > ($ordinals::bigint[])[counted.n + 1]
         AND NOT ${isLatestOnly('d')}
         AND ${unfinished('d')}
         AND d.status = 'pending') behind
   WHERE counted.total < $maxRows AND counted.n < cardinality($ids::uuid[])
)
SELECT ($ids::uuid[])[n] AS id, waiting::integer FROM counted WHERE n > 0 ORDER BY n`,
);

/**
 * Cancels the deliveries behind each failure, deletes the failure and records an audit event. If some of a key's
 * deliveries can't be locked, the whole key is left to the next pass.
 *
 * The arrays have one element for each failure. `$waitingCounts` has the number of deliveries behind it.
 */
export const abandonSql = new NamedSql(
  ['channel', 'ids', 'keys', 'ordinals', 'waitingCounts', 'auditEventIds'],
  (schema) => `
WITH
failure AS (
  SELECT *
    FROM unnest($ids::uuid[], $keys::text[], $ordinals::bigint[], $waitingCounts::integer[], $auditEventIds::uuid[])
         AS f (id, ordering_key, ordinal, waiting, event_id)
),
-- Locks the deliveries behind each failure.
locked AS MATERIALIZED (
  SELECT f.id, f.event_id, f.waiting, ARRAY (
           SELECT d.id
             FROM ${schema}.deliveries d
            WHERE d.channel = $channel
              AND d.ordering_key = f.ordering_key
              AND d.ordinal > f.ordinal
              AND NOT ${isLatestOnly('d')}
              AND ${unfinished('d')}
              AND d.status = 'pending'
              AND d.claim_token IS NULL
              FOR UPDATE OF d SKIP LOCKED) AS behind
    FROM failure f
),
-- The failures behind which all deliveries could be locked.
whole AS MATERIALIZED (
  SELECT * FROM locked WHERE cardinality(behind) = waiting
),
cancelled AS (${abandonedSql(schema, 'SELECT unnest(behind) FROM whole')}
),
deleted AS (
  DELETE FROM ${schema}.deliveries d
   WHERE d.id = ANY (ARRAY (SELECT id FROM whole))
  RETURNING d.id
),
remembered AS (
  INSERT INTO ${schema}.events (id, type, payload, actor, delivery_id, audit, occurred_at)
  SELECT event_id, 'deliveries_abandoned', jsonb_build_object('channel', $channel::text, 'cancelled', waiting),
         'clean-up', id, true, clock_timestamp()
    FROM whole
)
SELECT (SELECT count(*) FROM deleted)::integer AS keys, (SELECT count(*) FROM cancelled)::integer AS cancelled`,
);

/**
 * Builds the SQL that deletes a batch of deliveries that are past their retention, with their attempts. A trigger notes
 * which events lost a delivery.
 *
 * The rows are locked with SKIP LOCKED before the DELETE, which would otherwise wait for locks. So this statement can't
 * be part of a deadlock, and the next pass deletes the rows that it skipped. If a row changed between the snapshot and
 * its lock (an operator retried it), PostgreSQL checks the conditions again on the newest version.
 *
 * `ANY (ARRAY (…))` instead of a join: for a thousand rows, a join may be planned as a scan of the whole table.
 *
 * Failed deliveries with an ordering key are left to abandonment, because they still block their key. Cancelled
 * deliveries are kept until the lease of their last attempt ends.
 */
const buildDeleteEndedSql = (schema: string, handlerFilter = ''): string => `
WITH
past AS MATERIALIZED (
  SELECT d.id
    FROM ${schema}.deliveries d
   WHERE d.channel = $channel
     AND d.status = $status
     AND d.status <> 'pending'
     AND ${expiredFrom('d.settled_at', '$retentionMs', '$cursor')}
     AND (d.ordering_key IS NULL OR d.status <> 'failed')
     AND (d.lease_expires_at IS NULL OR d.lease_expires_at <= now())
     ${handlerFilter}
   ORDER BY d.settled_at
   LIMIT (SELECT $limit::integer)
     FOR UPDATE SKIP LOCKED
),
deleted AS (
  DELETE FROM ${schema}.deliveries d
   WHERE d.id = ANY (ARRAY (SELECT id FROM past))
  RETURNING d.settled_at
)
SELECT count(*)::integer AS count, max(settled_at) AS last FROM deleted`;

/** Deletes a channel's deliveries that are past their retention; see {@link buildDeleteEndedSql}. */
export const deleteEndedSql = new NamedSql(
  ['channel', 'status', 'retentionMs', 'limit', 'cursor'],
  buildDeleteEndedSql,
);

/** Deletes deliveries like {@link deleteEndedSql}, but only those of a `HandlerChoice`. */
export const deleteEndedOfHandlersSql = new NamedSql(
  [...deleteEndedSql.parameters, 'handlerNames', 'isAmong'],
  (schema) => buildDeleteEndedSql(schema, handlerFilterSql),
);

/**
 * Deletes events whose last delivery was deleted more than `$retentionMs` ago. A delivery that another transaction has
 * deleted but not yet committed still counts as existing. That transaction records its own removal, so a later pass
 * checks the event again.
 *
 * If a replay adds a delivery meanwhile, PostgreSQL checks the conditions again on the new version of the event, but
 * with the old snapshot, which lacks that delivery. So the event's list must be the one in the snapshot.
 *
 * The notes of an event that stays are written again with a later time, because they tell replays which handlers have
 * had it. That time is not after the deletion of its last delivery. Below an hour, nearly each pass would rewrite them,
 * so they are dropped.
 *
 * Adding an interval of 0 rules out the index of ages, so that the notes of one event are found by the primary key.
 * `OFFSET 0` keeps each `NOT EXISTS` a look-up. As a join, it may read the whole table for each event.
 */
export const deleteUnreferencedEventsSql = new NamedSql(
  ['retentionMs', 'limit', 'cursor'],
  (schema) => `
WITH lost AS MATERIALIZED (
  SELECT event_id, max(removed_at) AS removed_at
    FROM (SELECT r.event_id, r.removed_at
            FROM ${schema}.delivery_removals r
           WHERE ${expiredFrom('r.removed_at', '$retentionMs', '$cursor')}
           ORDER BY r.removed_at
           LIMIT (SELECT $limit::integer)) oldest
   GROUP BY event_id
), noted AS (
  DELETE FROM ${schema}.delivery_removals r
   WHERE r.event_id = ANY (ARRAY (SELECT event_id FROM lost))
     AND r.removed_at + interval '0' <= now() - $retentionMs::float8 * interval '1 ms'
  RETURNING r.event_id, r.delivery_ids, r.handlers
), deleted AS (
  DELETE FROM ${schema}.events e
   WHERE e.id = ANY (ARRAY (SELECT event_id FROM lost))
     AND NOT EXISTS (
       SELECT FROM ${schema}.delivery_removals r
        WHERE r.event_id = e.id
          AND r.removed_at + interval '0' > now() - $retentionMs::float8 * interval '1 ms'
       OFFSET 0)
     AND NOT EXISTS (SELECT FROM ${schema}.deliveries d WHERE d.id = ANY (e.delivery_ids) OFFSET 0)
     AND e.delivery_ids = (SELECT seen.delivery_ids FROM ${schema}.events seen WHERE seen.id = e.id)
  RETURNING e.id
), renewed AS (
  INSERT INTO ${schema}.delivery_removals (event_id, delivery_ids, handlers, removed_at)
  SELECT n.event_id, n.delivery_ids, n.handlers, coalesce((
           SELECT max(r.removed_at)
             FROM ${schema}.delivery_removals r
            WHERE r.event_id = n.event_id
              AND r.removed_at + interval '0' > now() - $retentionMs::float8 * interval '1 ms'
              AND r.removed_at <> ${purgeMark}), now())
    FROM noted n
   WHERE $retentionMs::float8 * interval '1 ms' >= interval '1 hour'
     AND n.delivery_ids IS NOT NULL
     AND n.event_id NOT IN (SELECT id FROM deleted)
     AND (SELECT e.type <> 'delivery_enqueued' FROM ${schema}.events e WHERE e.id = n.event_id)
)
SELECT (SELECT count(*) FROM deleted)::integer AS count, (SELECT max(removed_at) FROM lost) AS last`,
);

/**
 * The value of `delivery_removals.removed_at` that marks an event of which one delivery was purged while others were
 * left. Clean-up empties the event after its last delivery.
 */
export const purgeMark = `timestamptz 'infinity'`;

/**
 * An UPDATE that removes the payload and the actor from events, since they may be personal. The rows stay, because a
 * batch takes a missing event for a rollback.
 *
 * @param ids a query for the ids of the events
 */
export const emptyEventsSql = (schema: string, ids: string): string => `
  UPDATE ${schema}.events SET payload = '{}', actor = NULL WHERE id = ANY (ARRAY (${ids}))`;

/** Empties the events with a {@link purgeMark} whose last delivery is gone. $1 maximum number of events */
export const emptyPurgedEventsSql = (schema: string): string => `
WITH ended AS MATERIALIZED (
  SELECT e.id
    FROM ${schema}.events e
   WHERE e.id = ANY (ARRAY (SELECT r.event_id FROM ${schema}.delivery_removals r WHERE r.removed_at = ${purgeMark}))
     AND (SELECT d.id FROM ${schema}.deliveries d WHERE d.id = ANY (e.delivery_ids) LIMIT 1) IS NULL
   LIMIT $1
     FOR UPDATE SKIP LOCKED
), emptied AS (${emptyEventsSql(schema, 'SELECT id FROM ended')}
), unmarked AS (
  DELETE FROM ${schema}.delivery_removals r
   WHERE r.event_id = ANY (ARRAY (SELECT id FROM ended))
     AND r.removed_at = ${purgeMark}
)
SELECT count(*)::integer AS count FROM ended`;

/** Deletes the oldest events that match a condition. */
const deleteOldEventsSql = (schema: string, condition: string): string => `
WITH past AS MATERIALIZED (
  SELECT e.id
    FROM ${schema}.events e
   WHERE ${condition} AND ${expiredFrom('e.occurred_at', '$retentionMs', '$cursor')}
   ORDER BY e.occurred_at
   LIMIT (SELECT $limit::integer)
     FOR UPDATE SKIP LOCKED
), deleted AS (
  DELETE FROM ${schema}.events e WHERE e.id = ANY (ARRAY (SELECT id FROM past)) RETURNING e.occurred_at
)
SELECT count(*)::integer AS count, max(occurred_at) AS last FROM deleted`;

/** Deletes a batch of old events that never caused a delivery. */
export const deleteIdleEventsSql = new NamedSql(['retentionMs', 'limit', 'cursor'], (schema) =>
  deleteOldEventsSql(schema, `e.delivery_ids = '{}' AND NOT e.audit`),
);

/** Deletes a batch of old audit events. */
export const deleteAuditEventsSql = new NamedSql(['retentionMs', 'limit', 'cursor'], (schema) =>
  deleteOldEventsSql(schema, 'e.audit'),
);

/*
 * Rows of unused ordering keys are locked and deleted in two statements of one READ COMMITTED transaction, so that the
 * DELETE sees everything committed before the lock. A single statement would miss a recorder that commits between its
 * snapshot and the lock.
 */

/**
 * Reads the next page of ordering keys. It uses the primary key, since an index on the time of the last record would
 * have to be updated by each record.
 */
export const pageOfOrderingsSql = new NamedSql(
  ['afterChannel', 'afterKey', 'limit', 'idleMs'],
  (schema) => `
SELECT o.channel, o.ordering_key, o.last_recorded_at <= now() - $idleMs::float8 * interval '1 ms' AS idle
  FROM ${schema}.delivery_orderings o
 WHERE (o.channel, o.ordering_key) > ($afterChannel, $afterKey)
 ORDER BY o.channel, o.ordering_key
 LIMIT $limit`,
);

/**
 * Locks the rows of keys that have been unused for `$idleMs` and whose last ordinal is at least that far behind the
 * clock. If such a key is used again, its ordinals start at the clock. Rows that a recorder has locked are skipped.
 */
export const lockIdleOrderingsSql = new NamedSql(['channel', 'keys', 'idleMs'], (schema) => {
  const isIdle = `o.last_recorded_at <= now() - $idleMs::float8 * interval '1 ms'
     AND o.last_ordinal <= (extract(epoch FROM now()) * 1000000)::bigint - ($idleMs::float8 * 1000)::bigint`;
  return `SELECT o.ordering_key FROM ${eachOrderingSql(schema, `AND ${isIdle} FOR UPDATE SKIP LOCKED`)}`;
});

/**
 * Deletes the locked rows of ordering keys that have no unfinished deliveries. Ended deliveries may remain: an ordered
 * delivery that succeeded or was cancelled is never sent again, and later deliveries of the key get higher ordinals. A
 * `latestOnly` key stays while its handler has an older event to prepare, which may belong to the key.
 */
export const deleteOrderingsSql = new NamedSql(
  ['channel', 'keys'],
  (schema) => `
WITH deleted AS (
  DELETE FROM ${schema}.delivery_orderings o
   WHERE o.ctid = ANY (ARRAY (SELECT o.ctid FROM ${eachOrderingSql(schema, 'OFFSET 0')}))
     AND NOT EXISTS (
       SELECT FROM ${schema}.deliveries d
        WHERE d.channel = o.channel AND d.ordering_key = o.ordering_key AND ${unfinished('d')} OFFSET 0)
     AND (o.newest_commit IS NULL OR (
       SELECT d.ordinal < o.newest_commit FROM ${schema}.deliveries d
        WHERE ${inBacklog('o.channel', handlerOfLatestOnlySql('o.ordering_key'))}
        ORDER BY d.ordinal
        LIMIT 1) IS NOT TRUE)
  RETURNING o.ordering_key
)
SELECT count(*)::integer AS count FROM deleted`,
);

/**
 * Deletes the history that operators no longer see: counts of lanes after 2 days, of channels after 7 days, outages
 * after 30 days, receivers that have been idle for 30 days, old operations, and ended streaks of failures.
 *
 * $1 maximum number of counts and of streaks · $2 ms for which operations are kept
 */
export const deleteHistorySql = (schema: string): string => `
WITH counts AS (
  DELETE FROM ${schema}.delivery_counts c
   WHERE c.ctid = ANY (ARRAY (
     SELECT ctid
       FROM ${schema}.delivery_counts
      WHERE at < now() - CASE lane WHEN '' THEN interval '7 days' ELSE interval '2 days' END
        AND at < now() - interval '2 days'
      ORDER BY at
      LIMIT $1::integer))
  RETURNING 1
), outages AS (
  DELETE FROM ${schema}.delivery_outages o WHERE o.until < now() - interval '30 days' RETURNING 1
), receivers AS (
  DELETE FROM ${schema}.delivery_receivers r
   WHERE greatest(r.last_success_at, r.last_failure_at) < now() - interval '30 days'
  RETURNING 1
), operations AS (
  DELETE FROM ${schema}.delivery_operations o WHERE o.started_at < now() - $2::float8 * interval '1 ms'
)
SELECT greatest((SELECT count(*) FROM counts), ${schema}.drop_ended_streaks($1::integer))::integer AS count,
       (SELECT count(*) FROM outages) + (SELECT count(*) FROM receivers) AS others`;

/** Deletes the rows of `perSecondPerTenant` whose last permit is a day old. A tenant's next attempt inserts a new one. */
export const deleteIdleTenantsSql = new NamedSql(
  ['limit'],
  (schema) => `
WITH deleted AS (
  DELETE FROM ${schema}.webhook_paces p
   WHERE p.id = ANY (ARRAY (
     SELECT p.id FROM ${schema}.webhook_paces p
      WHERE p.id LIKE '${tenantKeyPrefix}%' AND p.next_at < now() - interval '1 day'
      LIMIT $limit
        FOR UPDATE SKIP LOCKED))
  RETURNING 1
)
SELECT count(*)::integer AS count FROM deleted`,
);

/**
 * Deletes the entries of waitlists that were due `$retentionMs` ago and have no pending delivery. Workers delete such
 * entries only while their handler has `perSecondPerTenant`.
 */
export const deleteStaleEntriesSql = new NamedSql(
  ['retentionMs', 'limit', 'cursor'],
  (schema) => `
WITH deleted AS (
  DELETE FROM ${schema}.delivery_waitlists w
   WHERE w.ctid = ANY (ARRAY (
     SELECT w.ctid
       FROM ${schema}.delivery_waitlists w
      WHERE ${expiredFrom('w.due_at', '$retentionMs', '$cursor')}
        AND (SELECT d.status FROM ${schema}.deliveries d WHERE d.id = w.delivery_id) IS DISTINCT FROM 'pending'
      ORDER BY w.due_at
      LIMIT (SELECT $limit::integer)
        FOR UPDATE SKIP LOCKED))
  RETURNING w.due_at
)
SELECT count(*)::integer AS count, max(due_at) AS last FROM deleted`,
);

/** SQL condition: the role may lock and delete rows of the table. For a list, PostgreSQL would accept any one right. */
const mayCleanSql = (table: string): string =>
  ['SELECT', 'UPDATE', 'DELETE'].map((right) => `has_table_privilege('${table}', '${right}')`).join(' AND ');

/** Returns which tables of `perSecondPerTenant` the role may clean up. Without that option, it needs neither. */
export const tenantRightsSql = (schema: string): string => `
SELECT ${mayCleanSql(`${schema}.webhook_paces`)} AS rates,
       ${mayCleanSql(`${schema}.delivery_waitlists`)} AS waitlists`;
