-- Stores what a process runs and records. Returns whether its role may send; others change only their own row.
CREATE OR REPLACE FUNCTION @schema@.report_process(report jsonb)
RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
  own @schema@.delivery_processes;
  age float8;
BEGIN
  IF NOT @schema@.caller_may_report() THEN RETURN false; END IF;
  SELECT * INTO own FROM @schema@.delivery_processes p WHERE p.id = (report->>'id')::uuid;
  own.started_at := coalesce(own.started_at, now() - (report->>'age')::float8 * interval '1 ms');
  age := date_part('epoch', now() - own.started_at);
  IF (report->>'drains')::boolean THEN own.drained_at := now(); END IF;
  INSERT INTO @schema@.delivery_processes AS p
    (id, application, host, pid, version, library_version, application_schema, is_production, may_send, channels, handlers, recorded,
     started_at, seen_at, live_until, drained_at, stopped_at)
  SELECT r.id, left(r.application, 200), left(r.host, 200), r.pid, left(r.version, 100), left(r."libraryVersion", 100), left(r.schema, 200),
         r."isProduction", has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'UPDATE'), r.channels,
         (SELECT coalesce(jsonb_agg(to_jsonb(n) - 'settings'), '[]') FROM jsonb_to_recordset(report->'handlers') AS n (channel text, destination text, name text, type text, subscribed boolean, runs boolean, settings jsonb)),
         coalesce(own.recorded, '{}') || (
           SELECT coalesce(jsonb_object_agg(t.key, jsonb_strip_nulls(jsonb_build_object(
                    'first', coalesce((own.recorded->t.key->>'first')::float8, at), 'last', at,
                    -- For a type that has caused no delivery: the channels that the process has offered it to.
                    'ignoredBy', report->'unwanted'->t.key))), '{}')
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
  IF NOT own.may_send OR own.stopped_at IS NOT NULL THEN RETURN own.may_send; END IF;

  INSERT INTO @schema@.delivery_handlers AS stored (channel, destination, name, type, subscribed, application, settings)
  SELECT n.channel, n.destination, n.name, n.type, n.subscribed, own.application, n.settings
    FROM jsonb_to_recordset(report->'handlers') AS n (channel text, destination text, name text, type text, subscribed boolean, runs boolean, settings jsonb)
   WHERE NOT EXISTS (SELECT FROM @schema@.delivery_handlers h WHERE h.channel = n.channel AND h.destination = n.destination AND h.subscribed >= n.subscribed)
   ORDER BY n.channel, n.destination
  ON CONFLICT (channel, destination) DO UPDATE SET subscribed = stored.subscribed OR EXCLUDED.subscribed;

  -- Processes that run a handler decide its settings: the newest one of an application, and the application with the longer retention.
  WITH changed AS MATERIALIZED (
    SELECT h.channel, h.destination, n.settings
      FROM jsonb_to_recordset(report->'handlers') AS n (channel text, destination text, name text, type text, subscribed boolean, runs boolean, settings jsonb)
      JOIN @schema@.delivery_handlers h ON h.channel = n.channel AND h.destination = n.destination
     WHERE n.runs AND h.settings <> n.settings AND NOT EXISTS (
             SELECT FROM @schema@.delivery_processes p
              WHERE p.application = h.application AND p.may_send AND p.handlers @> jsonb_build_array(jsonb_build_object('channel', h.channel, 'destination', h.destination, 'runs', true))
                AND CASE WHEN p.application = own.application THEN p.started_at > own.started_at AND p.live_until > now()
                         ELSE h.settings->'retention' = n.settings->'retention' AND p.live_until > now() OR EXISTS (
                           SELECT FROM jsonb_each_text(h.settings->'retention') kept
                            WHERE replace(kept.value, 'manual', 'Infinity')::float8 > replace(n.settings->'retention'->>kept.key, 'manual', 'Infinity')::float8) END)
       FOR UPDATE OF h SKIP LOCKED)
  UPDATE @schema@.delivery_handlers h SET settings = changed.settings, application = own.application
    FROM changed WHERE h.channel = changed.channel AND h.destination = changed.destination;

  -- Event types that a handler no longer has. Subscriptions stay, because the deployment may be rolled back.
  DELETE FROM @schema@.delivery_handlers WHERE ctid = ANY (ARRAY (
    SELECT h.ctid FROM @schema@.delivery_handlers h
     WHERE NOT h.subscribed AND own.handlers @> jsonb_build_array(jsonb_build_object('channel', h.channel, 'name', h.name, 'runs', true))
       AND NOT EXISTS (SELECT FROM @schema@.delivery_processes p WHERE p.live_until > now() AND p.may_send AND p.handlers @> jsonb_build_array(jsonb_build_object('channel', h.channel, 'destination', h.destination)))
       FOR UPDATE SKIP LOCKED));

  -- A purge is kept while an earlier event could be replayed. The day allows for open transactions, and for the clocks that made the ids.
  IF EXISTS (SELECT FROM @schema@.delivery_purges m WHERE m.purged_at < now() - interval '1 day') THEN
    DELETE FROM @schema@.delivery_purges WHERE id = ANY (ARRAY (
      SELECT m.id FROM @schema@.delivery_purges m WHERE m.purged_at < (
        SELECT coalesce(min(e.occurred_at) FILTER (WHERE NOT e.audit), CASE count(*) WHEN 1000 THEN min(e.occurred_at) ELSE now() END)
          FROM (SELECT e.audit, e.occurred_at FROM @schema@.events e ORDER BY e.id LIMIT 1000) e) - interval '1 day'
       LIMIT 1000 FOR UPDATE SKIP LOCKED));
  END IF;
  RETURN true;
END $$;
