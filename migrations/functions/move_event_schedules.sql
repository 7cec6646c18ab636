-- Moves the schedules whose ticks the transaction has recorded, after take_event_schedules has locked them. Returns true.
CREATE OR REPLACE FUNCTION @schema@.move_event_schedules(of_type text, moves json)
RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
SET enable_hashjoin = off
SET enable_mergejoin = off
AS $$
BEGIN
  IF NOT has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'UPDATE') THEN
    RAISE insufficient_privilege USING MESSAGE = 'permission denied for table deliveries';
  END IF;
  UPDATE @schema@.event_schedules s
     SET next_at = to_timestamp(n."nextAt" / 1000) - s.clock_ahead,
         due_at = to_timestamp(n."nextAt" / 1000) - s.clock_ahead,
         last_at = coalesce(to_timestamp(n."lastAt" / 1000) - s.clock_ahead, s.last_at),
         skipped_at = CASE WHEN n."lastAt" IS NULL THEN coalesce(to_timestamp(n."skippedAt" / 1000) - s.clock_ahead, s.skipped_at) END,
         extra_at = NULL, extra_by = NULL, failing_since = NULL, error = NULL
    FROM json_to_recordset(moves) AS n (key text, "nextAt" float8, "lastAt" float8, "skippedAt" float8)
   CROSS JOIN LATERAL (SELECT o.ctid FROM @schema@.event_schedules o WHERE o.type = of_type AND o.key = n.key OFFSET 0) own
   WHERE s.ctid = own.ctid;
  RETURN true;
END $$;
