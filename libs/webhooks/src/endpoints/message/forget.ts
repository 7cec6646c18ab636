import { NIL } from 'uuid';
import {
  eraseOwnedEvents,
  NamedSql,
  paceKeys,
  type SqlRunner,
  tenantActions,
  webhooksChannel,
} from '../../../../queue/src';
import { type AttemptKey, forceIndexScansSql, lowestAttemptKey, lastOfAttemptsSql } from './batches';
import type { TenantTables } from './tenant-tables';

/** How many rows one transaction deletes when a tenant is erased. */
const batchSize = 1_000;

/** Deletes a tenant's endpoints. It runs first, so that nothing new is published. $1 tenant */
const deleteEndpointsSql = (schema: string): string => `
DELETE FROM ${schema}.webhook_endpoints WHERE tenant = $1 RETURNING id::text AS lane`;

/**
 * Deletes a batch of a tenant's deliveries in the stored format of 0.1.0. They contain their body, and may have no row
 * in `webhook_messages`. $1 tenant
 */
const deleteWithBodySql = (schema: string): string => `
DELETE FROM ${schema}.deliveries WHERE id = ANY (ARRAY (
  SELECT d.id FROM ${schema}.deliveries d
   WHERE d.recipient @> jsonb_build_object('tenant', $1::text) AND d.channel = '${webhooksChannel}' LIMIT ${batchSize}))
RETURNING lane`;

/** Selects the next batch of a tenant's messages to erase. $1 tenant · $2 after this message */
const nextMessagesSql = (schema: string): string => `
SELECT m.id, m.deliveries, m.outcomes FROM ${schema}.webhook_messages m
 WHERE m.tenant = $1 AND m.id > $2::uuid
 ORDER BY m.id LIMIT ${batchSize}`;

/**
 * Locks the deliveries of the next batch of messages. Clean-up also locks deliveries before their messages.
 *
 * $1 tenant · $2 after this message
 */
const lockDeliveriesSql = (schema: string): string => `
SELECT count(*) FROM (
  SELECT FROM ${schema}.deliveries d
   WHERE d.id = ANY (ARRAY (SELECT unnest(m.deliveries) FROM (${nextMessagesSql(schema)}) m))
   ORDER BY d.id FOR UPDATE) locked`;

/**
 * Deletes messages with their deliveries, and returns the endpoints that they were sent to. The outcome of an attempt
 * in flight is dropped. $1 tenant · $2 after this message
 */
const deleteMessagesSql = (schema: string): string => `
WITH gone AS MATERIALIZED (${nextMessagesSql(schema)} FOR UPDATE
), deliveries AS (
  DELETE FROM ${schema}.deliveries d WHERE d.id = ANY (ARRAY (SELECT unnest(gone.deliveries) FROM gone))
  RETURNING d.lane
), messages AS (
  DELETE FROM ${schema}.webhook_messages m WHERE m.tenant = $1 AND m.id = ANY (ARRAY (SELECT id FROM gone))
)
SELECT (SELECT id FROM gone ORDER BY id OFFSET ${batchSize - 1}) AS last,
       to_jsonb(ARRAY (SELECT lane FROM deliveries
                       UNION SELECT o.value->>0 FROM gone, jsonb_each(gone.outcomes) o)) AS lanes`;

/** Deletes what the queue knows about the tenant's endpoints as receivers, including removed ones. $1 tenant */
const deleteReceiversSql = (schema: string): string => `
DELETE FROM ${schema}.delivery_receivers WHERE channel = '${webhooksChannel}' AND tenant = $1 RETURNING lane`;

/** Selects the endpoint ids that no endpoint has now, since another tenant may have reused one. $1 lanes */
const unusedEndpointIdsSql = (schema: string): string => `
WITH ids AS MATERIALIZED (SELECT lane::uuid AS id FROM unnest($1::text[]) AS lane
                           WHERE lane ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$')
SELECT ids.id FROM ids WHERE (SELECT count(*) FROM ${schema}.webhook_endpoints e WHERE e.id = ids.id) = 0`;

/** Deletes a batch of an erased endpoint's attempts. */
const deleteAttemptsSql = new NamedSql(
  ['endpoint', 'afterMessage', 'afterAt'],
  (schema) => `
WITH old AS MATERIALIZED (
  SELECT a.ctid, a.endpoint_id, a.message_id, a.started_at FROM ${schema}.webhook_attempts a
   WHERE a.endpoint_id = $endpoint AND (a.message_id, a.started_at) > ($afterMessage::uuid, $afterAt::timestamptz)
   ORDER BY a.message_id, a.started_at LIMIT ${batchSize}
), deleted AS (
  DELETE FROM ${schema}.webhook_attempts a WHERE a.ctid = ANY (ARRAY (SELECT ctid FROM old))
)
${lastOfAttemptsSql(batchSize)}`,
);

/** Deletes the queue's counts, holds, outages and receiver records of erased endpoints. $1 endpoints */
const deleteLaneHistorySql = (schema: string): string => `
WITH counts AS (DELETE FROM ${schema}.delivery_counts WHERE channel = '${webhooksChannel}' AND lane = ANY ($1::text[])),
     lanes AS (DELETE FROM ${schema}.delivery_lanes WHERE channel = '${webhooksChannel}' AND lane = ANY ($1::text[])),
     outages AS (DELETE FROM ${schema}.delivery_outages
                  WHERE channel = '${webhooksChannel}' AND lane = ANY ($1::text[]))
DELETE FROM ${schema}.delivery_receivers WHERE channel = '${webhooksChannel}' AND lane = ANY ($1::text[])`;

/** Deletes the rate limits of an erased tenant and its endpoints. $1 the ids of the limits */
const deleteRateLimitsSql = (schema: string): string =>
  `DELETE FROM ${schema}.webhook_paces WHERE id = ANY ($1::text[])`;

/** Removes the tenant from the events about its failing and disabled endpoints. $1 tenant */
const anonymizeEventsSql = (schema: string): string => `
UPDATE ${schema}.events e SET payload = e.payload - 'tenant'
 WHERE starts_with(e.type, 'webhook_endpoint_') AND e.payload->>'tenant' = $1`;

/**
 * Deletes everything that is stored for a tenant, in short transactions that read only its own rows. Each batch
 * continues where the last one ended, since deleted rows stay in an index until VACUUM. Attempts that end during the
 * call are left to clean-up.
 */
export async function forgetTenant({ database, schema }: TenantTables, tenant: string): Promise<void> {
  const transaction = <T>(work: (run: SqlRunner) => Promise<T>): Promise<T> =>
    database.transaction(async (run) => {
      await run(forceIndexScansSql);
      return work(run);
    });
  const rows: SqlRunner = (sql, values) => transaction((run) => run(sql, values));
  const lanes = new Set<string>();
  const deleteByTenant = async (text: string): Promise<number> => {
    const deleted = await rows<{ lane: string }>(text, [tenant]);
    for (const { lane } of deleted) lanes.add(lane);
    return deleted.length;
  };

  await deleteByTenant(deleteEndpointsSql(schema));
  let deletedCount: number;
  do {
    deletedCount = await deleteByTenant(deleteWithBodySql(schema));
  } while (deletedCount === batchSize);
  for (let after: string | null = NIL; after !== null;) {
    const values: unknown[] = [tenant, after];
    const batches = await transaction(async (run) => {
      await run(lockDeliveriesSql(schema), values);
      return run<{ last: string | null; lanes: string[] }>(deleteMessagesSql(schema), values);
    });
    const batch = batches[0]!;
    for (const lane of batch.lanes) lanes.add(lane);
    after = batch.last;
  }
  await deleteByTenant(deleteReceiversSql(schema));

  const unusedIds = await rows<{ id: string }>(unusedEndpointIdsSql(schema), [[...lanes]]);
  const endpoints = unusedIds.map(({ id }) => id);
  for (const endpoint of endpoints) {
    for (let after: AttemptKey | undefined = lowestAttemptKey; after;) {
      const [last]: AttemptKey[] = await rows(deleteAttemptsSql, {
        endpoint,
        afterMessage: after.message_id,
        afterAt: after.started_at,
      });
      after = last;
    }
  }
  await rows(deleteLaneHistorySql(schema), [endpoints]);
  const tenantKeys = tenantActions.map((action) => paceKeys.tenantAction(action, tenant));
  await rows(deleteRateLimitsSql(schema), [[...endpoints.map(paceKeys.lane), ...tenantKeys]]);
  await eraseOwnedEvents(schema, tenant, transaction);
  await rows(anonymizeEventsSql(schema), [tenant]);
}
