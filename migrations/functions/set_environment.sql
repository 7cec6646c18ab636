-- Stores whose tables these are, deletes the reports of stopped processes, and returns their number.
--
-- The rows of delivery_applications stay, because a rollback would otherwise be refused as a newcomer.
CREATE OR REPLACE FUNCTION @schema@.set_environment(environment text)
RETURNS integer
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
DECLARE
  deleted integer;
BEGIN
  IF NOT has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'UPDATE') THEN
    RAISE EXCEPTION 'permission denied for table deliveries' USING ERRCODE = 'insufficient_privilege';
  END IF;
  INSERT INTO @schema@.delivery_environment (name) VALUES (environment)
  ON CONFLICT (only_row) DO UPDATE SET name = EXCLUDED.name;
  DELETE FROM @schema@.delivery_processes p WHERE p.live_until < now() OR p.stopped_at IS NOT NULL;
  GET DIAGNOSTICS deleted = ROW_COUNT;
  RETURN deleted;
END $$;
