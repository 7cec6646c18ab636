-- Sums up the first 100,000 entries in the waitlists of a handler. Null if it has none.
CREATE OR REPLACE FUNCTION @schema@.waitlists_of(of_handler text)
RETURNS jsonb
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
BEGIN
  RETURN (
    SELECT jsonb_build_object('tenants', count(*), 'waiting', sum(waiting), 'longest', max(waiting),
                              'overdueMs', greatest(0, date_part('epoch', now() - min(first_due)) * 1000))
      FROM (SELECT count(*) AS waiting, min(e.due_at) AS first_due
              FROM (SELECT w.rate_key, w.due_at FROM @schema@.delivery_waitlists w
                     WHERE w.rate_key > 'tenant ' || of_handler || ' ' AND w.rate_key < 'tenant ' || of_handler || '!'
                     ORDER BY w.rate_key, w.due_at LIMIT 100000) e
             GROUP BY e.rate_key) l
    HAVING count(*) > 0);
END $$;
