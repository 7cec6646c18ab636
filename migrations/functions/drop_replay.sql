-- Deletes a replay with its entry in the audit trail, and older ones that outlasted theirs.
CREATE OR REPLACE FUNCTION @schema@.drop_replay()
RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
  DELETE FROM @schema@.delivery_replays r WHERE r.id <= OLD.id AND r.ended_at IS NOT NULL;
  RETURN NULL;
END $$;
