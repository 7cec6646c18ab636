-- Refuses an event with an invalid value, and stores in empty_payload what an empty payload stands for.
--
-- The recorder passes null for an event without a payload. This trigger sets empty_payload, so roles need no right on
-- that column.
CREATE OR REPLACE FUNCTION @schema@.refuse_event()
RETURNS trigger
LANGUAGE plpgsql
AS $$
DECLARE size integer;
BEGIN
  IF NOT (length(NEW.type) <= 200 AND length(NEW.actor) <= 200) THEN RAISE EXCEPTION '%', 'type or actor is too long' USING ERRCODE = 'check_violation'; END IF;
  IF NOT (NEW.occurred_at >= timestamptz '1970-01-01 00:00+00' AND NEW.occurred_at < timestamptz '10000-01-01 00:00+00') THEN
    RAISE EXCEPTION '%', 'a time is infinite, before 1970 or after the year 9999' USING ERRCODE = 'check_violation';
  END IF;
  size := octet_length(NEW.payload::text);
  IF size BETWEEN 3 AND 400 THEN RETURN NEW; END IF;
  IF NEW.payload IS NULL THEN
    NEW.payload := '{}';
    NEW.empty_payload := 'null';
  -- An event from before this transaction is being restored.
  ELSIF NEW.payload = '{}' AND NEW.occurred_at >= now() THEN
    NEW.empty_payload := '{}';
  ELSIF NOT (size <= 512 * 1024 AND NOT jsonb_path_exists(NEW.payload, '$.**{201}')) THEN
    RAISE EXCEPTION '%', 'payload is too large or nested too deeply' USING ERRCODE = 'check_violation';
  END IF;
  RETURN NEW;
END $$;
