-- Takes the lock under which the incoming deliveries of a handler are prepared, if it is free.
CREATE OR REPLACE FUNCTION @schema@.try_preparing(of_channel text, handler text)
RETURNS boolean
LANGUAGE plpgsql
AS $$
BEGIN
  RETURN pg_try_advisory_xact_lock('@schema@.delivery_handlers'::regclass::integer, hashtext(of_channel || ' ' || handler));
END $$;
