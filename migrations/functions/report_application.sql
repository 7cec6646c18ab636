-- Remembers the application of a process that has called report_process.
CREATE OR REPLACE FUNCTION @schema@.report_application(process uuid)
RETURNS void
LANGUAGE plpgsql STRICT SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
  IF NOT ((has_any_column_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), '@schema@.events', 'INSERT')
       OR has_any_column_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), '@schema@.deliveries', 'INSERT'))
       OR EXISTS (SELECT FROM pg_roles granted WHERE pg_has_role(coalesce(nullif(current_setting('role'), 'none'), session_user), granted.oid, 'MEMBER')
                     AND (has_any_column_privilege(granted.oid, '@schema@.events', 'INSERT')
       OR has_any_column_privilege(granted.oid, '@schema@.deliveries', 'INSERT')))) THEN RETURN; END IF;
  INSERT INTO @schema@.delivery_applications SELECT p.application, coalesce(p.application_schema, ''), p.may_send AND p.channels <> '{}' FROM @schema@.delivery_processes p WHERE p.id = process ON CONFLICT DO NOTHING;
END $$;
