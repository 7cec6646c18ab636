-- A page of schedules, in the order of their types and keys. A null type or key matches all.
CREATE OR REPLACE FUNCTION @schema@.find_event_schedules(of_type text, of_key text, after_type text, after_key text, most integer)
RETURNS SETOF @schema@.event_schedules
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
SET plan_cache_mode = force_custom_plan
AS $$
BEGIN
  IF NOT has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'SELECT') THEN
    RAISE insufficient_privilege USING MESSAGE = 'permission denied for table deliveries';
  END IF;
  RETURN QUERY
  SELECT * FROM @schema@.event_schedules s
   WHERE (of_type IS NULL OR s.type = of_type) AND (of_key IS NULL OR s.key = of_key)
     AND (s.type, s.key) > (after_type, after_key) AND (of_type IS DISTINCT FROM after_type OR s.key > after_key)
   ORDER BY s.type, s.key LIMIT most;
END $$;
