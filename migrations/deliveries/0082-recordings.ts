import type { MigrationStep } from './step';

/** Lets a transaction say which application has recorded its events, because the process may exit before it reports. */
export const recordingsStep: MigrationStep = {
  version: 82,
  name: 'DeliveriesNoteRecordings1771804800000',
  up: (schema) => [
    `CREATE TABLE ${schema}.delivery_recordings (
  id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
  application text NOT NULL,
  is_production boolean NOT NULL,
  types text[] NOT NULL,
  began_at timestamptz NOT NULL,
  ended_at timestamptz NOT NULL
)`,
    `COMMENT ON TABLE ${schema}.delivery_recordings IS 'Statements that have recorded event types which their process had not reported lately. Reports read and delete the rows. Only its owner needs rights'`,
  ],
};
