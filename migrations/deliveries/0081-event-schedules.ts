import type { MigrationStep } from './step';

/** Stores the schedules that applications make at run time, with `recorder.schedule`. */
export const eventSchedulesStep: MigrationStep = {
  version: 81,
  name: 'DeliveriesStoreEventSchedules1771718400000',
  up: (schema) => [
    `CREATE TABLE ${schema}.event_schedules (
  type text COLLATE "C" NOT NULL,
  key text COLLATE "C" NOT NULL,
  expression text,
  time_zone text,
  every_ms bigint CHECK (every_ms > 0),
  payload text NOT NULL,
  recipient jsonb,
  next_at timestamptz NOT NULL,
  due_at timestamptz NOT NULL,
  last_at timestamptz,
  skipped_at timestamptz,
  extra_at timestamptz,
  extra_by text,
  failing_since timestamptz,
  error text,
  clock_ahead interval NOT NULL DEFAULT '0',
  PRIMARY KEY (type, key),
  CHECK ((expression IS NULL) = (time_zone IS NULL) AND (expression IS NULL) <> (every_ms IS NULL))
) WITH (autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 1000)`,
    `CREATE INDEX event_schedules_due_idx ON ${schema}.event_schedules (type, due_at)`,
    `CREATE INDEX event_schedules_failing_idx ON ${schema}.event_schedules (type, failing_since) WHERE failing_since IS NOT NULL`,
    `CREATE INDEX event_schedules_recipient_idx ON ${schema}.event_schedules USING gin (recipient jsonb_path_ops) WHERE recipient IS NOT NULL`,
    `COMMENT ON TABLE ${schema}.event_schedules IS 'The schedules of recorder.schedule. Only its owner needs rights'`,
    `COMMENT ON COLUMN ${schema}.event_schedules.payload IS 'A JSON object. It is text, so that its size is known without reading it'`,
    `COMMENT ON COLUMN ${schema}.event_schedules.due_at IS 'When a process takes the row next: for its next tick, an extra tick or a retry'`,
    `COMMENT ON COLUMN ${schema}.event_schedules.skipped_at IS 'A tick that was missed by more than maxAge, until the next one is recorded'`,
    `COMMENT ON COLUMN ${schema}.event_schedules.extra_at IS 'When the operator extra_by asked for an extra tick, until it is recorded'`,
    `COMMENT ON COLUMN ${schema}.event_schedules.clock_ahead IS 'How far the testing kit has moved the times of this row into the past'`,
    `COMMENT ON INDEX ${schema}.event_schedules_due_idx IS 'For workers: the schedules of an event type that are due first'`,
    `COMMENT ON INDEX ${schema}.event_schedules_failing_idx IS 'For operators: the schedules whose events cannot be recorded'`,
    `COMMENT ON INDEX ${schema}.event_schedules_recipient_idx IS 'For purges'`,
  ],
};
