import type { MigrationStep } from './step';

/** The last run of a handler. Columns instead of an attempt row, so that a success still writes one row and no further index entry. */
export const runsStep: MigrationStep = {
  version: 31,
  name: 'DeliveriesStoreRuns1767312000000',
  locks: { deliveries: 'ACCESS EXCLUSIVE' },
  up: (schema) => [
    `ALTER TABLE ${schema}.deliveries ADD run_started_at timestamptz, ADD run_ms real, ADD run_attempt integer, ADD run_process text`,
    `COMMENT ON COLUMN ${schema}.deliveries.run_started_at IS 'Handlers only: when the last run with a stored outcome began'`,
    `COMMENT ON COLUMN ${schema}.deliveries.run_ms IS 'How long that run took'`,
    `COMMENT ON COLUMN ${schema}.deliveries.run_attempt IS 'The number of its attempt. If attempts is greater, a later attempt is running or has stored no run'`,
    `COMMENT ON COLUMN ${schema}.deliveries.run_process IS 'The host name and process id of its worker'`,
  ],
};
