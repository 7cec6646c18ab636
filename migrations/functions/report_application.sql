-- Remembers the application of a process that has called report_process, and deletes the reports of earlier days.
--
-- Processes call it after review_subscriptions, which must see each report once more after its process has gone silent.
CREATE OR REPLACE FUNCTION @schema@.report_application(process uuid)
RETURNS void
LANGUAGE plpgsql STRICT SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
  IF NOT @schema@.caller_may_report() THEN RETURN; END IF;
  INSERT INTO @schema@.delivery_applications SELECT p.application, coalesce(p.application_schema, ''), p.may_send AND p.channels <> '{}' FROM @schema@.delivery_processes p WHERE p.id = process ON CONFLICT DO NOTHING;
  DELETE FROM @schema@.delivery_processes WHERE id = ANY (ARRAY (
    SELECT p.id FROM @schema@.delivery_processes p WHERE p.seen_at < now() - interval '1 day' AND p.live_until < now() FOR UPDATE SKIP LOCKED));
END $$;
