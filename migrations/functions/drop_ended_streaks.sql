-- For clean-up: deletes the streaks of deliveries that have succeeded, or were cancelled or deleted.
CREATE OR REPLACE FUNCTION @schema@.drop_ended_streaks(most integer)
RETURNS integer
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE dropped integer;
BEGIN
  IF NOT has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'DELETE') THEN RETURN 0; END IF;
  DELETE FROM @schema@.delivery_streaks WHERE delivery_id = ANY (ARRAY (
    SELECT s.delivery_id FROM @schema@.delivery_streaks s WHERE ((SELECT d.status FROM @schema@.deliveries d WHERE d.id = s.delivery_id) IN ('pending', 'failed')) IS NOT TRUE
     LIMIT most FOR UPDATE SKIP LOCKED));
  GET DIAGNOSTICS dropped = ROW_COUNT;
  RETURN dropped;
END $$;
