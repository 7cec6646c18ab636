-- Deletes the repeats whose recipient contains person, and returns their events.
CREATE OR REPLACE FUNCTION @schema@.purge_repeats(of_channel text, person jsonb)
RETURNS SETOF uuid
LANGUAGE plpgsql STRICT SECURITY DEFINER ROWS 1
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE hashed CONSTANT jsonb := @schema@.hashed_recipient(person);
BEGIN
  IF NOT has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'DELETE') THEN
    RAISE EXCEPTION 'permission denied for table deliveries' USING ERRCODE = 'insufficient_privilege';
  END IF;
  RETURN QUERY SELECT r.event_id FROM @schema@.delivery_repeats r WHERE r.channel = of_channel AND r.recipient @> hashed;
  IF NOT FOUND THEN RETURN; END IF;
  -- A locked row is being deleted by clean-up or by another purge, and waiting for it could deadlock.
  DELETE FROM @schema@.delivery_repeats WHERE ctid = ANY (ARRAY (
    SELECT r.ctid FROM @schema@.delivery_repeats r WHERE r.channel = of_channel AND r.recipient @> hashed FOR UPDATE SKIP LOCKED));
END $$;
