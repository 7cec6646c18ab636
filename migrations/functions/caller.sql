-- The role that has called a SECURITY DEFINER function, in which current_user is the function's owner.
--
-- It has no SET clause, so that PostgreSQL inlines it.
CREATE OR REPLACE FUNCTION @schema@.caller()
RETURNS text
LANGUAGE sql
STABLE
AS $$ SELECT coalesce(nullif(pg_catalog.current_setting('role'), 'none'), session_user) $$;
