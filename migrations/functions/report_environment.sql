-- Marks undecided tables for a production process that sends, and returns stored_environment. Processes call it before
-- report_process, in the same transaction.
--
-- The lock lasts until the caller's report has committed. So either production sees that another process sends, or that
-- process sees the mark.
CREATE OR REPLACE FUNCTION @schema@.report_environment(sends_in_production boolean)
RETURNS text
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
DECLARE
  lock_key bigint := hashtextextended('nest-deliveries environment of @schema@', 0);
BEGIN
  IF @schema@.stored_environment() IS NOT NULL OR NOT has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'UPDATE') THEN
    RETURN @schema@.stored_environment();
  END IF;

  IF sends_in_production THEN
    PERFORM pg_advisory_xact_lock(lock_key);
    -- Many fleets lack NODE_ENV. The 15 minutes keep a single job that has it from locking them out during a restart.
    INSERT INTO @schema@.delivery_environment (name)
    SELECT 'production'
     WHERE NOT EXISTS (SELECT FROM @schema@.delivery_processes p
                        WHERE NOT p.is_production AND p.may_send AND p.channels <> '{}'
                          AND p.live_until > now() - interval '15 minutes')
    ON CONFLICT (only_row) DO NOTHING;
  ELSE
    PERFORM pg_advisory_xact_lock_shared(lock_key);
  END IF;
  RETURN (SELECT e.name FROM @schema@.delivery_environment e);
END $$;
