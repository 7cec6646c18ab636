-- Stores which application has recorded some event types. Returns answer, and does nothing if it is null.
--
-- The answer is that of the function that wrote the events, so that one statement calls both. It runs in the
-- application's transaction, so it reads no table and inserts a row that can't conflict with another.
CREATE OR REPLACE FUNCTION @schema@.note_recording(answer text, note text)
RETURNS text
LANGUAGE plpgsql STRICT SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
  IF NOT has_any_column_privilege(@schema@.caller(), '@schema@.events', 'INSERT') THEN
    RAISE insufficient_privilege USING MESSAGE = 'Only a role that may record events can call this function.';
  END IF;
  INSERT INTO @schema@.delivery_recordings (application, is_production, types, began_at, ended_at)
  SELECT left(n.application, 200), n."isProduction", n.types, statement_timestamp(), clock_timestamp()
    FROM json_to_record(note::json) AS n (application text, "isProduction" boolean, types text[]);
  RETURN answer;
END $$;
