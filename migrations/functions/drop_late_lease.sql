-- At a late commit, removes the lease that a delivery was recorded with. It may have expired, or its workers may have
-- stopped.
CREATE OR REPLACE FUNCTION @schema@.drop_late_lease()
RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
  -- A delivery from before this transaction is being restored.
  IF clock_timestamp() > NEW.created_at + interval '1 second' AND NEW.created_at >= now() THEN
    EXECUTE 'UPDATE @schema@.deliveries SET claim_token = NULL, lease_expires_at = NULL, attempts = 0 WHERE id = $1 AND claim_token = $2'
      USING NEW.id, NEW.claim_token;
  END IF;
  RETURN NULL;
END $$;
