-- Numbers these new deliveries, whose ordinal is 0, when the transaction commits.
--
-- It runs as its owner, because a role that only publishes can't read or change deliveries.
CREATE OR REPLACE FUNCTION @schema@.webhook_order_at_commit(ids uuid[])
RETURNS void
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
  IF NOT (has_any_column_privilege(@schema@.caller(), '@schema@.events', 'INSERT')
       OR has_any_column_privilege(@schema@.caller(), '@schema@.deliveries', 'INSERT')) THEN
    RAISE insufficient_privilege USING MESSAGE = 'Only a role that may record events can call this function.';
  END IF;
  -- Overrides an earlier SET CONSTRAINTS ALL IMMEDIATE.
  SET CONSTRAINTS @schema@.webhook_take_ordinals DEFERRED;
  INSERT INTO @schema@.webhook_unnumbered (xid, deliveries) VALUES (pg_current_xact_id(), ids);
END $$;
