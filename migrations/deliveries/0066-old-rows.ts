import type { MigrationStep } from './step';

/**
 * Converts three kinds of rows that earlier releases wrote. It reads `deliveries` in full, but locks only the rows that
 * it converts, so it must stay a step without table locks.
 */
export const oldRowsStep: MigrationStep = {
  version: 66,
  name: 'DeliveriesConvertOldRows1770336000000',
  up: (schema) => [
    // Up to 1.9.0, `WebhookEndpoints` put a message into its delivery, and copied it at the first attempt. The lock
    // waits for a purge, which would not see the copy. A tenant without the endpoint may have been forgotten.
    `INSERT INTO ${schema}.webhook_messages (tenant, id, type, deliveries, body)
SELECT d.tenant, d.id, d.payload->>'type', ARRAY[d.id], decode(d.payload->>'sealedBody', 'base64')
  FROM ${schema}.deliveries d
 WHERE d.channel = 'webhooks' AND d.status <> 'succeeded' AND d.recipient IS NOT NULL AND d.payload ? 'sealedBody'
   AND EXISTS (SELECT FROM ${schema}.webhook_endpoints e WHERE e.tenant = d.tenant AND e.id::text = d.lane)
   AND NOT EXISTS (SELECT FROM ${schema}.webhook_messages m WHERE m.tenant = d.tenant AND m.id = d.id)
 ORDER BY d.id
   FOR KEY SHARE OF d
ON CONFLICT DO NOTHING`,

    // Up to 1.3.0, most emails of handlers had no lane. Failed and cancelled ones can still be retried.
    `UPDATE ${schema}.deliveries SET lane = split_part(destination, ' ', 1), tenant = split_part(destination, ' ', 1)
 WHERE channel = 'email.handlers' AND lane = '' AND status <> 'succeeded'`,

    // Up to 1.0.0-rc.1, a hold named its tenant, which would outlive the tenant's erasure.
    `UPDATE ${schema}.delivery_lanes SET tenant = '' WHERE tenant <> ''`,
  ],
};
