import type { MigrationStep } from './step';

/** Stores the size of the backlog once a minute, for the dashboard's charts. */
export const waitingCountsStep: MigrationStep = {
  version: 61,
  name: 'DeliveriesCountWaiting1769904000000',
  locks: { delivery_counts: 'ACCESS EXCLUSIVE' },
  up: (schema) => [
    `ALTER TABLE ${schema}.delivery_counts ADD waiting jsonb`,
    `COMMENT ON COLUMN ${schema}.delivery_counts.waiting IS 'Only for the channel *: the waiting deliveries in this minute, by channel and handler. The empty name has the total of a channel'`,
  ],
};
