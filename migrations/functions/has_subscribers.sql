-- Whether the trigger fan_out has to run for an event.
CREATE OR REPLACE FUNCTION @schema@.has_subscribers(event_type text)
RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
AS $$
BEGIN
  PERFORM FROM @schema@.delivery_handlers h WHERE h.type = event_type AND (h.subscribed OR h.may_have_backlog);
  IF NOT FOUND THEN RETURN false; END IF;
  -- Overrides an earlier SET CONSTRAINTS ALL IMMEDIATE.
  SET CONSTRAINTS @schema@.fan_out DEFERRED;
  SET LOCAL deliveries.fans_out = 'on';
  RETURN true;
END $$;
