-- Subscribes the handlers that miss the events of another application. Processes call it after report_process.
--
-- It learns who records what from reports and from notes. libs/queue/src/channels/applications/recorded-types.ts explains
-- why the two cover every event.
CREATE OR REPLACE FUNCTION @schema@.review_subscriptions(process uuid)
RETURNS void
LANGUAGE plpgsql STRICT SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
DECLARE
  own @schema@.delivery_processes;
  automatic jsonb := '{"subscribe": "automatic"}';
  environment text := @schema@.stored_environment();
  only_production boolean := environment IS NOT DISTINCT FROM 'production';
  noted @schema@.delivery_recordings[];
  waits boolean;
BEGIN
  IF NOT @schema@.caller_may_report() THEN RETURN; END IF;
  SELECT * INTO own FROM @schema@.delivery_processes p WHERE p.id = process;
  -- On production's tables, only production counts, so that a laptop leaves nothing behind.
  IF NOT FOUND OR only_production AND NOT own.is_production THEN RETURN; END IF;

  UPDATE @schema@.delivery_handlers SET applications = applications || own.application WHERE ctid = ANY (ARRAY (
    SELECT h.ctid FROM @schema@.delivery_handlers h
     WHERE own.application <> ALL (h.applications) AND own.handlers @> jsonb_build_array(jsonb_build_object('channel', h.channel, 'name', h.name))
       FOR UPDATE SKIP LOCKED));

  -- A note stays for a minute, in case the first report of a handler has not committed yet.
  WITH expired AS (
    DELETE FROM @schema@.delivery_recordings WHERE id = ANY (ARRAY (
      SELECT n.id FROM @schema@.delivery_recordings n WHERE n.ended_at < now() - interval '1 minute' FOR UPDATE SKIP LOCKED)))
  SELECT array_agg(n::@schema@.delivery_recordings) INTO noted
    FROM (SELECT NULL::uuid, application, is_production, types, min(began_at), max(ended_at)
            FROM @schema@.delivery_recordings GROUP BY application, is_production, types) n;

  -- Most tables have a single application.
  IF NOT EXISTS (SELECT FROM @schema@.delivery_applications a WHERE a.application <> own.application)
     AND NOT EXISTS (SELECT FROM unnest(noted) n WHERE n.application <> own.application)
     AND NOT EXISTS (SELECT FROM @schema@.delivery_handlers h WHERE h.recorded_by IS NOT NULL) THEN RETURN; END IF;
  IF only_production THEN automatic := automatic || '{"isProduction": true}'; END IF;

  -- The option subscribe: false ends an automatic subscription, and a recorder that gets the handler ends the wait for one.
  UPDATE @schema@.delivery_handlers h SET subscribed = false, recorded_by = NULL, missed_since = NULL
   WHERE h.recorded_by IS NOT NULL
     AND CASE WHEN h.subscribed THEN h.settings @> (automatic || '{"subscribe": false}')
              ELSE (h.recorded_by = ANY (h.applications) OR EXISTS (
         SELECT FROM @schema@.delivery_processes host
          WHERE host.application = h.recorded_by AND (host.is_production OR NOT only_production)
            AND host.handlers @> jsonb_build_array(jsonb_build_object('channel', h.channel, 'name', h.name)))) END;

  -- If its application runs on without it, as after a rollback, the handler's return counts as its first start.
  UPDATE @schema@.delivery_handlers h SET settings = h.settings - 'subscribe'
   WHERE NOT h.subscribed AND h.type IS NOT NULL AND h.settings @> automatic AND h.application = own.application
     AND NOT own.handlers @> jsonb_build_array(jsonb_build_object('channel', h.channel, 'destination', h.destination))
     AND NOT EXISTS (SELECT FROM @schema@.delivery_processes p
                      WHERE (p.live_until > now() OR p.started_at >= own.started_at)
                        AND p.handlers @> jsonb_build_array(jsonb_build_object('channel', h.channel, 'destination', h.destination)));

  -- A handler takes all of its event types at once, because they share its ordering keys.
  WITH candidate AS MATERIALIZED (
    SELECT * FROM @schema@.delivery_handlers h
     WHERE NOT h.subscribed AND h.type IS NOT NULL AND h.settings @> automatic AND h.recorded_by IS NULL
  ), recorder AS (
    -- A report's times can be early by its duration. A process may also have recorded a type for three more minutes
    -- without reporting it, which counts once the process has been silent for that long.
    SELECT h.channel, h.name, p.application, p.is_production, p.started_at,
           last.at > h.started_at - interval '3 s' OR p.seen_at <= now() - interval '3 minutes' AS counts
      FROM candidate h JOIN @schema@.delivery_processes p ON p.application <> ALL (h.applications) AND p.recorded ? h.type,
           LATERAL (SELECT p.started_at + (p.recorded->h.type->>'last')::float8 * interval '1 s' AS at) last
     WHERE last.at > h.started_at - interval '3 s'
        OR p.stopped_at IS NULL AND last.at + interval '3 minutes' > greatest(h.started_at, p.seen_at)
     UNION ALL
    SELECT h.channel, h.name, n.application, n.is_production, n.began_at, true
      FROM candidate h JOIN unnest(noted) n ON n.application <> ALL (h.applications) AND h.type = ANY (n.types)
     WHERE n.ended_at >= h.started_at
  ), missed AS (
    SELECT channel, name, (array_agg(application ORDER BY started_at) FILTER (WHERE counts))[1] AS application,
           min(started_at) FILTER (WHERE isfinite(started_at)) AS since
      FROM (SELECT r.channel, r.name, r.application, r.started_at, r.counts FROM recorder r
             WHERE (r.is_production OR NOT only_production) AND NOT EXISTS (
                     SELECT FROM @schema@.delivery_processes host
                      WHERE host.application = r.application AND (host.is_production OR NOT only_production)
                        AND host.handlers @> jsonb_build_array(jsonb_build_object('channel', r.channel, 'name', r.name)))
             UNION ALL
            SELECT h.channel, h.name, h.recorded_by, '-infinity', true FROM @schema@.delivery_handlers h WHERE h.recorded_by IS NOT NULL) r
     GROUP BY channel, name HAVING bool_or(counts)
  )
  UPDATE @schema@.delivery_handlers h
     SET recorded_by = missed.application,
         missed_since = greatest(h.started_at, least(missed.since, (
           SELECT min(p.started_at) FROM @schema@.delivery_processes p WHERE p.application = missed.application)))
    FROM missed
   WHERE h.channel = missed.channel AND h.name = missed.name AND NOT h.subscribed AND h.type IS NOT NULL AND h.settings @> automatic AND h.recorded_by IS NULL;

  -- Production waits, because a deployment in which the worker comes first looks the same.
  waits := only_production OR environment IS NULL AND EXISTS (SELECT FROM @schema@.delivery_processes p WHERE p.is_production);
  UPDATE @schema@.delivery_handlers h SET subscribed = true
   WHERE NOT h.subscribed AND h.type IS NOT NULL AND h.settings @> automatic AND h.recorded_by IS NOT NULL
     AND EXISTS (SELECT FROM @schema@.delivery_handlers sibling
                  WHERE sibling.channel = h.channel AND sibling.name = h.name AND sibling.recorded_by IS NOT NULL
                    AND (sibling.subscribed OR NOT waits OR sibling.started_at <= now() - interval '15 minutes'))
     AND EXISTS (SELECT FROM @schema@.delivery_processes p
                  WHERE (p.is_production OR NOT only_production) AND p.live_until > now() AND p.may_send AND p.handlers @> jsonb_build_array(jsonb_build_object('channel', h.channel, 'destination', h.destination, 'runs', true))
                    AND NOT EXISTS (
             SELECT FROM @schema@.delivery_processes recorder, jsonb_to_recordset(recorder.handlers) AS other (name text, type text)
              WHERE recorder.application = h.recorded_by AND recorder.live_until > now()
                AND p.handlers @> jsonb_build_array(jsonb_build_object('name', h.name, 'type', other.type))
                AND NOT p.handlers @> jsonb_build_array(jsonb_build_object('name', other.name))
                AND EXISTS (SELECT FROM @schema@.delivery_processes earlier
                             WHERE earlier.application = p.application AND earlier.handlers @> jsonb_build_array(jsonb_build_object('name', other.name)))));
END $$;
