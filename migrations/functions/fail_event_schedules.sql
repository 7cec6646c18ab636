-- Stores why the events of due schedules can't be recorded, and postpones each for as long as it has failed: at least
-- a second, and at most five minutes. Returns true.
CREATE OR REPLACE FUNCTION @schema@.fail_event_schedules(of_type text, failures json)
RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE failure record;
BEGIN
  IF NOT has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'UPDATE') THEN
    RAISE insufficient_privilege USING MESSAGE = 'permission denied for table deliveries';
  END IF;
  FOR failure IN SELECT * FROM json_to_recordset(failures) AS n (key text, error text) LOOP
    UPDATE @schema@.event_schedules s
       SET error = left(failure.error, 500), failing_since = coalesce(s.failing_since, clock_timestamp()),
           due_at = clock_timestamp() + least(interval '5 minutes', greatest(interval '1 second', clock_timestamp() - s.failing_since))
     WHERE s.ctid = (SELECT o.ctid FROM @schema@.event_schedules o
                      WHERE o.type = of_type AND o.key = failure.key AND o.due_at <= clock_timestamp() FOR UPDATE SKIP LOCKED);
  END LOOP;
  RETURN true;
END $$;
