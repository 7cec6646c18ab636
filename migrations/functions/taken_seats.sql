-- How many attempts of a handler hold a seat now.
CREATE OR REPLACE FUNCTION @schema@.taken_seats(of_handler text)
RETURNS integer
LANGUAGE plpgsql STABLE STRICT SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
BEGIN
  RETURN (SELECT count(*) FROM @schema@.delivery_seats s, LATERAL (
    SELECT h.key, h.value, d.lease_expires_at > clock_timestamp() AS lasts FROM jsonb_each_text(s.holders) h CROSS JOIN LATERAL (
      SELECT d.claim_token, d.lease_expires_at FROM @schema@.deliveries d WHERE d.id = h.key::uuid LIMIT 1) d
     WHERE coalesce(d.claim_token = h.value::uuid, d.lease_expires_at > clock_timestamp())) o
           WHERE s.handler = of_handler AND o.lasts);
END $$;
