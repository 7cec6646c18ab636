-- Notes deleted deliveries in delivery_removals, for clean-up and for replays.
--
-- It is a trigger, because operators also delete deliveries by hand.
CREATE OR REPLACE FUNCTION @schema@.note_removals()
RETURNS trigger
LANGUAGE plpgsql
AS $$
BEGIN
  INSERT INTO @schema@.delivery_removals (event_id, removed_at, delivery_ids, handlers)
  SELECT event_id, clock_timestamp(), array_agg(id), array_agg(destination) FILTER (
           WHERE channel IN ('handlers', 'email.handlers')
              OR channel IN ('handlers.incoming', 'email.handlers.incoming') AND last_error IS DISTINCT FROM 'unsubscribed')
    FROM removed GROUP BY event_id;
  RETURN NULL;
END $$;
