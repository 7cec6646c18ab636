import type { MigrationStep } from './step';

/** Which retries wait for a random backoff, so that they can come early when their receiver's outage ends. */
export const randomBackoffsStep: MigrationStep = {
  version: 59,
  name: 'DeliveriesNoteRandomBackoffs1769731200000',
  locks: { deliveries: 'ACCESS EXCLUSIVE' },
  up: (schema) => [
    `ALTER TABLE ${schema}.deliveries ADD backoff_due_at timestamptz, ADD backoff_min_ms double precision`,
    `COMMENT ON COLUMN ${schema}.deliveries.backoff_due_at IS 'The due time that its last random backoff drew. The end of an outage brings the retry forward only while due_at equals this'`,
    `COMMENT ON COLUMN ${schema}.deliveries.backoff_min_ms IS 'How soon after its last attempt that retry may come'`,
  ],
};
