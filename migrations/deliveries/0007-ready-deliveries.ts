import type { MigrationStep } from './step';

/** Unlike `status = 'pending'`, this matches no earlier index, so no plan can use one of those instead. */
const pending = `status || '' = 'pending'`;
const readyAt = 'coalesce(ready_at, created_at)';

/**
 * Indexes that keep deliveries which are not due away from the scans of lanes and ordering keys. The predicates alone decide, so
 * they also hold for rows that earlier releases write. Those releases keep their own indexes.
 */
export const readyDeliveriesStep: MigrationStep = {
  version: 7,
  name: 'DeliveriesIndexReadyDeliveries1765065600000',
  up: (schema) => [
    `ALTER TABLE ${schema}.deliveries ADD ready_at timestamptz`,
    `COMMENT ON COLUMN ${schema}.deliveries.ready_at IS 'When a worker last found that a retry or a scheduled delivery had become due. Scans read a delivery only if due_at is not after this time, or without it, after created_at'`,

    `CREATE INDEX deliveries_ready_lanes_idx ON ${schema}.deliveries (channel, tenant, lane, due_at)
  WHERE ordering_key IS NULL AND lane <> '' AND NOT parked AND ${pending} AND due_at <= ${readyAt}`,
    `COMMENT ON INDEX ${schema}.deliveries_ready_lanes_idx IS 'For claims of unordered deliveries: the tenants and lanes in which something is due'`,

    `CREATE INDEX deliveries_ready_keys_idx ON ${schema}.deliveries (channel, tenant, lane, ordering_key)
  WHERE ordering_key IS NOT NULL AND (${pending} AND due_at <= ${readyAt} OR blocks_key)`,
    `COMMENT ON INDEX ${schema}.deliveries_ready_keys_idx IS 'For claims of ordered deliveries: the tenants, lanes and keys in which something is due, or a cancelled delivery has to be released'`,

    `CREATE INDEX deliveries_scheduled_idx ON ${schema}.deliveries (channel, due_at)
  WHERE due_at > ${readyAt} AND ${pending} AND NOT parked AND (lane <> '' OR ordering_key IS NOT NULL)`,
    `COMMENT ON INDEX ${schema}.deliveries_scheduled_idx IS 'For workers: retries and scheduled deliveries with a lane or an ordering key, until they are due and get their ready_at'`,
  ],
};
