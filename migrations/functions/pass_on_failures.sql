-- Moves the streak of a replaced delivery to the newer one, and adds its failed attempts.
--
-- A streak counts only while its delivery is unfinished, so a success writes nothing.
CREATE OR REPLACE FUNCTION @schema@.pass_on_failures()
RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
BEGIN
  IF NEW.number = 1 AND NOT EXISTS (SELECT FROM @schema@.delivery_streaks s WHERE s.delivery_id = NEW.delivery_id) THEN RETURN NULL; END IF;
  WITH inherited AS (
    DELETE FROM @schema@.delivery_streaks s WHERE s.delivery_id = NEW.delivery_id RETURNING s.*
  ), failure AS (
    SELECT 0 AS number, channel, since, failures, has_given_up, error, place FROM inherited
     UNION ALL
    SELECT a.number, d.channel, d.waiting_since, 1, a.outcome = 'failed', a.error, a.place
      FROM @schema@.deliveries d JOIN @schema@.delivery_attempts a ON a.delivery_id = d.id
     WHERE d.id = NEW.delivery_id AND a.outcome IN ('retried', 'failed', 'crashed') AND a.error <> 'shutdown'
  )
  INSERT INTO @schema@.delivery_streaks (delivery_id, channel, since, failures, has_given_up, error, place)
  SELECT right(NEW.error, 36)::uuid, channel, min(since) OVER (), sum(failures) OVER (), bool_or(has_given_up) OVER (), error, place
    FROM failure WHERE NEW.error ~ ':[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' ORDER BY number DESC LIMIT 1
  ON CONFLICT DO NOTHING;
  RETURN NULL;
END $$;
