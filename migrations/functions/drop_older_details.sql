-- Keeps messages and stacks only for the last three attempts of a delivery.
--
-- It runs as its owner, because workers have no right to update attempts.
CREATE OR REPLACE FUNCTION @schema@.drop_older_details()
RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
AS $$
BEGIN
  UPDATE @schema@.delivery_attempts a SET details = NULL
   WHERE a.delivery_id = NEW.delivery_id AND a.number <= NEW.number - 3 AND a.details IS NOT NULL;
  RETURN NULL;
END $$;
