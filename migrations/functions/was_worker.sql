-- Whether an application has ever sent a channel. Null if it has never started.
CREATE OR REPLACE FUNCTION @schema@.was_worker(application_name text, own_schema text)
RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
  RETURN (SELECT bool_or(a.is_worker) FROM @schema@.delivery_applications a
           WHERE a.application = application_name AND a.application_schema IN (coalesce(own_schema, ''), '*'));
END $$;
