-- The ordinal of a new incoming delivery.
--
-- Logical replication does not copy sequences, so ordinals follow the clock, in microseconds.
CREATE OR REPLACE FUNCTION @schema@.next_incoming_ordinal()
RETURNS bigint
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
  counted bigint;
  clock bigint := extract(epoch FROM clock_timestamp()) * 1000000;
BEGIN
  -- The trigger fan_out runs at the commit, when the transaction may have switched to a role without rights.
  IF pg_trigger_depth() = 0 AND NOT (has_any_column_privilege(@schema@.caller(), '@schema@.events', 'INSERT')
       OR has_any_column_privilege(@schema@.caller(), '@schema@.deliveries', 'INSERT')) THEN RETURN clock; END IF;
  counted := nextval('@schema@.incoming_order');
  -- If the clock was set back, the sequence keeps counting.
  RETURN CASE WHEN counted >= clock THEN counted ELSE setval('@schema@.incoming_order', clock) END;
END $$;
