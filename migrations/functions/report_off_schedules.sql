-- Stores off_schedules for a process that has called report_process.
CREATE OR REPLACE FUNCTION @schema@.report_off_schedules(process uuid, schedules jsonb)
RETURNS void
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
       OR has_any_column_privilege(granted.oid, '@schema@.deliveries', 'INSERT'))))) THEN RETURN; END IF;
  UPDATE @schema@.delivery_processes p SET off_schedules = schedules WHERE p.id = process AND p.off_schedules <> schedules;
END $$;
