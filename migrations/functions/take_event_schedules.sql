-- Locks due schedules of an event type until the end of the transaction, and returns them as a JSON list. Times are in
-- ms since 1970, by each schedule's clock.
--
-- The transaction goes on to lock ordering keys. It gives up before deadlock_timeout, because the application may hold
-- such a key while it waits for one of these schedules. PostgreSQL also ends it if its process freezes.
CREATE OR REPLACE FUNCTION @schema@.take_event_schedules(of_type text, most integer, most_bytes integer)
RETURNS json
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE taken_at CONSTANT timestamptz := clock_timestamp();
BEGIN
  IF NOT has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'UPDATE') THEN
    RAISE insufficient_privilege USING MESSAGE = 'permission denied for table deliveries';
  END IF;
  SET LOCAL lock_timeout = '250ms';
  SET LOCAL idle_in_transaction_session_timeout = '30s';
  RETURN (
    SELECT coalesce(json_agg(json_build_object(
             'key', key, 'expression', expression, 'timeZone', time_zone, 'everyMs', every_ms, 'payload', payload,
             'now', floor(1000 * extract(epoch FROM taken_at + clock_ahead)),
             'nextAt', round(1000 * extract(epoch FROM next_at + clock_ahead)),
             'lastAt', round(1000 * extract(epoch FROM last_at + clock_ahead)),
             'extraAt', floor(1000 * extract(epoch FROM extra_at + clock_ahead)), 'extraBy', extra_by)), '[]')
      FROM (SELECT locked.*, sum(octet_length(payload)) OVER (ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS bytes_before
              FROM (SELECT * FROM @schema@.event_schedules s WHERE s.type = of_type AND s.due_at <= taken_at
                     ORDER BY s.due_at LIMIT most FOR UPDATE SKIP LOCKED) locked) sized
     WHERE coalesce(bytes_before, 0) < most_bytes);
END $$;
