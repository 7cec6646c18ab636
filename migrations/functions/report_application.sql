-- Remembers the application of a process that has called report_process.
CREATE OR REPLACE FUNCTION @schema@.report_application(process uuid)
RETURNS void
LANGUAGE plpgsql STRICT SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
  IF NOT @schema@.caller_may_report() THEN RETURN; END IF;
  INSERT INTO @schema@.delivery_applications SELECT p.application, coalesce(p.application_schema, ''), p.may_send AND p.channels <> '{}' FROM @schema@.delivery_processes p WHERE p.id = process ON CONFLICT DO NOTHING;
END $$;
