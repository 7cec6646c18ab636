-- Deletes the names, causes and repeats of deleted events.
--
-- If the statistics call a table empty, the planner finds a walk through its second index as cheap as a look-up in the
-- primary key. So each statement asks for the order of the primary key, and sorting is off.
CREATE OR REPLACE FUNCTION @schema@.drop_stories()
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
    SELECT s.ctid FROM @schema@.delivery_subjects s WHERE s.event_id = ANY (ARRAY (SELECT id FROM removed)) ORDER BY s.event_id));
  DELETE FROM @schema@.delivery_causes WHERE ctid = ANY (ARRAY (
    SELECT c.ctid FROM @schema@.delivery_causes c WHERE c.event_id = ANY (ARRAY (SELECT id FROM removed)) ORDER BY c.event_id));
  DELETE FROM @schema@.delivery_repeats WHERE ctid = ANY (ARRAY (
    SELECT r.ctid FROM @schema@.delivery_repeats r WHERE r.event_id = ANY (ARRAY (SELECT id FROM removed)) ORDER BY r.event_id));
  RETURN NULL;
END $$;
