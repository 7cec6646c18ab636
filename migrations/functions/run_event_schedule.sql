-- Asks for an extra tick of a schedule, unless one is waiting already. Returns whether the schedule exists.
CREATE OR REPLACE FUNCTION @schema@.run_event_schedule(of_type text, of_key text, actor text)
RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
  IF NOT has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'UPDATE') THEN
    RAISE insufficient_privilege USING MESSAGE = 'permission denied for table deliveries';
  END IF;
  UPDATE @schema@.event_schedules s
     SET extra_at = coalesce(s.extra_at, now()), extra_by = coalesce(s.extra_by, actor), due_at = least(s.due_at, now())
   WHERE s.type = of_type AND s.key = of_key;
  RETURN FOUND;
END $$;
