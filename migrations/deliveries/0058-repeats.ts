import { caller } from './callers.sql';
import type { MigrationStep } from './step';

/** The functions run as their owner, so that no role needs a right on the table. */
const asOwner = `LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET jit = off`;

/** The settings with which the triggers of version 49 find their rows by the primary key. */
const asTrigger = `LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_hashjoin = off SET enable_mergejoin = off
  SET jit = off SET enable_sort = off`;

/**
 * Remembers the repeats of dedupe keys, so that readers can follow them to their first deliveries, and a purge can find
 * their events. A purge needs an index, which a step can't add to an existing table.
 */
export const repeatsStep: MigrationStep = {
  version: 58,
  name: 'DeliveriesRememberRepeats1769644800000',
  up: (schema) => [
    `CREATE TABLE ${schema}.delivery_repeats (
  event_id uuid NOT NULL,
  id uuid NOT NULL,
  channel text NOT NULL,
  handler text,
  first_delivery_id uuid NOT NULL,
  recipient jsonb,
  PRIMARY KEY (event_id, id)
)`,
    `CREATE INDEX delivery_repeats_recipient_idx ON ${schema}.delivery_repeats USING gin (recipient jsonb_path_ops) WHERE recipient IS NOT NULL`,
    `COMMENT ON TABLE ${schema}.delivery_repeats IS 'The deliveries that were left out because their dedupe key was taken. A row is deleted with its event, or by a purge. Only its owner needs rights'`,
    `COMMENT ON COLUMN ${schema}.delivery_repeats.id IS 'The id that the delivery would have had'`,
    `COMMENT ON COLUMN ${schema}.delivery_repeats.handler IS 'Null unless the channel is one of handlers'`,
    `COMMENT ON COLUMN ${schema}.delivery_repeats.first_delivery_id IS 'The delivery that had the key. It may have been deleted since'`,
    `COMMENT ON COLUMN ${schema}.delivery_repeats.recipient IS 'The result of hashed_recipient, because the row outlives the retention of deliveries'`,
    `COMMENT ON INDEX ${schema}.delivery_repeats_recipient_idx IS 'For purges'`,

    `CREATE FUNCTION ${schema}.record_repeats(repeats json, are_listed boolean) RETURNS boolean STRICT ${asOwner} AS $$
DECLARE listed record;
BEGIN
  IF NOT has_column_privilege(${caller}, '${schema}.deliveries', 'dedupe_key', 'INSERT') THEN
    RAISE insufficient_privilege USING MESSAGE = 'Only a role that may record dedupe keys can record a repeat.';
  END IF;
  WITH given AS (
    SELECT n.*, n.channel IN ('handlers', 'email.handlers') AS is_handler
      FROM json_to_recordset(repeats) AS n (id uuid, event_id uuid, channel text, destination text, recipient text, first_delivery_id uuid)
  ), stored AS (
    INSERT INTO ${schema}.delivery_repeats (event_id, id, channel, handler, first_delivery_id, recipient)
    SELECT event_id, id, channel, CASE WHEN is_handler THEN split_part(destination, ' ', 1) END, first_delivery_id, ${schema}.hashed_recipient(recipient::jsonb)
      FROM given
  )
  -- A removal tells replays that the handler hasn't missed the event. Its trigger deletes the names of a listed delivery.
  INSERT INTO ${schema}.delivery_removals (event_id, removed_at, delivery_ids, handlers)
  SELECT event_id, clock_timestamp(), ARRAY[id], CASE WHEN is_handler THEN ARRAY[destination] END FROM given WHERE is_handler OR are_listed;
  -- Reading the events without need would make SERIALIZABLE transactions conflict.
  IF NOT are_listed THEN RETURN true; END IF;
  FOR listed IN
    SELECT n.event_id, array_agg(n.id) AS ids FROM json_to_recordset(repeats) AS n (id uuid, event_id uuid)
     WHERE (SELECT d.id FROM ${schema}.deliveries d WHERE d.id = n.id) IS NULL GROUP BY n.event_id ORDER BY n.event_id
  LOOP
    UPDATE ${schema}.events e SET delivery_ids = ARRAY (
      SELECT own.id FROM unnest(e.delivery_ids) WITH ORDINALITY AS own (id, place) WHERE own.id NOT IN (SELECT unnest(listed.ids)) ORDER BY own.place)
     WHERE e.id = listed.event_id;
  END LOOP;
  RETURN true;
END $$`,
    `COMMENT ON FUNCTION ${schema}.record_repeats IS 'Stores repeats, and returns true. are_listed: their events already list them as deliveries, which it corrects'`,

    `CREATE FUNCTION ${schema}.repeats_of(event uuid) RETURNS TABLE (id uuid, channel text, handler text, first_delivery_id uuid) STABLE STRICT ROWS 1 ${asOwner} AS $$
BEGIN
  IF NOT has_any_column_privilege(${caller}, '${schema}.deliveries', 'SELECT') THEN RETURN; END IF;
  RETURN QUERY SELECT r.id, r.channel, r.handler, r.first_delivery_id FROM ${schema}.delivery_repeats r WHERE r.event_id = event;
  -- Processes of 1.7.0 store only the removal of a delivery that the event doesn't list. A purge leaves the same.
  RETURN QUERY
  SELECT m.delivery_ids[1], NULL::text, split_part(m.handlers[1], ' ', 1), NULL::uuid FROM ${schema}.delivery_removals m
   WHERE m.event_id = event AND cardinality(m.delivery_ids) = 1 AND m.handlers IS NOT NULL
     AND (SELECT e.delivery_ids && m.delivery_ids FROM ${schema}.events e WHERE e.id = event) IS FALSE
     AND (SELECT r.id FROM ${schema}.delivery_repeats r WHERE r.event_id = event AND r.id = m.delivery_ids[1]) IS NULL;
END $$`,
    `COMMENT ON FUNCTION ${schema}.repeats_of IS 'The repeats of an event, for roles that may read deliveries. The channel and the first delivery are null if they are unknown'`,

    `CREATE FUNCTION ${schema}.purge_repeats(of_channel text, person jsonb) RETURNS SETOF uuid STRICT ROWS 1 ${asOwner} AS $$
DECLARE hashed CONSTANT jsonb := ${schema}.hashed_recipient(person);
BEGIN
  IF NOT has_table_privilege(${caller}, '${schema}.deliveries', 'DELETE') THEN
    RAISE EXCEPTION 'permission denied for table deliveries' USING ERRCODE = 'insufficient_privilege';
  END IF;
  RETURN QUERY SELECT r.event_id FROM ${schema}.delivery_repeats r WHERE r.channel = of_channel AND r.recipient @> hashed;
  IF NOT FOUND THEN RETURN; END IF;
  -- A locked row is being deleted by clean-up or by another purge, and waiting for it could deadlock.
  DELETE FROM ${schema}.delivery_repeats WHERE ctid = ANY (ARRAY (
    SELECT r.ctid FROM ${schema}.delivery_repeats r WHERE r.channel = of_channel AND r.recipient @> hashed FOR UPDATE SKIP LOCKED));
END $$`,
    `COMMENT ON FUNCTION ${schema}.purge_repeats IS 'Deletes the repeats whose recipient contains person, and returns their events'`,

    // Where the owner revokes EXECUTE from PUBLIC by default, the roles that were given the older functions keep working.
    `DO $grants$
DECLARE grantee regrole;
BEGIN
  FOR grantee IN
    SELECT DISTINCT acl.grantee FROM pg_catalog.pg_proc p, pg_catalog.aclexplode(p.proacl) acl
     WHERE p.pronamespace = '${schema}'::regnamespace AND p.proname IN ('record_one', 'record_story', 'stored_handlers') AND acl.grantee NOT IN (0, p.proowner)
  LOOP
    EXECUTE format('GRANT EXECUTE ON FUNCTION ${schema}.record_repeats, ${schema}.repeats_of, ${schema}.purge_repeats TO %s', grantee);
  END LOOP;
END $grants$`,

    `CREATE OR REPLACE FUNCTION ${schema}.drop_stories() RETURNS trigger ${asTrigger} AS $$
BEGIN
  DELETE FROM ${schema}.delivery_subjects WHERE ctid = ANY (ARRAY (
    SELECT s.ctid FROM ${schema}.delivery_subjects s WHERE s.event_id = ANY (ARRAY (SELECT id FROM removed)) ORDER BY s.event_id));
  DELETE FROM ${schema}.delivery_causes WHERE ctid = ANY (ARRAY (
    SELECT c.ctid FROM ${schema}.delivery_causes c WHERE c.event_id = ANY (ARRAY (SELECT id FROM removed)) ORDER BY c.event_id));
  DELETE FROM ${schema}.delivery_repeats WHERE ctid = ANY (ARRAY (
    SELECT r.ctid FROM ${schema}.delivery_repeats r WHERE r.event_id = ANY (ARRAY (SELECT id FROM removed)) ORDER BY r.event_id));
  RETURN NULL;
END $$`,
    `COMMENT ON FUNCTION ${schema}.drop_stories IS 'Deletes the names, causes and repeats of deleted events'`,

    `CREATE OR REPLACE FUNCTION ${schema}.drop_unused_subjects() RETURNS trigger ${asTrigger} AS $$
BEGIN
  DELETE FROM ${schema}.delivery_subjects WHERE ctid = ANY (ARRAY (
    SELECT s.ctid FROM ${schema}.delivery_subjects s
     WHERE s.event_id = ANY (ARRAY (SELECT event_id FROM noted)) AND s.name || '' !~ '^email-to:[0-9a-f]{24}$'
       AND CASE WHEN s.delivery_id <> '00000000-0000-0000-0000-000000000000' THEN coalesce(
                  (SELECT d.id FROM ${schema}.deliveries d WHERE d.id = s.delivery_id),
                  -- The package's own events are erased by such a name, so it stays as long as its event.
                  CASE WHEN s.delivery_id = s.event_id THEN (SELECT e.id FROM ${schema}.events e WHERE e.id = s.event_id) END)
                ELSE coalesce((SELECT c.event_id FROM ${schema}.delivery_causes c WHERE c.cause_event_id = s.event_id LIMIT 1),
                              (SELECT (SELECT d.id FROM ${schema}.deliveries d WHERE d.id = ANY (e.delivery_ids) LIMIT 1)
                                 FROM ${schema}.events e WHERE e.id = s.event_id),
                              (SELECT r.id FROM ${schema}.delivery_repeats r WHERE r.event_id = s.event_id LIMIT 1)) END IS NULL
     ORDER BY s.event_id FOR UPDATE OF s SKIP LOCKED));
  RETURN NULL;
END $$`,
    `COMMENT ON FUNCTION ${schema}.drop_unused_subjects IS 'Deletes a name with its last delivery. The subject of an event stays while it leads to a repeat or to what its handlers have recorded, and that of a queued email as long as its event'`,
  ],
};
