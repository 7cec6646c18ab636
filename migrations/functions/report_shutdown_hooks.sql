-- Stores and returns has_shutdown_hooks for a process that has called report_process. Null means none yet, and becomes
-- false unless another process of the application had them.
--
-- Without shutdown hooks, a restart looks like a crash. A process may enable them after its first report, and crash
-- before its second. So if its application has had hooks, only the second report can say that they are missing.
CREATE OR REPLACE FUNCTION @schema@.report_shutdown_hooks(process uuid, has_hooks boolean)
RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
  IF NOT @schema@.caller_may_report() THEN RETURN coalesce(has_hooks, false); END IF;
  IF has_hooks IS NULL AND NOT EXISTS (
    SELECT FROM @schema@.delivery_processes p JOIN @schema@.delivery_processes o ON o.application = p.application
     WHERE p.id = process AND o.has_shutdown_hooks) THEN
    has_hooks := false;
  END IF;
  UPDATE @schema@.delivery_processes p SET has_shutdown_hooks = has_hooks WHERE p.id = process AND p.has_shutdown_hooks IS DISTINCT FROM has_hooks;
  RETURN has_hooks;
END $$;
