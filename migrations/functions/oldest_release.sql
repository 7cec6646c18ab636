-- The oldest release that can run on these tables.
CREATE OR REPLACE FUNCTION @schema@.oldest_release()
RETURNS text
LANGUAGE sql
AS $$ SELECT '1.9.0' $$;
