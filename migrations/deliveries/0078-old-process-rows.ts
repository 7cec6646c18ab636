import type { MigrationStep } from './step';

/**
 * Converts the rows that only processes of 1.9.0 have written or needed. It reads `deliveries` in full, but locks only
 * the rows that it converts, so it must stay a step without table locks.
 *
 * From this version on, the functions come from `migrations/functions`.
 */
export const oldProcessRowsStep: MigrationStep = {
  version: 78,
  name: 'DeliveriesConvertRowsOfOldProcesses1771372800000',
  // The functions that later steps install for their triggers may call these.
  functions: ['caller', 'caller_may_report'],
  up: (schema) => [
    // As in step 66, for the webhooks that 1.9.0 has stored since, with their message in the delivery.
    `INSERT INTO ${schema}.webhook_messages (tenant, id, type, deliveries, body)
SELECT d.tenant, d.id, d.payload->>'type', ARRAY[d.id], decode(d.payload->>'sealedBody', 'base64')
  FROM ${schema}.deliveries d
 WHERE d.channel = 'webhooks' AND d.status <> 'succeeded' AND d.recipient IS NOT NULL AND d.payload ? 'sealedBody'
   AND EXISTS (SELECT FROM ${schema}.webhook_endpoints e WHERE e.tenant = d.tenant AND e.id::text = d.lane)
   AND NOT EXISTS (SELECT FROM ${schema}.webhook_messages m WHERE m.tenant = d.tenant AND m.id = d.id)
 ORDER BY d.id
   FOR KEY SHARE OF d
ON CONFLICT DO NOTHING`,

    // A delivery that lost its dedupe key got its end as a deadline, so that 1.9.0 refused to retry it.
    `UPDATE ${schema}.deliveries SET deadline = NULL
 WHERE channel IN ('handlers', 'email.handlers') AND status IN ('failed', 'cancelled')
   AND dedupe_key IS NULL AND dedupe_digest IS NOT NULL AND deadline = settled_at`,

    // As in step 69, for the applications that have since started only with 1.9.0, which leaves no such row.
    `INSERT INTO ${schema}.delivery_applications
SELECT application, coalesce(application_schema, ''), may_send AND channels <> '{}' FROM ${schema}.delivery_processes
ON CONFLICT DO NOTHING`,
    `INSERT INTO ${schema}.delivery_applications
SELECT application, '*', false FROM ${schema}.delivery_retentions
 WHERE application NOT IN (SELECT application FROM ${schema}.delivery_applications) GROUP BY application
ON CONFLICT DO NOTHING`,

    `DROP FUNCTION ${schema}.noted_purges`,
  ],
};
