import { databaseOid, isBeingRestored, isCopy, isInDoubt, isSubscribed } from '../../database/connections/copies.sql';
import { everyChannel, pausedAsCopy, pausedByOption } from '../../channels/pause/pauses.sql';
import { NamedSql } from '../../database/connections/named-sql';

/** The tables that {@link storeIdentitySql} needs to be fully restored. */
const requiredTables = ['database_identity', 'delivery_pauses', 'deliveries'];

/**
 * Stores the identity of the database if it is missing, replaces it if it has changed, and pauses all channels in a
 * copy. If several processes run this at once, the others wait for the row of the first and then find nothing to do.
 *
 * - During a restore it does nothing and returns no row: its rows could collide with those of the dump.
 * - For the same reason, only a process that starts stores a missing identity.
 * - At the start, a database without deliveries and events is not paused: it comes from a test template on which an
 *   application was started, not from production. Later it is, because its deliveries may still be loading.
 *
 * `$identifier` is the system identifier, or null if it is unknown.
 */
export const storeIdentitySql = new NamedSql(
  ['identifier', 'isStart', 'mayPause', 'startsPaused'],
  (schema) => `
WITH
-- The identity of this database, and whether it differs from the stored one. There is no row during a restore.
here AS MATERIALIZED (
  SELECT $identifier::text AS system_identifier, '${schema}.database_identity'::regclass::oid AS table_oid,
         ${databaseOid} AS database_oid,
         ${isSubscribed(schema)} AS subscribed,
         EXISTS (SELECT FROM ${schema}.database_identity i
                  WHERE i.only_row AND ${isCopy('$identifier::text')}) AS is_copy
   WHERE NOT (${requiredTables.map((table) => isBeingRestored(schema, table)).join(' OR ')})
),
-- Stores a missing identity.
first AS (
  INSERT INTO ${schema}.database_identity (system_identifier, database_oid, table_oid)
  SELECT system_identifier, database_oid, table_oid FROM here
   WHERE $isStart::boolean AND $mayPause::boolean AND NOT subscribed
  ON CONFLICT DO NOTHING
),
-- Replaces an identity that has changed.
moved AS (
  UPDATE ${schema}.database_identity i
     SET system_identifier = here.system_identifier, database_oid = here.database_oid, table_oid = here.table_oid
    FROM here
   WHERE i.system_identifier <> here.system_identifier OR ${isInDoubt}
  RETURNING 1
),
-- The reasons to pause all channels.
reasons (reason) AS (
  SELECT '${pausedAsCopy}' FROM here
   WHERE subscribed OR is_copy AND EXISTS (SELECT FROM moved)
     AND (NOT $isStart::boolean OR EXISTS (SELECT FROM ${schema}.deliveries) OR EXISTS (SELECT FROM ${schema}.events))
   UNION ALL
  SELECT '${pausedByOption}' FROM here WHERE $startsPaused::boolean
),
paused AS (
  INSERT INTO ${schema}.delivery_pauses (channel, lane, reason, since)
  SELECT '${everyChannel}', '', reason, clock_timestamp() FROM reasons WHERE $mayPause::boolean
  ON CONFLICT DO NOTHING
)
SELECT subscribed FROM here`,
);
