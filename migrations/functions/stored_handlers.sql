-- The rows of delivery_handlers, and whether a live process runs each.
CREATE OR REPLACE FUNCTION @schema@.stored_handlers()
RETURNS jsonb
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
  RETURN (
    WITH run AS MATERIALIZED (
      SELECT DISTINCT n.channel, n.destination
        FROM @schema@.delivery_processes p, jsonb_to_recordset(p.handlers) AS n (channel text, destination text, runs boolean)
       WHERE p.live_until > now() AND p.may_send AND n.runs)
    SELECT coalesce(jsonb_agg(to_jsonb(h) || jsonb_build_object('isRun', (h.channel, h.destination) IN (SELECT * FROM run))), '[]')
      FROM @schema@.delivery_handlers h);
END $$;
