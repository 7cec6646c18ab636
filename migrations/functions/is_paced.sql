-- Whether an endpoint has a learned rate or uses up its own, or the emails of a channel have just waited for a rate
-- limit.
--
-- It runs as its owner, because a role that doesn't send webhooks may have no rights on webhook_paces.
--
-- An endpoint uses up its own rate if its first free permit is at most three intervals old. At a high rate that permit
-- must lie ahead, because workers that can't keep up also take permits every few milliseconds.
CREATE OR REPLACE FUNCTION @schema@.is_paced(of_channel text, of_lane text)
RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
DECLARE
  pace record;
BEGIN
  IF of_channel <> 'webhooks' THEN
    RETURN EXISTS (SELECT FROM @schema@.webhook_paces p WHERE p.id = 'paced ' || of_channel AND p.next_at > now() - interval '30 s');
  END IF;
  SELECT p.next_at, p.learned INTO pace FROM @schema@.webhook_paces p WHERE p.id = of_lane;
  IF NOT FOUND OR of_lane !~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' THEN
    RETURN false;
  END IF;
  RETURN (to_timestamp((pace.learned->>'resumesAt')::float8 / 1000) > now() - interval '1 minute') IS TRUE
      OR EXISTS (SELECT FROM @schema@.webhook_endpoints e
                  WHERE e.id = of_lane::uuid AND date_part('epoch', now() - pace.next_at) < 3 / e.per_second - 0.02);
END $$;
