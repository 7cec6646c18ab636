-- Deletes the schedules whose recipient contains person, unless only other channels have handlers for their event.
-- Returns true.
CREATE OR REPLACE FUNCTION @schema@.purge_event_schedules(of_channel text, person jsonb)
RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
  IF NOT has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'DELETE') THEN
    RAISE insufficient_privilege USING MESSAGE = 'permission denied for table deliveries';
  END IF;
  DELETE FROM @schema@.event_schedules s
   WHERE s.recipient @> person
     AND (SELECT bool_or(h.channel = of_channel) FROM @schema@.delivery_handlers h WHERE h.type = s.type COLLATE "default") IS NOT FALSE;
  RETURN true;
END $$;
