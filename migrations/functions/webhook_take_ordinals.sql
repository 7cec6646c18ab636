-- At the commit, numbers the deliveries that webhook_order_at_commit has listed.
--
-- Its first call locks all keys of the transaction, in sorted order, and numbers all of its deliveries. The locks end
-- after the transaction has become visible, so the ordinals of a key rise in commit order. Keys share 64 locks, which
-- is the default of max_locks_per_transaction.
--
-- Ordinals start at the clock, in microseconds, because a snapshot of REPEATABLE READ may lack the last delivery. They
-- never start below one that is visible, because the clock may have been set back.
CREATE OR REPLACE FUNCTION @schema@.webhook_take_ordinals()
RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_mergejoin = off
SET plan_cache_mode = force_generic_plan
SET jit = off
SET enable_hashjoin = off
AS $$
DECLARE
  ids uuid[];
  now_us bigint;
BEGIN
  IF NOT EXISTS (SELECT FROM @schema@.webhook_unnumbered u WHERE u.xid = NEW.xid AND u.id = NEW.id) THEN RETURN NULL; END IF;
  WITH taken AS (DELETE FROM @schema@.webhook_unnumbered u WHERE u.xid = NEW.xid RETURNING u.id, u.deliveries)
  SELECT array_agg(d.id ORDER BY taken.id, d.nth) INTO ids FROM taken, unnest(taken.deliveries) WITH ORDINALITY AS d (id, nth);

  PERFORM pg_advisory_xact_lock(TG_RELID::integer, sorted.lock)
     FROM (SELECT DISTINCT hashtext(d.ordering_key) & 63 AS lock
             FROM @schema@.deliveries d WHERE d.id = ANY (ids) AND d.ordinal = 0 ORDER BY 1) sorted;

  now_us := extract(epoch FROM clock_timestamp()) * 1000000;
  WITH fresh AS MATERIALIZED (
    SELECT d.ordering_key, array_agg(d.id ORDER BY given.nth) AS ids
      FROM unnest(ids) WITH ORDINALITY AS given (id, nth) JOIN @schema@.deliveries d ON d.id = ANY (ARRAY[given.id])
     WHERE d.ordinal = 0
     GROUP BY d.ordering_key
  ), begun AS MATERIALIZED (
    SELECT fresh.ids, greatest(now_us, (
             SELECT d.ordinal FROM @schema@.deliveries d
              WHERE d.channel = 'webhooks' AND d.ordering_key = fresh.ordering_key AND (d.status IN ('pending', 'failed') OR d.blocks_key)
              ORDER BY d.ordinal DESC LIMIT 1)) AS last
      FROM fresh
  ), numbered AS MATERIALIZED (
    SELECT n.id, begun.last + n.nth AS ordinal FROM begun, unnest(begun.ids) WITH ORDINALITY AS n (id, nth)
  )
  UPDATE @schema@.deliveries d SET ordinal = numbered.ordinal, ages_from_turn = true FROM numbered WHERE d.id = ANY (ARRAY[numbered.id]);
  RETURN NULL;
END $$;
