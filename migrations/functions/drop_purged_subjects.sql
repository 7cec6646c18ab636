-- Deletes the names of an event that a purge has emptied.
--
-- If the statistics call a table empty, the planner finds a walk through its second index as cheap as a look-up in the
-- primary key. So each statement asks for the order of the primary key, and sorting is off.
CREATE OR REPLACE FUNCTION @schema@.drop_purged_subjects()
RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET jit = off
SET enable_sort = off
AS $$
BEGIN
  DELETE FROM @schema@.delivery_subjects WHERE ctid = ANY (ARRAY (
    SELECT s.ctid FROM @schema@.delivery_subjects s WHERE s.event_id = NEW.id ORDER BY s.delivery_id));
  RETURN NULL;
END $$;
