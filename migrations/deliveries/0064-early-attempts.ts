import type { MigrationStep } from './step';

/** Counts each delivery's early attempts, so that one that keeps failing keeps its backoff. */
export const earlyAttemptsStep: MigrationStep = {
  version: 64,
  name: 'DeliveriesCountEarlyAttempts1770163200000',
  locks: { deliveries: 'ACCESS EXCLUSIVE' },
  up: (schema) => [
    `ALTER TABLE ${schema}.deliveries ADD early_attempts smallint`,
    `COMMENT ON COLUMN ${schema}.deliveries.early_attempts IS 'How often a catch-up has brought its retry forward; null for never'`,
  ],
};
