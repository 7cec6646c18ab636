-- Stores the progress of giving a handler the events that it has missed. Null ends that.
CREATE OR REPLACE FUNCTION @schema@.save_backfill(of_channel text, destinations text[], progress jsonb)
RETURNS void
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
  IF NOT has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'UPDATE') THEN
    RAISE EXCEPTION 'permission denied for table deliveries' USING ERRCODE = 'insufficient_privilege';
  END IF;
  UPDATE @schema@.delivery_handlers h SET backfill = progress
   WHERE h.channel = of_channel AND h.destination = ANY (destinations) AND h.backfill IS NOT NULL;
END $$;
