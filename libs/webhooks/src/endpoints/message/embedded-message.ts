import type { QueueSeam } from '../../../../queue/src';

/*
 * A stored delivery of 1.9.0 or earlier can have its message in the payload, as `sealedBody`. Migration 66 copies those
 * messages to `webhook_messages`, but a process of 1.9.0 can store more during a deployment or after a rollback.
 */

/** The statement timeout for copying one message. */
const copyTimeoutMs = 5_000;

/**
 * The lock waits for a concurrent purge, which would not see the new row. Nothing is copied for a forgotten tenant,
 * which has no endpoints. $1 delivery id
 */
const copyMessageSql = (schema: string): string => `
INSERT INTO ${schema}.webhook_messages (tenant, id, type, deliveries, body)
SELECT d.tenant, d.id, d.payload->>'type', ARRAY[d.id], decode(d.payload->>'sealedBody', 'base64')
  FROM ${schema}.deliveries d
 WHERE d.id = $1
   AND EXISTS (SELECT FROM ${schema}.webhook_endpoints e WHERE e.tenant = d.tenant AND e.id::text = d.lane)
   FOR KEY SHARE OF d
ON CONFLICT DO NOTHING`;

/** Whether a delivery's payload contains its message. */
export const hasEmbeddedMessage = (payload: unknown): boolean => 'sealedBody' in Object(payload);

/** Copies the message in a delivery's payload to the message log, from where it is sent like any other. */
export async function copyEmbeddedMessage({ database, schema }: QueueSeam, deliveryId: string): Promise<void> {
  await database.transaction((run) => run(copyMessageSql(schema), [deliveryId]), copyTimeoutMs);
}
