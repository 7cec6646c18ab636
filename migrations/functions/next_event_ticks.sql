-- For each event type that has schedules, the ms until the first is due. Null without any schedule.
--
-- Every poll calls it, so it reads one index entry for each type.
CREATE OR REPLACE FUNCTION @schema@.next_event_ticks()
RETURNS jsonb
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
  first record;
  last_type text COLLATE "C" := '';
  ticks jsonb;
BEGIN
  LOOP
    SELECT s.type, s.due_at INTO first FROM @schema@.event_schedules s WHERE s.type > last_type ORDER BY s.type, s.due_at LIMIT 1;
    IF NOT FOUND THEN RETURN ticks; END IF;
    last_type := first.type;
    ticks := coalesce(ticks, '{}') || jsonb_build_object(first.type, ceil(1000 * extract(epoch FROM first.due_at - clock_timestamp())));
  END LOOP;
END $$;
