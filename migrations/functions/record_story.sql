-- Stores names, and the cause of those events that exist. Returns answer, and does nothing if it is null.
--
-- The answer is that of the function that wrote the events, so that one statement calls both.
CREATE OR REPLACE FUNCTION @schema@.record_story(
  answer text, names text, event_ids text, cause_event text, cause_delivery text
)
RETURNS text
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET plan_cache_mode = force_generic_plan
AS $$
BEGIN
  IF answer IS NULL THEN RETURN NULL; END IF;
  IF NOT (has_any_column_privilege(@schema@.caller(), '@schema@.events', 'INSERT')
       OR has_any_column_privilege(@schema@.caller(), '@schema@.deliveries', 'INSERT')) THEN
    RAISE insufficient_privilege USING MESSAGE = 'Only a role that may record events can call this function.';
  END IF;
  IF names IS NOT NULL THEN
    INSERT INTO @schema@.delivery_subjects
    SELECT * FROM json_to_recordset(names::json) AS n (event_id uuid, delivery_id uuid, kind text, name text);
  END IF;
  IF cause_event IS NOT NULL THEN
    INSERT INTO @schema@.delivery_causes
    SELECT e.id, cause_event::uuid, cause_delivery::uuid FROM @schema@.events e WHERE e.id = ANY (event_ids::uuid[]);
  END IF;
  RETURN answer;
END $$;
