-- The purges that apply to the incoming deliveries of a channel, from a time on.
CREATE OR REPLACE FUNCTION @schema@.noted_purges(of_channel text, since timestamptz)
RETURNS TABLE (recipient jsonb, purged_at timestamptz)
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
BEGIN
  IF NOT has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'DELETE') THEN
    RAISE EXCEPTION 'permission denied for table deliveries' USING ERRCODE = 'insufficient_privilege';
  END IF;
  RETURN QUERY SELECT m.recipient, m.purged_at FROM @schema@.delivery_purges m WHERE m.channel = of_channel AND m.purged_at >= since;
END $$;
