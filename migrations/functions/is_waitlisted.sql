-- Whether a delivery has its due time from the waitlist of its tenant.
CREATE OR REPLACE FUNCTION @schema@.is_waitlisted(delivery uuid, ordering_key text, due timestamptz)
RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
BEGIN
  RETURN EXISTS (
    SELECT FROM @schema@.delivery_waitlists w
     WHERE w.id IN (delivery, left(encode(sha256(convert_to(ordering_key, 'UTF8')), 'hex'), 32)::uuid)
       AND w.delivery_id = delivery AND w.due_at = due);
END $$;
