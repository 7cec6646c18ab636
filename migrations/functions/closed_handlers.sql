-- The handlers that must not start without a claim. An empty name stands for all.
--
-- A pause holds the advisory lock until it commits. The last condition recognises a copy of the database, and a test
-- compares it with that of the claims.
CREATE OR REPLACE FUNCTION @schema@.closed_handlers(event_type text)
RETURNS text[]
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET jit = off
SET plan_cache_mode = force_generic_plan
AS $$
BEGIN
  -- The lock is released in the same expression, so a pause never waits for the caller's transaction.
  IF NOT (pg_try_advisory_lock_shared(1684827251, '@schema@.delivery_pauses'::regclass::oid::integer)
          AND pg_advisory_unlock_shared(1684827251, '@schema@.delivery_pauses'::regclass::oid::integer)) THEN RETURN ARRAY['']; END IF;
  RETURN ARRAY (
    SELECT p.lane FROM @schema@.delivery_pauses p WHERE p.channel IN ('handlers', '*') AND (p.until IS NULL OR p.until > statement_timestamp())
    UNION ALL
    SELECT h.lane FROM @schema@.delivery_lanes h WHERE h.channel = 'handlers' AND h.held_until > statement_timestamp()
    UNION ALL
    SELECT '' FROM @schema@.delivery_handlers h WHERE h.type = event_type AND (h.subscribed OR h.may_have_backlog)
    UNION ALL
    SELECT '' WHERE (NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '@schema@.database_identity'::regclass AND x.indisprimary) OR EXISTS (
         SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid WHERE r.srrelid = '@schema@.deliveries'::regclass AND s.subenabled)
       OR EXISTS (SELECT FROM @schema@.database_identity i WHERE i.only_row AND ((i.table_oid <> i.tableoid
         OR i.database_oid <> (SELECT oid FROM pg_database WHERE datname = current_database())) OR (i.written_by::xid = i.xmin) IS NOT TRUE))));
END $$;
