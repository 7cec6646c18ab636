import { caller, callerMayReport } from './callers.sql';
import type { MigrationStep } from './step';

const asOwner = 'LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off';

/** A statement of PL/pgSQL that fails unless the caller may send. */
const refuseUnlessSender = (schema: string): string =>
  `IF NOT has_table_privilege(${caller}, '${schema}.deliveries', 'UPDATE') THEN
    RAISE EXCEPTION 'permission denied for table deliveries' USING ERRCODE = 'insufficient_privilege';
  END IF;`;

/** SQL condition: the report `process` has a handler with these fields. */
const reports = (process: string, fields: string): string =>
  `${process}.handlers @> jsonb_build_array(jsonb_build_object(${fields}))`;

/** SQL condition: the process `p` is live, may send, and reports the destination `h` with this flag. */
const isLiveWith = (flag: 'runs' | 'subscribed'): string =>
  `p.live_until > now() AND p.may_send AND ${reports('p', `'channel', h.channel, 'destination', h.destination, '${flag}', true`)}`;

/** SQL condition: an application has ever reported the handler `h`. Reports count too, because 1.9.0 adds no name. */
const hasHadHandler = (schema: string, application: string): string =>
  `(${application} = ANY (h.applications) OR EXISTS (
         SELECT FROM ${schema}.delivery_processes host
          WHERE host.application = ${application} AND host.is_production = own.is_production
            AND ${reports('host', `'channel', h.channel, 'name', h.name`)}))`;

/** SQL condition: the recorder still runs the handler `h` under a name that the application of `p` has given up. */
const isBeingRenamed = (schema: string): string => `EXISTS (
             SELECT FROM ${schema}.delivery_processes recorder, jsonb_to_recordset(recorder.handlers) AS other (name text, type text)
              WHERE recorder.application = h.recorded_by AND recorder.live_until > now()
                AND ${reports('p', `'name', h.name, 'type', other.type`)}
                AND NOT ${reports('p', `'name', other.name`)}
                AND EXISTS (SELECT FROM ${schema}.delivery_processes earlier
                             WHERE earlier.application = p.application AND ${reports('earlier', `'name', other.name`)}))`;

/** SQL condition: the destination `h` has no subscription, and takes one if it misses events. */
const isCandidate = `NOT h.subscribed AND h.type IS NOT NULL AND h.settings @> automatic`;

const reviewFunction = (schema: string): string => `
CREATE FUNCTION ${schema}.review_subscriptions(process uuid) RETURNS void STRICT ${asOwner} AS $$
DECLARE
  own ${schema}.delivery_processes;
  automatic jsonb;
BEGIN
  IF NOT ${callerMayReport(schema)} THEN RETURN; END IF;
  SELECT * INTO own FROM ${schema}.delivery_processes p WHERE p.id = process;
  -- Beside production, only production counts, so that a laptop leaves nothing behind.
  IF NOT FOUND OR NOT own.is_production AND EXISTS (SELECT FROM ${schema}.delivery_processes p WHERE p.is_production) THEN RETURN; END IF;

  UPDATE ${schema}.delivery_handlers SET applications = applications || own.application WHERE ctid = ANY (ARRAY (
    SELECT h.ctid FROM ${schema}.delivery_handlers h
     WHERE own.application <> ALL (h.applications) AND ${reports('own', `'channel', h.channel, 'name', h.name`)}
       FOR UPDATE SKIP LOCKED));
  IF NOT EXISTS (SELECT FROM ${schema}.delivery_processes p WHERE p.application <> own.application)
     AND NOT EXISTS (SELECT FROM ${schema}.delivery_handlers h WHERE h.recorded_by IS NOT NULL) THEN RETURN; END IF;
  automatic := jsonb_build_object('subscribe', 'automatic', 'isProduction', own.is_production);

  -- The option subscribe: false ends an automatic subscription, and a recorder that gets the handler ends the wait for one.
  UPDATE ${schema}.delivery_handlers h SET subscribed = false, recorded_by = NULL, missed_since = NULL
   WHERE h.recorded_by IS NOT NULL
     AND CASE WHEN h.subscribed THEN h.settings @> (automatic || '{"subscribe": false}')
              ELSE ${hasHadHandler(schema, 'h.recorded_by')} END;

  -- If its application runs on without it, as after a rollback, the handler's return counts as its first start.
  UPDATE ${schema}.delivery_handlers h SET settings = h.settings - 'subscribe'
   WHERE ${isCandidate} AND h.application = own.application
     AND NOT ${reports('own', `'channel', h.channel, 'destination', h.destination`)}
     AND NOT EXISTS (SELECT FROM ${schema}.delivery_processes p
                      WHERE (p.live_until > now() OR p.started_at >= own.started_at)
                        AND ${reports('p', `'channel', h.channel, 'destination', h.destination`)});

  -- A handler takes all of its event types at once, because they share its ordering keys. A report's times can be early by its duration.
  UPDATE ${schema}.delivery_handlers h
     SET recorded_by = missed.application,
         missed_since = greatest(h.started_at, (SELECT min(p.started_at) FROM ${schema}.delivery_processes p WHERE p.application = missed.application))
    FROM (SELECT DISTINCT ON (channel, name) * FROM (
      SELECT h.channel, h.name, p.application, p.started_at
        FROM ${schema}.delivery_handlers h JOIN ${schema}.delivery_processes p ON p.application <> ALL (h.applications) AND p.recorded ? h.type
       WHERE ${isCandidate} AND h.recorded_by IS NULL AND p.is_production = own.is_production
         AND p.started_at + (p.recorded->h.type->>'last')::float8 * interval '1 s' > h.started_at - interval '3 s'
         AND NOT ${hasHadHandler(schema, 'p.application')}
       UNION ALL
      SELECT h.channel, h.name, h.recorded_by, '-infinity' FROM ${schema}.delivery_handlers h WHERE h.recorded_by IS NOT NULL
    ) recorders ORDER BY channel, name, started_at) missed
   WHERE h.channel = missed.channel AND h.name = missed.name AND ${isCandidate} AND h.recorded_by IS NULL;

  -- Production waits, because a deployment in which the worker comes first looks the same.
  UPDATE ${schema}.delivery_handlers h SET subscribed = true
   WHERE ${isCandidate} AND h.recorded_by IS NOT NULL
     AND EXISTS (SELECT FROM ${schema}.delivery_handlers sibling
                  WHERE sibling.channel = h.channel AND sibling.name = h.name AND sibling.recorded_by IS NOT NULL
                    AND (sibling.subscribed OR NOT own.is_production OR sibling.started_at <= now() - interval '15 minutes'))
     AND EXISTS (SELECT FROM ${schema}.delivery_processes p
                  WHERE p.is_production = own.is_production AND ${isLiveWith('runs')}
                    AND NOT ${isBeingRenamed(schema)});
END $$`;

/** SQL for the settings of a row that decide whether, and for which processes, it subscribes. */
const modeOf = (row: string): string =>
  `ARRAY[${row}.settings->'subscribe', ${row}.settings->'isProduction', ${row}.settings->'isRetired']`;

/** Subscribes a handler that misses the events of another application, and notes which events it has to get. */
export const automaticSubscriptionsStep: MigrationStep = {
  version: 76,
  name: 'DeliveriesSubscribeAutomatically1771200000000',
  locks: { delivery_handlers: 'ACCESS EXCLUSIVE' },
  up: (schema) => [
    `ALTER TABLE ${schema}.delivery_handlers ADD applications text[] NOT NULL DEFAULT '{}', ADD started_at timestamptz NOT NULL DEFAULT now(),
  ADD recorded_by text, ADD missed_since timestamptz, ADD backfill jsonb`,
    `COMMENT ON COLUMN ${schema}.delivery_handlers.applications IS 'Each application that has reported the handler'`,
    `COMMENT ON COLUMN ${schema}.delivery_handlers.started_at IS 'Its first start with its present setting subscribe, or the end of its last subscription'`,
    `COMMENT ON COLUMN ${schema}.delivery_handlers.recorded_by IS 'The application for whose events it has subscribed automatically, or is about to'`,
    `COMMENT ON COLUMN ${schema}.delivery_handlers.missed_since IS 'Its subscription also covers the events from this time on'`,
    `COMMENT ON COLUMN ${schema}.delivery_handlers.backfill IS 'The progress of giving it those events. Null if none are left'`,

    // A trigger also sees the reports of 1.9.0, so an upgrade after a rollback doesn't go back to the first attempt.
    `CREATE FUNCTION ${schema}.track_subscription() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF TG_OP = 'INSERT' THEN
    -- This saves review_subscriptions an update of each new row.
    IF NEW.applications = '{}' AND NEW.settings->'isProduction' = to_jsonb(EXISTS (SELECT FROM ${schema}.delivery_processes p WHERE p.is_production)) THEN
      NEW.applications := ARRAY[NEW.application];
    END IF;
  ELSIF NEW.subscribed AND NOT OLD.subscribed AND NEW.missed_since IS NOT NULL THEN
    NEW.backfill := '{}';
  ELSIF NOT NEW.subscribed AND (OLD.subscribed OR ${modeOf('NEW')} IS DISTINCT FROM ${modeOf('OLD')}) THEN
    NEW.started_at := now();
    NEW.recorded_by := NULL;
    NEW.missed_since := NULL;
    NEW.backfill := NULL;
  END IF;
  IF NEW.settings @> '{"subscribe": true}' THEN NEW.recorded_by := NULL; END IF;
  RETURN NEW;
END $$`,
    `CREATE TRIGGER track_subscription BEFORE INSERT OR UPDATE OF subscribed, settings ON ${schema}.delivery_handlers
  FOR EACH ROW EXECUTE FUNCTION ${schema}.track_subscription()`,

    reviewFunction(schema).trim(),
    `GRANT EXECUTE ON FUNCTION ${schema}.review_subscriptions TO PUBLIC`,
    `COMMENT ON FUNCTION ${schema}.review_subscriptions IS 'Subscribes the handlers that miss the events of another application. Processes call it after report_process'`,

    `CREATE FUNCTION ${schema}.save_backfill(of_channel text, destinations text[], progress jsonb) RETURNS void ${asOwner} AS $$
BEGIN
  ${refuseUnlessSender(schema)}
  UPDATE ${schema}.delivery_handlers h SET backfill = progress
   WHERE h.channel = of_channel AND h.destination = ANY (destinations) AND h.backfill IS NOT NULL;
END $$`,
    `GRANT EXECUTE ON FUNCTION ${schema}.save_backfill TO PUBLIC`,
    `COMMENT ON FUNCTION ${schema}.save_backfill IS 'Stores the progress of giving a handler the events that it has missed. Null ends that'`,

    `CREATE OR REPLACE FUNCTION ${schema}.unsubscribe_handler(handler text) RETURNS SETOF text ${asOwner} AS $$
BEGIN
  ${refuseUnlessSender(schema)}
  UPDATE ${schema}.delivery_handlers h SET settings = h.settings || '{"isRetired": true}'
   WHERE h.name = handler
     AND NOT EXISTS (SELECT FROM ${schema}.delivery_processes p
                      WHERE p.live_until > now() AND p.may_send
                        AND ${reports('p', `'channel', h.channel, 'name', h.name, 'runs', true`)});
  -- An automatic subscription stays while the handler runs and its recorder lacks it, because it would only come back.
  RETURN QUERY
  UPDATE ${schema}.delivery_handlers h SET subscribed = false
   WHERE h.name = handler AND h.subscribed
     AND NOT EXISTS (SELECT FROM ${schema}.delivery_processes p
                      WHERE ${isLiveWith('subscribed')}
                         OR h.recorded_by IS NOT NULL AND h.recorded_by <> ALL (h.applications) AND h.settings @> '{"subscribe": "automatic"}'
                        AND ${isLiveWith('runs')})
  RETURNING h.type;
END $$`,
  ],
};
