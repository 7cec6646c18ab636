// The statements that delete old events, and empty those whose deliveries were purged.
//
// An event lists its deliveries in `delivery_ids`. There is no index on `deliveries (event_id)`, which would be written
// for each record, claim and settle, but used only once per event. A trigger notes each deleted delivery in
// `delivery_removals`, and clean-up finds the events to check by these notes.
import { NamedSql } from '../../database/connections/named-sql';
import { expiredFrom } from './fragments.sql';

/**
 * The value of `delivery_removals.removed_at` that marks an event of which one delivery was purged while others were
 * left. Clean-up empties the event after its last delivery.
 */
export const purgeMark = `timestamptz 'infinity'`;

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
