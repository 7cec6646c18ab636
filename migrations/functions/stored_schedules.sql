-- The rows of delivery_schedules.
CREATE OR REPLACE FUNCTION @schema@.stored_schedules()
RETURNS SETOF @schema@.delivery_schedules
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 20
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
  RETURN QUERY SELECT * FROM @schema@.delivery_schedules;
END $$;
