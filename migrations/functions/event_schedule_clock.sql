-- The current time for a schedule, in ms since 1970. It differs from the database's only under the testing kit.
CREATE OR REPLACE FUNCTION @schema@.event_schedule_clock(of_type text, of_key text)
RETURNS bigint
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
  RETURN floor(1000 * extract(epoch FROM clock_timestamp() + coalesce(
    (SELECT s.clock_ahead FROM @schema@.event_schedules s WHERE s.type = of_type AND s.key = of_key), '0')));
END $$;
