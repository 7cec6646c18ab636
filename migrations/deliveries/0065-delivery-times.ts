import type { MigrationStep } from './step';

/** Stores how long deliveries took with all their retries, for the dashboard's chart. */
export const deliveryTimesStep: MigrationStep = {
  version: 65,
  name: 'DeliveriesCountDeliveryTimes1770249600000',
  locks: { delivery_counts: 'ACCESS EXCLUSIVE' },
  up: (schema) => [
    `ALTER TABLE ${schema}.delivery_counts ADD delivery_times integer[]`,
    `COMMENT ON COLUMN ${schema}.delivery_counts.delivery_times IS 'Of a channel: a histogram of the time from the creation or scheduled time of a delivery to its success. Empty buckets at its end are left out'`,
  ],
};
