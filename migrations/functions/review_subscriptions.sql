-- Subscribes the handlers that miss the events of another application. Processes call it after report_process.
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
  IF NOT EXISTS (SELECT FROM @schema@.delivery_processes p WHERE p.application <> own.application)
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

  -- A handler takes all of its event types at once, because they share its ordering keys. A report's times can be early by its duration.
  UPDATE @schema@.delivery_handlers h
     SET recorded_by = missed.application,
         missed_since = greatest(h.started_at, (SELECT min(p.started_at) FROM @schema@.delivery_processes p WHERE p.application = missed.application))
    FROM (SELECT DISTINCT ON (channel, name) * FROM (
      SELECT h.channel, h.name, p.application, p.started_at
        FROM @schema@.delivery_handlers h JOIN @schema@.delivery_processes p ON p.application <> ALL (h.applications) AND p.recorded ? h.type
       WHERE NOT h.subscribed AND h.type IS NOT NULL AND h.settings @> automatic AND h.recorded_by IS NULL AND (p.is_production OR NOT only_production)
         AND p.started_at + (p.recorded->h.type->>'last')::float8 * interval '1 s' > h.started_at - interval '3 s'
         AND NOT (p.application = ANY (h.applications) OR EXISTS (
         SELECT FROM @schema@.delivery_processes host
          WHERE host.application = p.application AND (host.is_production OR NOT only_production)
            AND host.handlers @> jsonb_build_array(jsonb_build_object('channel', h.channel, 'name', h.name))))
       UNION ALL
      SELECT h.channel, h.name, h.recorded_by, '-infinity' FROM @schema@.delivery_handlers h WHERE h.recorded_by IS NOT NULL
    ) recorders ORDER BY channel, name, started_at) missed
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
