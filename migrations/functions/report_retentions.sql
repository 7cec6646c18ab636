-- Stores others_ms for a process that has called report_event_retention. Does nothing for null.
CREATE OR REPLACE FUNCTION @schema@.report_retentions(process uuid, ms jsonb)
RETURNS void
LANGUAGE plpgsql STRICT SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
  IF NOT @schema@.caller_may_report() THEN RETURN; END IF;
  UPDATE @schema@.delivery_retentions r SET others_ms = ms WHERE r.process_id = process AND r.others_ms IS DISTINCT FROM ms;
END $$;
