import type { MigrationStep } from './step';

/** Which deliveries have shared a call, because the events that a batch records name only its first one as their cause. */
export const batchMembersStep: MigrationStep = {
  version: 51,
  name: 'DeliveriesNoteBatchMembers1769040000000',
  locks: { deliveries: 'ACCESS EXCLUSIVE' },
  up: (schema) => [
    `ALTER TABLE ${schema}.deliveries ADD batch_events uuid[], ADD batch_firsts uuid[]`,
    `COMMENT ON COLUMN ${schema}.deliveries.batch_events IS 'If it has been the first delivery of a batch: the events of the other deliveries in its calls'`,
    `COMMENT ON COLUMN ${schema}.deliveries.batch_firsts IS 'If it has run in the batches of other deliveries: the first delivery of each'`,
  ],
};
