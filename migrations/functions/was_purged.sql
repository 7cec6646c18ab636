-- Whether a purge of a channel has matched this recipient at or after a time.
--
-- A recipient that contains a purge has the value with whose hash key_purge has begun its id. So one range of ids for
-- each value of the recipient finds all candidates.
CREATE OR REPLACE FUNCTION @schema@.was_purged(of_channel text, person jsonb, since timestamptz)
RETURNS boolean
LANGUAGE plpgsql STRICT SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
SET enable_sort = off
AS $$
DECLARE hashed jsonb;
BEGIN
  IF NOT has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'DELETE') THEN
    RAISE EXCEPTION 'permission denied for table deliveries' USING ERRCODE = 'insufficient_privilege';
  END IF;
  PERFORM FROM @schema@.delivery_purges m WHERE m.purged_at >= since ORDER BY m.purged_at LIMIT 1;
  IF NOT FOUND THEN RETURN false; END IF;
  hashed := @schema@.hashed_recipient(person);
  -- OFFSET keeps the planner from using the index of times.
  RETURN EXISTS (
    SELECT FROM (SELECT left(encode(sha256(convert_to(leaf::text, 'UTF8')), 'hex'), 16) AS prefix
     FROM jsonb_path_query(hashed, 'strict $.** ? (@.type() == "string")') leaf UNION ALL SELECT repeat('0', 16)) k
     CROSS JOIN LATERAL (SELECT m.* FROM @schema@.delivery_purges m WHERE m.id BETWEEN (k.prefix || repeat('0', 16))::uuid AND (k.prefix || repeat('f', 16))::uuid OFFSET 0) p
     WHERE p.channel = of_channel AND p.purged_at >= since AND hashed @> p.recipient);
END $$;
