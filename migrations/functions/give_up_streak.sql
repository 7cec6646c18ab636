-- Marks that a delivery's streak of failures has been given up, and returns false if it already was, or has none.
--
-- A streak that began after `failed_at` doesn't count, because that failure belongs to an earlier one.
CREATE OR REPLACE FUNCTION @schema@.give_up_streak(of_delivery uuid, failed_at timestamptz)
RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
  IF NOT has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'UPDATE') THEN RETURN false; END IF;
  UPDATE @schema@.delivery_streaks s SET has_given_up = true
   WHERE s.delivery_id = of_delivery AND s.since <= failed_at AND NOT s.has_given_up;
  RETURN FOUND;
END $$;
