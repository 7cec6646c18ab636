-- Stores off_schedules for a process that has called report_process.
CREATE OR REPLACE FUNCTION @schema@.report_off_schedules(process uuid, schedules jsonb)
RETURNS void
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
  IF NOT @schema@.caller_may_report() THEN RETURN; END IF;
  UPDATE @schema@.delivery_processes p SET off_schedules = schedules WHERE p.id = process AND p.off_schedules <> schedules;
END $$;
