-- The event types with a schedule that is due or failing, as a JSON list. It counts up to 1,000 failing ones of a type.
CREATE OR REPLACE FUNCTION @schema@.event_schedule_troubles()
RETURNS json
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
BEGIN
  RETURN (
    SELECT coalesce(json_agg(json_build_object(
             'event', t.key, 'overdueMs', greatest(0, -t.value::float8), 'failing', f.count,
             'failingMs', 1000 * extract(epoch FROM now() - f.since), 'error', f.error)), '[]')
      FROM jsonb_each_text(@schema@.next_event_ticks()) t
     CROSS JOIN LATERAL (
       SELECT count(*), min(failing_since) AS since, (array_agg(error ORDER BY failing_since))[1] AS error
         FROM (SELECT s.failing_since, s.error FROM @schema@.event_schedules s
                WHERE s.type = t.key AND s.failing_since IS NOT NULL ORDER BY s.failing_since LIMIT 1000) failing) f
     WHERE t.value::float8 < 0 OR f.count > 0);
END $$;
