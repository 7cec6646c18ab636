import { caller, callerMayRecord, callerMayReport, refuseUnlessRecorder } from './callers.sql';
import type { MigrationStep } from './step';

/**
 * Makes each function that writes with its owner's rights check its caller, so that a role that may only read changes
 * nothing. Reports do nothing for such a role instead of failing, because a process may use it to show metrics.
 */
export const callerChecksStep: MigrationStep = {
  version: 57,
  name: 'DeliveriesCheckCallers1769558400000',
  up: (schema) => [
    // Any role could attach these to a temporary table. The triggers that exist need no right.
    `REVOKE ALL ON FUNCTION ${schema}.announce_pause(), ${schema}.drop_late_lease() FROM PUBLIC`,

    `CREATE OR REPLACE FUNCTION ${schema}.record_subject(answer text, event_id text, delivery_id text, kind text, name text) RETURNS text LANGUAGE plpgsql STRICT SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  ${refuseUnlessRecorder(schema)}
  INSERT INTO ${schema}.delivery_subjects VALUES (event_id::uuid, delivery_id::uuid, kind, name);
  RETURN answer;
END $$`,

    `CREATE OR REPLACE FUNCTION ${schema}.record_story(answer text, names text, event_ids text, cause_event text, cause_delivery text) RETURNS text LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET plan_cache_mode = force_generic_plan AS $$
BEGIN
  IF answer IS NULL THEN RETURN NULL; END IF;
  ${refuseUnlessRecorder(schema)}
  IF names IS NOT NULL THEN
    INSERT INTO ${schema}.delivery_subjects
    SELECT * FROM json_to_recordset(names::json) AS n (event_id uuid, delivery_id uuid, kind text, name text);
  END IF;
  IF cause_event IS NOT NULL THEN
    INSERT INTO ${schema}.delivery_causes
    SELECT e.id, cause_event::uuid, cause_delivery::uuid FROM ${schema}.events e WHERE e.id = ANY (event_ids::uuid[]);
  END IF;
  RETURN answer;
END $$`,

    `CREATE OR REPLACE FUNCTION ${schema}.webhook_order_at_commit(ids uuid[]) RETURNS void LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  ${refuseUnlessRecorder(schema)}
  -- Overrides an earlier SET CONSTRAINTS ALL IMMEDIATE.
  SET CONSTRAINTS ${schema}.webhook_take_ordinals DEFERRED;
  INSERT INTO ${schema}.webhook_unnumbered (xid, deliveries) VALUES (pg_current_xact_id(), ids);
END $$`,

    `CREATE OR REPLACE FUNCTION ${schema}.drop_ended_streaks(most integer) RETURNS integer LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off AS $$
DECLARE dropped integer;
BEGIN
  IF NOT has_table_privilege(${caller}, '${schema}.deliveries', 'DELETE') THEN RETURN 0; END IF;
  DELETE FROM ${schema}.delivery_streaks WHERE delivery_id = ANY (ARRAY (
    SELECT s.delivery_id FROM ${schema}.delivery_streaks s WHERE ((SELECT d.status FROM ${schema}.deliveries d WHERE d.id = s.delivery_id) IN ('pending', 'failed')) IS NOT TRUE
     LIMIT most FOR UPDATE SKIP LOCKED));
  GET DIAGNOSTICS dropped = ROW_COUNT;
  RETURN dropped;
END $$`,

    `CREATE OR REPLACE FUNCTION ${schema}.next_incoming_ordinal() RETURNS bigint LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  counted bigint;
  clock bigint := extract(epoch FROM clock_timestamp()) * 1000000;
BEGIN
  -- The trigger fan_out runs at the commit, when the transaction may have switched to a role without rights.
  IF pg_trigger_depth() = 0 AND NOT ${callerMayRecord(schema)} THEN RETURN clock; END IF;
  counted := nextval('${schema}.incoming_order');
  -- If the clock was set back, the sequence keeps counting.
  RETURN CASE WHEN counted >= clock THEN counted ELSE setval('${schema}.incoming_order', clock) END;
END $$`,

    `CREATE OR REPLACE FUNCTION ${schema}.note_backlogs() RETURNS void LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off AS $$
DECLARE handler record; changed text;
BEGIN
  IF NOT ${callerMayReport(schema)} THEN RETURN; END IF;
  FOR handler IN
    SELECT h.channel, array_agg(h.destination) AS destinations, array_agg(h.may_have_backlog) AS noted, bool_or(h.subscribed OR starts_with(h.type, 'gave_up:') IS TRUE OR starts_with(h.type, 'email_sent:') IS TRUE) OR (
        SELECT true FROM ${schema}.deliveries i
         WHERE i.channel = h.channel || '.incoming' AND i.ordering_key = h.name AND i.status = 'pending' ORDER BY i.ordinal LIMIT 1) IS TRUE AS may_have_backlog
      FROM ${schema}.delivery_handlers h GROUP BY h.name, h.channel HAVING bool_or((h.subscribed OR starts_with(h.type, 'gave_up:') IS TRUE OR starts_with(h.type, 'email_sent:') IS TRUE) OR h.may_have_backlog)
  LOOP
    CONTINUE WHEN handler.may_have_backlog = ALL (handler.noted);
    -- With = ANY, a plan that was made for a small table reads all handlers of the channel.
    FOREACH changed IN ARRAY handler.destinations LOOP
      UPDATE ${schema}.delivery_handlers SET may_have_backlog = handler.may_have_backlog WHERE ctid = (
        SELECT h.ctid FROM ${schema}.delivery_handlers h
         WHERE h.channel = handler.channel AND h.destination = changed AND h.may_have_backlog <> handler.may_have_backlog FOR UPDATE SKIP LOCKED);
    END LOOP;
  END LOOP;
END $$`,

    `CREATE OR REPLACE FUNCTION ${schema}.report_email_sender(process uuid, sender text) RETURNS void LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET jit = off AS $$
BEGIN
  IF NOT ${callerMayReport(schema)} THEN RETURN; END IF;
  UPDATE ${schema}.delivery_processes p SET email_sender = left(sender, 400)
   WHERE p.id = process AND p.email_sender IS DISTINCT FROM left(sender, 400);
END $$`,

    `CREATE OR REPLACE FUNCTION ${schema}.report_event_retention(process uuid, ms double precision) RETURNS void LANGUAGE plpgsql STRICT SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE own ${schema}.delivery_retentions;
BEGIN
  IF NOT ${callerMayReport(schema)} THEN RETURN; END IF;
  INSERT INTO ${schema}.delivery_retentions (process_id, application, handlers, may_send, events_ms, started_at, seen_at)
  SELECT p.id, p.application, ARRAY (SELECT DISTINCT h.name FROM jsonb_to_recordset(p.handlers) AS h (name text)), p.may_send, ms, p.started_at, now()
    FROM ${schema}.delivery_processes p WHERE p.id = process
  ON CONFLICT (process_id) DO UPDATE SET seen_at = EXCLUDED.seen_at
  RETURNING * INTO own;
  -- A process replaces the earlier ones of its application once they have ended. One that only records can't replace one that sends.
  DELETE FROM ${schema}.delivery_retentions WHERE process_id = ANY (ARRAY (
    SELECT r.process_id FROM ${schema}.delivery_retentions r
     WHERE date_part('epoch', now() - r.seen_at) > greatest(r.events_ms / 1000, 30 * 86400)
        OR r.application = own.application AND (r.handlers = '{}' OR r.handlers && own.handlers)
       AND r.started_at < own.started_at AND r.may_send <= own.may_send
       AND NOT EXISTS (SELECT FROM ${schema}.delivery_processes p WHERE p.id = r.process_id AND p.live_until > now())
       FOR UPDATE SKIP LOCKED));
END $$`,

    `CREATE OR REPLACE FUNCTION ${schema}.report_off_schedules(process uuid, schedules jsonb) RETURNS void LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET jit = off AS $$
BEGIN
  IF NOT ${callerMayReport(schema)} THEN RETURN; END IF;
  UPDATE ${schema}.delivery_processes p SET off_schedules = schedules WHERE p.id = process AND p.off_schedules <> schedules;
END $$`,

    `CREATE OR REPLACE FUNCTION ${schema}.report_shutdown_hooks(process uuid, has_hooks boolean) RETURNS boolean LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET jit = off AS $$
BEGIN
  IF NOT ${callerMayReport(schema)} THEN RETURN coalesce(has_hooks, false); END IF;
  IF has_hooks IS NULL AND NOT EXISTS (
    SELECT FROM ${schema}.delivery_processes p JOIN ${schema}.delivery_processes o ON o.application = p.application
     WHERE p.id = process AND o.has_shutdown_hooks) THEN
    has_hooks := false;
  END IF;
  UPDATE ${schema}.delivery_processes p SET has_shutdown_hooks = has_hooks WHERE p.id = process AND p.has_shutdown_hooks IS DISTINCT FROM has_hooks;
  RETURN has_hooks;
END $$`,

    `CREATE OR REPLACE FUNCTION ${schema}.report_process(report jsonb) RETURNS boolean LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off AS $$
DECLARE
  own ${schema}.delivery_processes;
  age float8;
BEGIN
  IF NOT ${callerMayReport(schema)} THEN RETURN false; END IF;
  SELECT * INTO own FROM ${schema}.delivery_processes p WHERE p.id = (report->>'id')::uuid;
  own.started_at := coalesce(own.started_at, now() - (report->>'age')::float8 * interval '1 ms');
  age := date_part('epoch', now() - own.started_at);
  IF (report->>'drains')::boolean THEN own.drained_at := now(); END IF;
  INSERT INTO ${schema}.delivery_processes AS p
    (id, application, host, pid, version, library_version, application_schema, is_production, may_send, channels, handlers, recorded,
     started_at, seen_at, live_until, drained_at, stopped_at)
  SELECT r.id, left(r.application, 200), left(r.host, 200), r.pid, left(r.version, 100), left(r."libraryVersion", 100), left(r.schema, 200),
         r."isProduction", has_table_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), '${schema}.deliveries', 'UPDATE'), r.channels,
         (SELECT coalesce(jsonb_agg(to_jsonb(n) - 'settings'), '[]') FROM jsonb_to_recordset(report->'handlers') AS n (channel text, destination text, name text, type text, subscribed boolean, runs boolean, settings jsonb)),
         coalesce(own.recorded, '{}') || (
           SELECT coalesce(jsonb_object_agg(t.key, jsonb_build_object('first', coalesce((own.recorded->t.key->>'first')::float8, at), 'last', at)), '{}')
             FROM jsonb_each_text(report->'recorded') t, LATERAL (SELECT least(age, greatest(0, age - t.value::float8 / 1000)) AS at) moment),
         own.started_at, now(),
         greatest(now() + CASE WHEN r.stops THEN 0 ELSE r."livesFor" END * interval '1 ms', own.drained_at + interval '1 hour'),
         own.drained_at, CASE WHEN r.stops THEN now() END
    FROM jsonb_to_record(report) AS r (id uuid, application text, host text, pid integer, version text, "libraryVersion" text, schema text,
                                       "isProduction" boolean, channels text[], "livesFor" float8, stops boolean)
  ON CONFLICT (id) DO UPDATE
     SET (may_send, channels, handlers, recorded, seen_at, live_until, drained_at, stopped_at) = (EXCLUDED.may_send, EXCLUDED.channels,
          -- Keeping an unchanged value avoids writing a large one again.
          CASE WHEN p.handlers = EXCLUDED.handlers THEN p.handlers ELSE EXCLUDED.handlers END,
          EXCLUDED.recorded, EXCLUDED.seen_at, EXCLUDED.live_until, EXCLUDED.drained_at, EXCLUDED.stopped_at)
  RETURNING * INTO own;
  DELETE FROM ${schema}.delivery_processes WHERE id = ANY (ARRAY (
    SELECT p.id FROM ${schema}.delivery_processes p WHERE p.seen_at < now() - interval '1 day' AND p.live_until < now() FOR UPDATE SKIP LOCKED));
  IF NOT own.may_send OR own.stopped_at IS NOT NULL THEN RETURN own.may_send; END IF;

  INSERT INTO ${schema}.delivery_handlers AS stored (channel, destination, name, type, subscribed, application, settings)
  SELECT n.channel, n.destination, n.name, n.type, n.subscribed, own.application, n.settings
    FROM jsonb_to_recordset(report->'handlers') AS n (channel text, destination text, name text, type text, subscribed boolean, runs boolean, settings jsonb)
   WHERE NOT EXISTS (SELECT FROM ${schema}.delivery_handlers h WHERE h.channel = n.channel AND h.destination = n.destination AND h.subscribed >= n.subscribed)
   ORDER BY n.channel, n.destination
  ON CONFLICT (channel, destination) DO UPDATE SET subscribed = stored.subscribed OR EXCLUDED.subscribed;

  -- Processes that run a handler decide its settings: the newest one of an application, and the application with the longer retention.
  WITH changed AS MATERIALIZED (
    SELECT h.channel, h.destination, n.settings
      FROM jsonb_to_recordset(report->'handlers') AS n (channel text, destination text, name text, type text, subscribed boolean, runs boolean, settings jsonb)
      JOIN ${schema}.delivery_handlers h ON h.channel = n.channel AND h.destination = n.destination
     WHERE n.runs AND h.settings <> n.settings AND NOT EXISTS (
             SELECT FROM ${schema}.delivery_processes p
              WHERE p.application = h.application AND p.may_send AND p.handlers @> jsonb_build_array(jsonb_build_object('channel', h.channel, 'destination', h.destination, 'runs', true))
                AND CASE WHEN p.application = own.application THEN p.started_at > own.started_at AND p.live_until > now()
                         ELSE h.settings->'retention' = n.settings->'retention' AND p.live_until > now() OR EXISTS (
                           SELECT FROM jsonb_each_text(h.settings->'retention') kept
                            WHERE replace(kept.value, 'manual', 'Infinity')::float8 > replace(n.settings->'retention'->>kept.key, 'manual', 'Infinity')::float8) END)
       FOR UPDATE OF h SKIP LOCKED)
  UPDATE ${schema}.delivery_handlers h SET settings = changed.settings, application = own.application
    FROM changed WHERE h.channel = changed.channel AND h.destination = changed.destination;

  -- Event types that a handler no longer has. Subscriptions stay, because the deployment may be rolled back.
  DELETE FROM ${schema}.delivery_handlers WHERE ctid = ANY (ARRAY (
    SELECT h.ctid FROM ${schema}.delivery_handlers h
     WHERE NOT h.subscribed AND own.handlers @> jsonb_build_array(jsonb_build_object('channel', h.channel, 'name', h.name, 'runs', true))
       AND NOT EXISTS (SELECT FROM ${schema}.delivery_processes p WHERE p.live_until > now() AND p.may_send AND p.handlers @> jsonb_build_array(jsonb_build_object('channel', h.channel, 'destination', h.destination)))
       FOR UPDATE SKIP LOCKED));

  -- A purge is kept while an earlier event could be replayed. The day allows for open transactions, and for the clocks that made the ids.
  IF EXISTS (SELECT FROM ${schema}.delivery_purges m WHERE m.purged_at < now() - interval '1 day') THEN
    DELETE FROM ${schema}.delivery_purges WHERE id = ANY (ARRAY (
      SELECT m.id FROM ${schema}.delivery_purges m WHERE m.purged_at < (
        SELECT coalesce(min(e.occurred_at) FILTER (WHERE NOT e.audit), CASE count(*) WHEN 1000 THEN min(e.occurred_at) ELSE now() END)
          FROM (SELECT e.audit, e.occurred_at FROM ${schema}.events e ORDER BY e.id LIMIT 1000) e) - interval '1 day'
       LIMIT 1000 FOR UPDATE SKIP LOCKED));
  END IF;
  RETURN true;
END $$`,
  ],
};
