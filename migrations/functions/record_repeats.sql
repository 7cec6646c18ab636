-- Stores repeats, and returns true. are_listed: their events already list them as deliveries, which it corrects.
CREATE OR REPLACE FUNCTION @schema@.record_repeats(repeats json, are_listed boolean)
RETURNS boolean
LANGUAGE plpgsql STRICT SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE listed record;
BEGIN
  IF NOT has_column_privilege(@schema@.caller(), '@schema@.deliveries', 'dedupe_key', 'INSERT') THEN
    RAISE insufficient_privilege USING MESSAGE = 'Only a role that may record dedupe keys can record a repeat.';
  END IF;
  WITH given AS (
    SELECT n.*, n.channel IN ('handlers', 'email.handlers') AS is_handler
      FROM json_to_recordset(repeats) AS n (id uuid, event_id uuid, channel text, destination text, recipient text, first_delivery_id uuid)
  ), stored AS (
    INSERT INTO @schema@.delivery_repeats (event_id, id, channel, handler, first_delivery_id, recipient)
    SELECT event_id, id, channel, CASE WHEN is_handler THEN split_part(destination, ' ', 1) END, first_delivery_id, @schema@.hashed_recipient(recipient::jsonb)
      FROM given
  )
  -- A removal tells replays that the handler hasn't missed the event. Its trigger deletes the names of a listed delivery.
  INSERT INTO @schema@.delivery_removals (event_id, removed_at, delivery_ids, handlers)
  SELECT event_id, clock_timestamp(), ARRAY[id], CASE WHEN is_handler THEN ARRAY[destination] END FROM given WHERE is_handler OR are_listed;
  -- Reading the events without need would make SERIALIZABLE transactions conflict.
  IF NOT are_listed THEN RETURN true; END IF;
  FOR listed IN
    SELECT n.event_id, array_agg(n.id) AS ids FROM json_to_recordset(repeats) AS n (id uuid, event_id uuid)
     WHERE (SELECT d.id FROM @schema@.deliveries d WHERE d.id = n.id) IS NULL GROUP BY n.event_id ORDER BY n.event_id
  LOOP
    UPDATE @schema@.events e SET delivery_ids = ARRAY (
      SELECT own.id FROM unnest(e.delivery_ids) WITH ORDINALITY AS own (id, place) WHERE own.id NOT IN (SELECT unnest(listed.ids)) ORDER BY own.place)
     WHERE e.id = listed.event_id;
  END LOOP;
  RETURN true;
END $$;
