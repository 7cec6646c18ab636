-- Like record_story, for one name without a cause.
CREATE OR REPLACE FUNCTION @schema@.record_subject(answer text, event_id text, delivery_id text, kind text, name text)
RETURNS text
LANGUAGE plpgsql STRICT SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
  IF NOT (has_any_column_privilege(@schema@.caller(), '@schema@.events', 'INSERT')
       OR has_any_column_privilege(@schema@.caller(), '@schema@.deliveries', 'INSERT')) THEN
    RAISE insufficient_privilege USING MESSAGE = 'Only a role that may record events can call this function.';
  END IF;
  INSERT INTO @schema@.delivery_subjects VALUES (event_id::uuid, delivery_id::uuid, kind, name);
  RETURN answer;
END $$;
