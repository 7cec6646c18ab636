import { validate } from 'uuid';
import {
  type CallerTransaction,
  GuardedStatement,
  inSubjectKeys,
  isOpen,
  NamedSql,
  webhooksChannel,
} from '../../../../queue/src';

/** A delivery that the purge of a recipient has found. */
interface PurgedDelivery {
  readonly tenant: string;
  readonly message: string | null;
  readonly ordered: boolean;
}

/**
 * Deletes the deliveries of a tenant or an endpoint. It matches by tenant and lane, because deliveries of
 * `Webhooks.publish` have no recipient. Their ordering keys belong to one endpoint, so they are deleted whole. If any
 * delivery has another kind of ordering key (`ordered`), nothing is deleted.
 *
 * `$tenant` or `$endpoint` may be null.
 */
const purgeDeliveriesSql = new NamedSql(
  ['token', 'channel', 'tenant', 'endpoint'],
  (schema) => `found AS MATERIALIZED (
  SELECT d.id, coalesce(NOT (${inSubjectKeys('d', 'd.lane')}), false) AS ordered, d.tenant,
         d.payload->>'message' AS message
    FROM ${schema}.deliveries d
   WHERE d.channel = $channel::text AND ($tenant::text IS NULL OR d.tenant = $tenant::text)
     AND ($endpoint::text IS NULL OR d.lane = $endpoint::text)
     AND ${isOpen('$token')}
   ORDER BY d.id
     FOR UPDATE
), erased AS (
  DELETE FROM ${schema}.deliveries d
   WHERE d.id = ANY (ARRAY (SELECT id FROM found)) AND NOT EXISTS (SELECT FROM found WHERE found.ordered)
)`,
);

/** Builds the statement that runs {@link purgeDeliveriesSql} in the caller's transaction. */
const purgeDeliveriesStatement = (schema: string): GuardedStatement =>
  new GuardedStatement(purgeDeliveriesSql.text(schema), { rows: 'SELECT tenant, message, ordered FROM found' });

/**
 * Deletes the attempts of a tenant or an endpoint, and the messages that were sent to no other endpoint.
 *
 * `$endpoint` may be null. `$messageIds` are the messages of the deliveries that were just deleted.
 */
const purgeMessagesSql = new NamedSql(
  ['token', 'tenant', 'endpoint', 'messageIds'],
  (schema) => `own AS MATERIALIZED (
  SELECT e.id FROM ${schema}.webhook_endpoints e WHERE e.tenant = $tenant::text
), attempts AS (
  DELETE FROM ${schema}.webhook_attempts a
   WHERE a.endpoint_id = ANY (ARRAY (SELECT id FROM own WHERE $endpoint::text IS NULL OR id::text = $endpoint::text))
     AND ${isOpen('$token')}
  RETURNING a.message_id
), messages AS (
  DELETE FROM ${schema}.webhook_messages m
   WHERE m.tenant = $tenant::text AND ${isOpen('$token')}
     AND NOT EXISTS (SELECT FROM ${schema}.deliveries d WHERE d.id = ANY (m.deliveries))
     AND ($endpoint::text IS NULL OR (
           m.id IN (SELECT unnest($messageIds::text::uuid[]) UNION SELECT message_id FROM attempts)
           AND NOT EXISTS (SELECT FROM own JOIN ${schema}.webhook_attempts a ON a.endpoint_id = own.id
                            WHERE a.message_id = m.id AND own.id::text <> $endpoint::text)))
)`,
);

/** Builds the statement that runs {@link purgeMessagesSql} in the caller's transaction. */
const purgeMessagesStatement = (schema: string): GuardedStatement =>
  new GuardedStatement(purgeMessagesSql.text(schema));

/** Selects the tenant that owns an endpoint. $2 endpoint */
const endpointOwnerStatement = (schema: string): GuardedStatement =>
  new GuardedStatement(`owner AS (SELECT e.tenant FROM ${schema}.webhook_endpoints e WHERE e.id = $2::text::uuid)`, {
    rows: `SELECT tenant FROM owner WHERE ${isOpen()}`,
  });

/**
 * Deletes the deliveries, messages and attempts of a tenant or an endpoint, in the caller's transaction.
 *
 * @param recipient `{ tenant }`, `{ endpointId }` or both. Any other value matches nothing
 * @returns the number of deliveries
 */
export async function purgeWebhooks(joined: CallerTransaction, schema: string, recipient: unknown): Promise<number> {
  const { tenant, endpointId, ...others } = Object(recipient) as Record<string, unknown>;
  const identifiers = [tenant, endpointId].filter((identifier) => identifier !== undefined);
  const isValidRecipient = identifiers.length > 0 && identifiers.every((identifier) => typeof identifier === 'string');
  if (!isValidRecipient || Object.keys(others).length > 0) return 0;
  const { token } = joined;
  const values = purgeDeliveriesSql.values({
    token,
    channel: webhooksChannel,
    tenant: tenant ?? null,
    endpoint: endpointId ?? null,
  });
  const erased = await joined.query<PurgedDelivery>(purgeDeliveriesStatement(schema), values);
  if (erased.some(({ ordered }) => ordered)) return 0;
  const [endpoint] = validate(endpointId)
    ? await joined.query<{ tenant: string }>(endpointOwnerStatement(schema), [token, endpointId])
    : [];
  const messages = endpointId === undefined ? [] : erased.map(({ message }) => message).filter(validate);
  const purgedTenant = tenant ?? endpoint?.tenant ?? erased[0]?.tenant ?? null;
  const messageValues = purgeMessagesSql.values({
    token,
    tenant: purgedTenant,
    endpoint: endpointId ?? null,
    messageIds: `{${messages.join()}}`,
  });
  await joined.query(purgeMessagesStatement(schema), messageValues);
  return erased.length;
}
