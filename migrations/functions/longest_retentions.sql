-- For the command clean-up: the longest time that a process has reported for each name.
CREATE OR REPLACE FUNCTION @schema@.longest_retentions()
RETURNS TABLE (name text, ms float8)
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
  RETURN QUERY SELECT o.key, max(o.value::float8) FROM @schema@.delivery_retentions r, jsonb_each_text(r.others_ms) o GROUP BY o.key;
END $$;
