-- Whether the caller may send or record, now or after SET ROLE.
--
-- An application may switch roles only in its own transactions, while its reports use the role of the login. Reports do
-- nothing for other roles instead of failing, because a process may use a role that only reads to show metrics.
CREATE OR REPLACE FUNCTION @schema@.caller_may_report()
RETURNS boolean
LANGUAGE plpgsql
STABLE
AS $$
BEGIN
  IF has_table_privilege(@schema@.caller(), '@schema@.deliveries', 'UPDATE') THEN RETURN true; END IF;
  -- A role counts as a member of itself.
  RETURN EXISTS (
    SELECT FROM pg_roles granted
     WHERE pg_has_role(@schema@.caller(), granted.oid, 'MEMBER')
       AND (has_any_column_privilege(granted.oid, '@schema@.events', 'INSERT')
         OR has_any_column_privilege(granted.oid, '@schema@.deliveries', 'INSERT')));
END $$;
