-- Delays a pause of handlers until no process relies on an earlier result of closed_handlers.
--
-- It takes the advisory lock that closed_handlers tries.
CREATE OR REPLACE FUNCTION @schema@.announce_pause()
RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
  IF current_setting('deliveries.pausing', true) IS DISTINCT FROM TG_RELID::text THEN
    PERFORM pg_advisory_xact_lock(1684827251, '@schema@.delivery_pauses'::regclass::oid::integer);
    PERFORM pg_sleep(0.1), set_config('deliveries.pausing', TG_RELID::text, true);
  END IF;
  RETURN NEW;
END $$;
