-- Deletes a queued email when it has succeeded, or when its last delivery is deleted.
CREATE OR REPLACE FUNCTION @schema@.drop_queued_email()
RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
BEGIN
  IF TG_OP = 'DELETE' THEN
    -- A replay adds a second delivery of the email. Without the lock, two deletions could each see the other's delivery.
    PERFORM FROM @schema@.queued_emails q WHERE q.event_id = OLD.event_id FOR UPDATE;
    PERFORM FROM @schema@.deliveries d
      WHERE d.id = ANY ((SELECT e.delivery_ids FROM @schema@.events e WHERE e.id = OLD.event_id)::uuid[])
        AND d.destination || '' = OLD.destination;
    IF FOUND THEN RETURN NULL; END IF;
  END IF;
  DELETE FROM @schema@.queued_emails q WHERE q.event_id = OLD.event_id;
  RETURN NULL;
END $$;
