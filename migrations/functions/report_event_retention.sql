-- Stores retention.events for a process that has called report_process. Does nothing for null.
CREATE OR REPLACE FUNCTION @schema@.report_event_retention(process uuid, ms float8)
RETURNS void
LANGUAGE plpgsql STRICT SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
DECLARE own @schema@.delivery_retentions;
BEGIN
  IF NOT @schema@.caller_may_report() THEN RETURN; END IF;
  INSERT INTO @schema@.delivery_retentions (process_id, application, handlers, may_send, events_ms, started_at, seen_at)
  SELECT p.id, p.application, ARRAY (SELECT DISTINCT h.name FROM jsonb_to_recordset(p.handlers) AS h (name text)), p.may_send, ms, p.started_at, now()
    FROM @schema@.delivery_processes p WHERE p.id = process
  ON CONFLICT (process_id) DO UPDATE SET seen_at = EXCLUDED.seen_at
  RETURNING * INTO own;
  -- A process replaces the earlier ones of its application once they have ended. One that only records can't replace one that sends.
  DELETE FROM @schema@.delivery_retentions WHERE process_id = ANY (ARRAY (
    SELECT r.process_id FROM @schema@.delivery_retentions r
     WHERE date_part('epoch', now() - r.seen_at) > greatest(r.events_ms / 1000, 30 * 86400)
        OR r.application = own.application AND (r.handlers = '{}' OR r.handlers && own.handlers)
       AND r.started_at < own.started_at AND r.may_send <= own.may_send
       AND NOT EXISTS (SELECT FROM @schema@.delivery_processes p WHERE p.id = r.process_id AND p.live_until > now())
       FOR UPDATE SKIP LOCKED));
END $$;
