import type { MigrationStep } from './step';

/**
 * Which recipients of an email need no further attempt. A column, so that earlier releases delete it with the delivery,
 * and roles need no new rights.
 */
export const emailProgressStep: MigrationStep = {
  version: 50,
  name: 'DeliveriesStoreEmailProgress1768953600000',
  locks: { deliveries: 'ACCESS EXCLUSIVE' },
  up: (schema) => [
    `ALTER TABLE ${schema}.deliveries ADD email_progress jsonb`,
    `COMMENT ON COLUMN ${schema}.deliveries.email_progress IS 'Only for an email that has reached some of its recipients: their digests, so that a retry leaves them out'`,
  ],
};
