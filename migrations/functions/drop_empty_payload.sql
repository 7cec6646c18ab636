-- Makes a purged event recognizable even if it had no payload.
CREATE OR REPLACE FUNCTION @schema@.drop_empty_payload()
RETURNS trigger
LANGUAGE plpgsql
AS $$
BEGIN
  NEW.empty_payload := NULL;
  RETURN NEW;
END $$;
