-- Whose tables these are: production or development. Null if that has not been decided.
CREATE OR REPLACE FUNCTION @schema@.stored_environment()
RETURNS text
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
  RETURN (SELECT e.name FROM @schema@.delivery_environment e);
END $$;
