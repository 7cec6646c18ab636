import type { MigrationStep } from './step';

/** They run as their owner, so that no role needs a new right. */
const asOwner = 'LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp';
/** Plans are cached, and one that was made while a table was small would read all of it later. */
const byIndexes = 'SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off';

/** SQL condition: deliveries wait to be prepared. @param handler a row with `channel` and `name` */
const hasBacklog = (schema: string, handler: string): string => `(
        SELECT true FROM ${schema}.deliveries i
         WHERE i.channel = ${handler}.channel || '.incoming' AND i.ordering_key = ${handler}.name AND i.status = 'pending' ORDER BY i.ordinal LIMIT 1) IS TRUE`;

const backlogs = (schema: string): string[] => [
  `ALTER TABLE ${schema}.delivery_handlers ADD may_have_backlog boolean NOT NULL DEFAULT false`,
  `COMMENT ON COLUMN ${schema}.delivery_handlers.may_have_backlog IS 'The handler subscribes to some event type, or an ended subscription has left incoming deliveries'`,
  `CREATE INDEX delivery_handlers_fan_out_idx ON ${schema}.delivery_handlers (type) WHERE subscribed OR may_have_backlog`,
  `COMMENT ON INDEX ${schema}.delivery_handlers_fan_out_idx IS 'For recording: the handlers for which fan_out runs'`,
  `CREATE FUNCTION ${schema}.note_backlogs() RETURNS void ${asOwner} ${byIndexes} AS $$
DECLARE handler record;
BEGIN
  FOR handler IN
    SELECT h.channel, h.name, bool_or(h.subscribed) OR ${hasBacklog(schema, 'h')} AS may_have_backlog
      FROM ${schema}.delivery_handlers h WHERE h.subscribed OR h.may_have_backlog GROUP BY h.channel, h.name
  LOOP
    UPDATE ${schema}.delivery_handlers SET may_have_backlog = handler.may_have_backlog WHERE ctid = ANY (ARRAY (
      SELECT h.ctid FROM ${schema}.delivery_handlers h
       WHERE h.channel = handler.channel AND h.name = handler.name AND h.may_have_backlog <> handler.may_have_backlog FOR UPDATE SKIP LOCKED));
  END LOOP;
END $$`,
  `GRANT EXECUTE ON FUNCTION ${schema}.note_backlogs TO PUBLIC`,
  `COMMENT ON FUNCTION ${schema}.note_backlogs IS 'Updates may_have_backlog. Processes call it with each report'`,
];

const fanOut = (schema: string): string[] => [
  `CREATE OR REPLACE FUNCTION ${schema}.has_subscribers(event_type text) RETURNS boolean ${asOwner} SET enable_seqscan = off AS $$
BEGIN
  PERFORM FROM ${schema}.delivery_handlers h WHERE h.type = event_type AND (h.subscribed OR h.may_have_backlog);
  IF NOT FOUND THEN RETURN false; END IF;
  -- Overrides an earlier SET CONSTRAINTS ALL IMMEDIATE.
  SET CONSTRAINTS ${schema}.fan_out DEFERRED;
  RETURN true;
END $$`,
  `CREATE OR REPLACE FUNCTION ${schema}.fan_out() RETURNS trigger ${asOwner} ${byIndexes} SET plan_cache_mode = force_generic_plan AS $$
DECLARE
  handler record;
  delivery uuid;
  has_key boolean;
  place tid := NEW.ctid;
  -- The start of the COMMIT, so all events of a transaction have the same.
  committed_at timestamptz := statement_timestamp();
BEGIN
  -- A restore without the schema inserts old events. A recent one may be due to a clock that was set back, so it only counts as restored
  -- without row_security, which the scripts of pg_dump turn off.
  IF NEW.audit OR NEW.occurred_at < now() - interval '1 hour' OR NEW.occurred_at < now() AND current_setting('row_security') = 'off' THEN RETURN NULL; END IF;
  FOR handler IN
    SELECT h.channel, h.channel || '.incoming' AS incoming, h.name, h.destination, h.subscribed
      FROM ${schema}.delivery_handlers h WHERE h.type = NEW.type AND (h.subscribed OR h.may_have_backlog)
  LOOP
    SELECT d.id, d.ordering_key IS NOT NULL INTO delivery, has_key FROM ${schema}.deliveries d
     WHERE d.id = ANY (NEW.delivery_ids) AND d.destination = handler.destination AND d.channel || '' IN (handler.channel, handler.incoming);
    IF NOT handler.subscribed THEN
      CONTINUE WHEN has_key IS NOT TRUE;
      CONTINUE WHEN NOT ${hasBacklog(schema, 'handler')};
      -- Processes of 1.0.0 neither report nor prepare.
      CONTINUE WHEN NOT EXISTS (
        SELECT FROM ${schema}.delivery_processes p
         WHERE p.live_until > now() AND p.handlers @> jsonb_build_array(jsonb_build_object('channel', handler.channel, 'destination', handler.destination)));
    END IF;
    IF delivery IS NOT NULL THEN
      -- The recorder has the handler too. Its delivery must not overtake those that wait to be prepared.
      UPDATE ${schema}.deliveries d
         SET channel = handler.incoming, lane = handler.name, tenant = handler.name, ordering_key = handler.name,
             ordinal = ${schema}.next_incoming_ordinal(), due_at = d.created_at, waiting_since = d.created_at, ready_at = greatest(d.created_at, committed_at)
       WHERE d.id = delivery AND d.created_at >= now();
      IF FOUND THEN DELETE FROM ${schema}.delivery_subjects s WHERE s.event_id = NEW.id AND s.delivery_id = delivery; END IF;
      CONTINUE;
    END IF;

    -- A UUID of version 7 with the time of the event.
    delivery := encode(substr(uuid_send(NEW.id), 1, 8) || substr(uuid_send(gen_random_uuid()), 9), 'hex')::uuid;
    -- Reading the index would make SERIALIZABLE transactions conflict, so it is only used if the row has moved.
    UPDATE ${schema}.events e SET delivery_ids = e.delivery_ids || delivery WHERE e.ctid = place RETURNING e.ctid INTO place;
    IF NOT FOUND THEN UPDATE ${schema}.events e SET delivery_ids = e.delivery_ids || delivery WHERE e.id = NEW.id; END IF;
    -- The recorder has deleted the event again.
    EXIT WHEN NOT FOUND;
    INSERT INTO ${schema}.deliveries (id, event_id, channel, destination, lane, payload, ordering_key, ordinal, due_at, waiting_since, created_at, ready_at)
    VALUES (delivery, NEW.id, handler.incoming, handler.destination, handler.name, coalesce(NEW.empty_payload, NEW.payload),
            handler.name, ${schema}.next_incoming_ordinal(), NEW.occurred_at, NEW.occurred_at, NEW.occurred_at, greatest(NEW.occurred_at, committed_at));
  END LOOP;
  RETURN NULL;
END $$`,
];

/**
 * Keeps new deliveries behind a handler's backlog, and stores the time of their commit.
 *
 * It is not part of step 28, because recording uses the two tables in either order. Under load, one step would never get both locks.
 */
export const backlogsStep: MigrationStep = {
  version: 30,
  name: 'DeliveriesTrackBacklogs1767225600000',
  locks: { delivery_handlers: 'ACCESS EXCLUSIVE' },
  up: (schema) => [...backlogs(schema), ...fanOut(schema)],
};
