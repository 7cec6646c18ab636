-- Deletes a name with its last delivery. The subject of an event stays while it leads to a repeat or to what its
-- handlers have recorded, and that of a queued email as long as its event.
--
-- The subjects of an event have the first five UUIDs as their delivery_id.
--
-- If the statistics call a table empty, the planner finds a walk through its second index as cheap as a look-up in the
-- primary key. So each statement asks for the order of the primary key, and sorting is off.
CREATE OR REPLACE FUNCTION @schema@.drop_unused_subjects()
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
    SELECT s.ctid FROM @schema@.delivery_subjects s
     WHERE s.event_id = ANY (ARRAY (SELECT event_id FROM noted)) AND s.name || '' !~ '^email-to:[0-9a-f]{24}$'
       AND CASE WHEN s.delivery_id > '00000000-0000-0000-0000-000000000004' THEN coalesce(
                  (SELECT d.id FROM @schema@.deliveries d WHERE d.id = s.delivery_id),
                  -- The package's own events are erased by such a name, so it stays as long as its event.
                  CASE WHEN s.delivery_id = s.event_id THEN (SELECT e.id FROM @schema@.events e WHERE e.id = s.event_id) END)
                ELSE coalesce((SELECT c.event_id FROM @schema@.delivery_causes c WHERE c.cause_event_id = s.event_id LIMIT 1),
                              (SELECT (SELECT d.id FROM @schema@.deliveries d WHERE d.id = ANY (e.delivery_ids) LIMIT 1)
                                 FROM @schema@.events e WHERE e.id = s.event_id),
                              (SELECT r.id FROM @schema@.delivery_repeats r WHERE r.event_id = s.event_id LIMIT 1)) END IS NULL
     ORDER BY s.event_id FOR UPDATE OF s SKIP LOCKED));
  RETURN NULL;
END $$;
