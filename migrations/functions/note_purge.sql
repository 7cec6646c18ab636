-- Makes a purge apply to incoming deliveries, also those of later replays, and holds back their preparation until the
-- commit. Returns true.
CREATE OR REPLACE FUNCTION @schema@.note_purge(of_channel text, person jsonb)
RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE handler text;
BEGIN
  IF NOT has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'DELETE') THEN
    RAISE EXCEPTION 'permission denied for table deliveries' USING ERRCODE = 'insufficient_privilege';
  END IF;
  FOR handler IN SELECT DISTINCT h.name FROM @schema@.delivery_handlers h WHERE h.channel = of_channel LOOP
    PERFORM pg_advisory_xact_lock_shared('@schema@.delivery_handlers'::regclass::integer, hashtext(of_channel || ' ' || handler));
    -- Above READ COMMITTED, this fails if deliveries were prepared since the snapshot, because the purge could not see them.
    PERFORM FROM @schema@.deliveries d
      WHERE d.channel = of_channel || '.incoming' AND d.ordering_key = handler AND d.status = 'pending' ORDER BY d.ordinal LIMIT 1 FOR SHARE;
  END LOOP;
  INSERT INTO @schema@.delivery_purges (channel, recipient, purged_at) VALUES (of_channel, @schema@.hashed_recipient(person), clock_timestamp());
  RETURN true;
END $$;
