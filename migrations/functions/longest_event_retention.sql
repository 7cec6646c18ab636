-- For clean-up: the application that keeps events longest.
CREATE OR REPLACE FUNCTION @schema@.longest_event_retention()
RETURNS TABLE (application text, events_ms float8)
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
  RETURN QUERY SELECT r.application, r.events_ms FROM @schema@.delivery_retentions r WHERE NOT date_part('epoch', now() - r.seen_at) > greatest(r.events_ms / 1000, 30 * 86400) ORDER BY 2 DESC, 1 LIMIT 1;
END $$;
