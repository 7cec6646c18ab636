-- The oldest release that can run on these tables.
CREATE OR REPLACE FUNCTION @schema@.oldest_release()
RETURNS text
LANGUAGE sql
AS $$ SELECT '2.0.0' $$;
