-- Stores and returns has_shutdown_hooks for a process that has called report_process. Null means none yet, and becomes
-- false unless another process of the application had them.
CREATE OR REPLACE FUNCTION @schema@.report_shutdown_hooks(process uuid, has_hooks boolean)
RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
  IF NOT (has_table_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), '@schema@.deliveries', 'UPDATE')
       OR ((has_any_column_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), '@schema@.events', 'INSERT')
       OR has_any_column_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), '@schema@.deliveries', 'INSERT'))
       OR EXISTS (SELECT FROM pg_roles granted WHERE pg_has_role(coalesce(nullif(current_setting('role'), 'none'), session_user), granted.oid, 'MEMBER')
                     AND (has_any_column_privilege(granted.oid, '@schema@.events', 'INSERT')
       OR has_any_column_privilege(granted.oid, '@schema@.deliveries', 'INSERT'))))) THEN RETURN coalesce(has_hooks, false); END IF;
  IF has_hooks IS NULL AND NOT EXISTS (
    SELECT FROM @schema@.delivery_processes p JOIN @schema@.delivery_processes o ON o.application = p.application
     WHERE p.id = process AND o.has_shutdown_hooks) THEN
    has_hooks := false;
  END IF;
  UPDATE @schema@.delivery_processes p SET has_shutdown_hooks = has_hooks WHERE p.id = process AND p.has_shutdown_hooks IS DISTINCT FROM has_hooks;
  RETURN has_hooks;
END $$;
