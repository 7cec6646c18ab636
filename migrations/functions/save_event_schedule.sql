-- Stores or replaces a schedule, and returns its next tick in ms since 1970. The same times keep their next tick.
CREATE OR REPLACE FUNCTION @schema@.save_event_schedule(schedule json)
RETURNS bigint
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE next_ms bigint;
BEGIN
  IF NOT has_any_column_privilege(@schema@.caller(), '@schema@.events', 'INSERT') THEN
    RAISE insufficient_privilege USING MESSAGE = 'Only a role that may record events can schedule them.';
  END IF;
  INSERT INTO @schema@.event_schedules AS s (type, key, expression, time_zone, every_ms, payload, recipient, next_at, due_at)
  SELECT n.type, n.key, n.expression, n."timeZone", n."everyMs", n.payload, n.recipient::jsonb,
         to_timestamp(n."nextAt" / 1000), to_timestamp(n."nextAt" / 1000)
    FROM json_to_record(schedule)
      AS n (type text, key text, expression text, "timeZone" text, "everyMs" bigint, payload text, recipient text, "nextAt" float8)
  ON CONFLICT (type, key) DO UPDATE
     SET (expression, time_zone, every_ms, payload, recipient, failing_since, error) =
         (EXCLUDED.expression, EXCLUDED.time_zone, EXCLUDED.every_ms, EXCLUDED.payload, EXCLUDED.recipient, NULL, NULL),
         (next_at, due_at) = (
           SELECT chosen.next_at, least(chosen.next_at, s.extra_at)
             FROM (SELECT CASE WHEN (lower(s.expression), lower(s.time_zone), s.every_ms) IS NOT DISTINCT FROM
                                    (lower(EXCLUDED.expression), lower(EXCLUDED.time_zone), EXCLUDED.every_ms)
                               THEN s.next_at ELSE EXCLUDED.next_at - s.clock_ahead END) AS chosen (next_at))
  RETURNING round(1000 * extract(epoch FROM s.next_at + s.clock_ahead)) INTO next_ms;
  RETURN next_ms;
END $$;
