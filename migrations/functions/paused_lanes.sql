-- The lanes of a channel that are paused, or about to be. An empty name stands for all.
--
-- A pause holds the advisory lock from 100 ms before its commit; see announce_pause. The function is volatile, so it
-- reads the pauses after it has tried the lock. The caller's older snapshot could miss one that has just committed.
CREATE OR REPLACE FUNCTION @schema@.paused_lanes(channel_name text)
RETURNS text[]
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
  IF NOT (pg_try_advisory_lock_shared(1684827251, '@schema@.delivery_pauses'::regclass::oid::integer)
          AND pg_advisory_unlock_shared(1684827251, '@schema@.delivery_pauses'::regclass::oid::integer)) THEN RETURN ARRAY['']; END IF;
  RETURN ARRAY (
    SELECT p.lane FROM @schema@.delivery_pauses p
     WHERE p.channel IN (channel_name, '*') AND (p.until IS NULL OR p.until > statement_timestamp()));
END $$;
