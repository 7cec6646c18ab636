-- Returns how many seats are free after this one, or -1 if none was free. ended: holders whose outcomes may not be
-- stored yet.
--
-- Only taking a seat writes, so no count can drift after a crash. A cancel removes the token of a holder, but keeps its
-- lease. A holder with an expired lease stays listed until its delivery is claimed again, because a process that was
-- blocked can still renew it.
CREATE OR REPLACE FUNCTION @schema@.take_seat(of_handler text, most integer, delivery uuid, token uuid, ended jsonb)
RETURNS integer
LANGUAGE plpgsql STRICT SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE listed jsonb; kept jsonb; taken integer;
BEGIN
  IF NOT has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'UPDATE') THEN
    RAISE insufficient_privilege USING MESSAGE = 'Only a role that may send deliveries can take a seat.';
  END IF;
  LOOP
    SELECT s.holders INTO listed FROM @schema@.delivery_seats s WHERE s.handler = of_handler FOR UPDATE;
    EXIT WHEN FOUND;
    INSERT INTO @schema@.delivery_seats (handler) VALUES (of_handler) ON CONFLICT DO NOTHING;
  END LOOP;
  -- A second statement, so that its snapshot has the claim of the previous holder of the lock.
  SELECT coalesce(jsonb_object_agg(o.key, o.value), '{}'), count(*) FILTER (WHERE o.lasts) INTO kept, taken
    FROM (
    SELECT h.key, h.value, d.lease_expires_at > clock_timestamp() AS lasts FROM jsonb_each_text(listed) h CROSS JOIN LATERAL (
      SELECT d.claim_token, d.lease_expires_at FROM @schema@.deliveries d WHERE d.id = h.key::uuid LIMIT 1) d
     WHERE coalesce(d.claim_token = h.value::uuid, d.lease_expires_at > clock_timestamp())) o
   WHERE o.key <> delivery::text AND ended ->> o.key IS DISTINCT FROM o.value;
  IF taken < most THEN kept := kept || jsonb_build_object(delivery, token); END IF;
  IF kept <> listed THEN UPDATE @schema@.delivery_seats s SET holders = kept WHERE s.handler = of_handler; END IF;
  RETURN greatest(most - taken - 1, -1);
END $$;
