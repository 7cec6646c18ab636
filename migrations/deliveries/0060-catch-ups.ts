import type { MigrationStep } from './step';

/** Whether workers are catching up with a receiver's retries, so that the dashboard doesn't ask an operator to. */
export const catchUpsStep: MigrationStep = {
  version: 60,
  name: 'DeliveriesNoteCatchUps1769817600000',
  locks: { delivery_receivers: 'ACCESS EXCLUSIVE' },
  up: (schema) => [
    `ALTER TABLE ${schema}.delivery_receivers ADD catching_up_until timestamptz`,
    `COMMENT ON COLUMN ${schema}.delivery_receivers.catching_up_until IS 'Renewed by the process that brings the retries of its last outage forward'`,
  ],
};
