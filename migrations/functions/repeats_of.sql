-- The repeats of an event, for roles that may read deliveries. The channel and the first delivery are null if they are
-- unknown.
CREATE OR REPLACE FUNCTION @schema@.repeats_of(event uuid)
RETURNS TABLE (id uuid, channel text, handler text, first_delivery_id uuid)
LANGUAGE plpgsql STABLE STRICT SECURITY DEFINER ROWS 1
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
  IF NOT has_any_column_privilege(@schema@.caller(), '@schema@.deliveries', 'SELECT') THEN RETURN; END IF;
  RETURN QUERY SELECT r.id, r.channel, r.handler, r.first_delivery_id FROM @schema@.delivery_repeats r WHERE r.event_id = event;
  -- Processes of 1.7.0 store only the removal of a delivery that the event doesn't list. A purge leaves the same.
  RETURN QUERY
  SELECT m.delivery_ids[1], NULL::text, split_part(m.handlers[1], ' ', 1), NULL::uuid FROM @schema@.delivery_removals m
   WHERE m.event_id = event AND cardinality(m.delivery_ids) = 1 AND m.handlers IS NOT NULL
     AND (SELECT e.delivery_ids && m.delivery_ids FROM @schema@.events e WHERE e.id = event) IS FALSE
     AND (SELECT r.id FROM @schema@.delivery_repeats r WHERE r.event_id = event AND r.id = m.delivery_ids[1]) IS NULL;
END $$;
