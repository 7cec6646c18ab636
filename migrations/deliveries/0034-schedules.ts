import type { MigrationStep } from './step';

const asOwner = 'LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off';

/** The cursors of scheduled handlers. The functions run as their owner, so that no role needs a new right. */
export const schedulesStep: MigrationStep = {
  version: 34,
  name: 'DeliveriesAddSchedules1767571200000',
  up: (schema) => [
    `CREATE TABLE ${schema}.delivery_schedules (
  channel text COLLATE "C" NOT NULL,
  name text COLLATE "C" NOT NULL,
  version bigint NOT NULL,
  expression text NOT NULL,
  time_zone text NOT NULL,
  application text NOT NULL,
  declared_at timestamptz NOT NULL,
  last_at timestamptz,
  next_at timestamptz NOT NULL,
  clock_ahead interval NOT NULL DEFAULT '0',
  PRIMARY KEY (channel, name)
) WITH (fillfactor = 50)`,
    `COMMENT ON TABLE ${schema}.delivery_schedules IS 'The last and the next tick of each scheduled handler. Only its owner needs rights'`,
    `COMMENT ON COLUMN ${schema}.delivery_schedules.version IS 'Rises with each change, so that only one process records a tick'`,
    `COMMENT ON COLUMN ${schema}.delivery_schedules.application IS 'The application that changed the row last'`,
    `COMMENT ON COLUMN ${schema}.delivery_schedules.declared_at IS 'The start of the process that stored this expression'`,
    `COMMENT ON COLUMN ${schema}.delivery_schedules.clock_ahead IS 'How far the clock of the testing kit has moved these times into the past'`,

    `CREATE FUNCTION ${schema}.stored_schedules() RETURNS SETOF ${schema}.delivery_schedules STABLE ROWS 20 ${asOwner} AS $$
BEGIN
  RETURN QUERY SELECT * FROM ${schema}.delivery_schedules;
END $$`,
    `GRANT EXECUTE ON FUNCTION ${schema}.stored_schedules TO PUBLIC`,
    `COMMENT ON FUNCTION ${schema}.stored_schedules IS 'The rows of delivery_schedules'`,

    `CREATE FUNCTION ${schema}.save_schedules(cursors jsonb, of_application text) RETURNS SETOF ${schema}.delivery_schedules ROWS 20 ${asOwner} AS $$
BEGIN
  IF NOT has_table_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), '${schema}.deliveries', 'UPDATE') THEN RETURN; END IF;
  RETURN QUERY
  INSERT INTO ${schema}.delivery_schedules AS s (channel, name, version, expression, time_zone, application, declared_at, last_at, next_at)
  SELECT n.channel, n.name, n.version, n.expression, n."timeZone", left(of_application, 200),
         to_timestamp(n."declaredAt" / 1000), to_timestamp(n."lastAt" / 1000), to_timestamp(n."nextAt" / 1000)
    FROM jsonb_to_recordset(cursors)
      AS n (channel text, name text, version bigint, expression text, "timeZone" text, "declaredAt" float8, "lastAt" float8, "nextAt" float8)
   -- All processes lock rows in the same order.
   ORDER BY n.channel, n.name
  ON CONFLICT (channel, name) DO UPDATE
     SET (version, expression, time_zone, application, declared_at, last_at, next_at) =
         (EXCLUDED.version, EXCLUDED.expression, EXCLUDED.time_zone, EXCLUDED.application, EXCLUDED.declared_at, EXCLUDED.last_at, EXCLUDED.next_at)
   WHERE s.version = EXCLUDED.version - 1
  RETURNING s.*;
END $$`,
    `GRANT EXECUTE ON FUNCTION ${schema}.save_schedules TO PUBLIC`,
    `COMMENT ON FUNCTION ${schema}.save_schedules IS 'Stores and returns the rows that are new, or whose version follows the stored one. Does nothing for a role that may not send'`,
  ],
};
