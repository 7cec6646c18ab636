-- The streaks of pending deliveries, for roles that may read deliveries.
CREATE OR REPLACE FUNCTION @schema@.failure_streaks(of_channel text, most integer)
RETURNS SETOF @schema@.delivery_streaks
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 10
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
BEGIN
  IF NOT has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'SELECT') THEN RETURN; END IF;
  RETURN QUERY SELECT s.* FROM @schema@.delivery_streaks s WHERE s.channel = of_channel AND (SELECT d.status FROM @schema@.deliveries d WHERE d.id = s.delivery_id) = 'pending' LIMIT most;
END $$;
