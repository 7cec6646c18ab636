-- Stores that a process that has called report_process has a transport for emails, and its default sender, if any.
CREATE OR REPLACE FUNCTION @schema@.report_email_sender(process uuid, sender text)
RETURNS void
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
  IF NOT @schema@.caller_may_report() THEN RETURN; END IF;
  UPDATE @schema@.delivery_processes p SET email_sender = left(sender, 400)
   WHERE p.id = process AND p.email_sender IS DISTINCT FROM left(sender, 400);
  INSERT INTO @schema@.email_transports SELECT p.application FROM @schema@.delivery_processes p WHERE p.id = process
      ON CONFLICT DO NOTHING;
END $$;
