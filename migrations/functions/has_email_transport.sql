-- Whether any process has ever reported a transport for emails.
CREATE OR REPLACE FUNCTION @schema@.has_email_transport()
RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
  RETURN @schema@.caller_may_report() AND EXISTS (SELECT FROM @schema@.email_transports);
END $$;
