-- Deletes a schedule, and returns whether it existed.
CREATE OR REPLACE FUNCTION @schema@.remove_event_schedule(of_type text, of_key text)
RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
  IF NOT has_any_column_privilege(@schema@.caller(), '@schema@.events', 'INSERT') THEN
    RAISE insufficient_privilege USING MESSAGE = 'Only a role that may record events can schedule them.';
  END IF;
  DELETE FROM @schema@.event_schedules s WHERE s.type = of_type AND s.key = of_key;
  RETURN FOUND;
END $$;
