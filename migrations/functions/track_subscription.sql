-- Keeps started_at, applications and the backfill of a handler in step with its subscription.
CREATE OR REPLACE FUNCTION @schema@.track_subscription()
RETURNS trigger
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
  IF TG_OP = 'INSERT' THEN
    -- This saves review_subscriptions an update of each new row.
    IF NEW.applications = '{}' AND NEW.settings ? 'isProduction'
       AND (NEW.settings->'isProduction' = 'true' OR @schema@.stored_environment() IS DISTINCT FROM 'production') THEN
      NEW.applications := ARRAY[NEW.application];
    END IF;
  ELSIF NEW.subscribed AND NOT OLD.subscribed AND NEW.missed_since IS NOT NULL THEN
    NEW.backfill := '{}';
  ELSIF NOT NEW.subscribed AND (OLD.subscribed OR ARRAY[NEW.settings->'subscribe', NEW.settings->'isProduction', NEW.settings->'isRetired'] IS DISTINCT FROM ARRAY[OLD.settings->'subscribe', OLD.settings->'isProduction', OLD.settings->'isRetired']) THEN
    NEW.started_at := now();
    NEW.recorded_by := NULL;
    NEW.missed_since := NULL;
    NEW.backfill := NULL;
  END IF;
  IF NEW.settings @> '{"subscribe": true}' THEN NEW.recorded_by := NULL; END IF;
  RETURN NEW;
END $$;
