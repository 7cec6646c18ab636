-- Refuses a delivery with an invalid value, and gives a new one its lane as the default tenant.
--
-- PostgreSQL parses and plans CHECK constraints for each statement, but the expressions of a function only once per
-- connection. Each transaction still pays for every expression that it reaches, so the outer conditions skip rules that
-- most rows do not need. The limits of JSON are twice what the recorder accepts, and 200 levels take more than 400
-- bytes.
CREATE OR REPLACE FUNCTION @schema@.refuse_delivery()
RETURNS trigger
LANGUAGE plpgsql
AS $$
DECLARE size integer;
BEGIN
  IF NOT (NEW.channel <> '' AND length(NEW.channel) <= 160 AND NEW.destination <> '' AND length(NEW.destination) <= 500) THEN RAISE EXCEPTION '%', 'channel or destination is empty or too long' USING ERRCODE = 'check_violation'; END IF;
  IF NOT (least(NEW.created_at, NEW.waiting_since, NEW.due_at) >= timestamptz '1970-01-01 00:00+00'
         AND greatest(NEW.created_at, NEW.waiting_since, NEW.due_at) < timestamptz '10000-01-01 00:00+00') THEN RAISE EXCEPTION '%', 'a time is infinite, before 1970 or after the year 9999' USING ERRCODE = 'check_violation'; END IF;
  size := octet_length(NEW.payload::text);
  IF size > 400 THEN
  IF NOT (size <= 512 * 1024 AND NOT jsonb_path_exists(NEW.payload, '$.**{201}')) THEN RAISE EXCEPTION '%', 'payload is too large or nested too deeply' USING ERRCODE = 'check_violation'; END IF;
  END IF;
  IF NEW.recipient IS NOT NULL THEN
  size := octet_length(NEW.recipient::text);
  IF size > 400 THEN
  IF NOT (size <= 4 * 1024 AND NOT jsonb_path_exists(NEW.recipient, '$.**{201}')) THEN RAISE EXCEPTION '%', 'recipient is too large or nested too deeply' USING ERRCODE = 'check_violation'; END IF;
  END IF;
  END IF;
  IF NEW.lane <> '' OR NEW.tenant <> '' THEN
  IF NEW.tenant = '' AND TG_OP = 'INSERT' THEN
  NEW.tenant := NEW.lane;
  END IF;
  IF NOT (length(NEW.lane) <= 255 AND length(NEW.tenant) <= 255) THEN RAISE EXCEPTION '%', 'lane or tenant is too long' USING ERRCODE = 'check_violation'; END IF;
  IF NOT (NEW.tenant <> '') THEN RAISE EXCEPTION '%', 'tenant is empty although the delivery has a lane' USING ERRCODE = 'check_violation'; END IF;
  END IF;
  IF num_nonnulls(NEW.ordering_key, NEW.ordinal, NEW.dedupe_key, NEW.dedupe_digest, NEW.traceparent) > 0 THEN
  IF NOT (length(NEW.ordering_key) BETWEEN 1 AND 255
    AND length(NEW.dedupe_key) <= 255 AND length(NEW.dedupe_digest) <= 128 AND length(NEW.traceparent) <= 55) THEN RAISE EXCEPTION '%', 'ordering_key, dedupe_key, dedupe_digest or traceparent is empty or too long' USING ERRCODE = 'check_violation'; END IF;
  IF NOT ((NEW.ordering_key IS NULL) = (NEW.ordinal IS NULL)) THEN RAISE EXCEPTION '%', 'ordering_key and ordinal must be set together' USING ERRCODE = 'check_violation'; END IF;
  END IF;
  IF NEW.status <> 'pending' OR NEW.parked OR (NEW.attempts | NEW.attempts_at_retry | NEW.crashes) <> 0
    OR num_nonnulls(NEW.last_error, NEW.claim_token, NEW.lease_expires_at, NEW.retried_at, NEW.settled_at, NEW.deadline) > 0 THEN
  IF NOT (greatest(NEW.attempts, NEW.attempts_at_retry, NEW.crashes) <= 1000000000) THEN RAISE EXCEPTION '%', 'attempts, attempts_at_retry or crashes is above 1000000000' USING ERRCODE = 'check_violation'; END IF;
  IF NOT (NEW.status IN ('pending', 'succeeded', 'failed', 'cancelled')) THEN RAISE EXCEPTION '%', 'status must be pending, succeeded, failed or cancelled' USING ERRCODE = 'check_violation'; END IF;
  IF NOT (NEW.attempts_at_retry BETWEEN 0 AND NEW.attempts AND NEW.crashes >= 0) THEN RAISE EXCEPTION '%', 'attempts, attempts_at_retry or crashes is out of range' USING ERRCODE = 'check_violation'; END IF;
  IF NOT (NEW.last_error ~ '^[A-Za-z0-9][A-Za-z0-9_.:-]{0,63}$') THEN RAISE EXCEPTION '%', 'last_error must be a code of at most 64 characters' USING ERRCODE = 'check_violation'; END IF;
  IF NOT (NEW.claim_token IS NULL OR (NEW.status = 'pending' AND NEW.lease_expires_at IS NOT NULL)) THEN RAISE EXCEPTION '%', 'a claimed delivery must be pending and have a lease' USING ERRCODE = 'check_violation'; END IF;
  IF NOT (NOT NEW.parked OR NEW.status = 'pending') THEN RAISE EXCEPTION '%', 'a parked delivery must be pending' USING ERRCODE = 'check_violation'; END IF;
  IF NOT (least(NEW.created_at, NEW.waiting_since, NEW.due_at, NEW.lease_expires_at, NEW.retried_at, NEW.settled_at, NEW.deadline) >= timestamptz '1970-01-01 00:00+00'
         AND greatest(NEW.created_at, NEW.waiting_since, NEW.due_at, NEW.lease_expires_at, NEW.retried_at, NEW.settled_at, NEW.deadline) < timestamptz '10000-01-01 00:00+00') THEN RAISE EXCEPTION '%', 'a time is infinite, before 1970 or after the year 9999' USING ERRCODE = 'check_violation'; END IF;
  END IF;
  RETURN NEW;
END $$;
