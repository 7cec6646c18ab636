import type { TestDatabase } from '../../../support/test-database';

/**
 * Adds the rows `from` to `to` of each kind: as many for one large tenant, lane, key or sender as for small ones with
 * two rows each. Nothing of it is due or past its retention.
 *
 * @param endpoint of the tenant `large`
 */
export async function addLopsidedRows(
  database: TestDatabase,
  endpoint: string,
  from: number,
  to: number,
): Promise<void> {
  const columns =
    'id, event_id, channel, destination, payload, lane, tenant, ordering_key, ordinal, dedupe_key, status, last_error, due_at, created_at, settled_at';
  await database.query(`
    CREATE TEMPORARY TABLE made AS
    SELECT n, is_large, owner, CASE WHEN is_large THEN '${endpoint}' ELSE md5(owner)::uuid END AS endpoint, at,
           (lpad(to_hex((extract(epoch FROM at) * 1000)::bigint), 12, '0') || '70008' || right(md5(owner || n), 15))::uuid AS id,
           CASE n % 4 WHEN 0 THEN 'failed' WHEN 1 THEN 'pending' ELSE 'succeeded' END AS status
      FROM generate_series(${from}, ${to}) n, unnest('{true,false}'::boolean[]) is_large,
           LATERAL (SELECT CASE WHEN is_large THEN 'large' ELSE 'small' || (n + 1) / 2 END AS owner,
                           now() - interval '1 hour' + n * interval '1 ms' AS at) o;

    INSERT INTO deliveries.webhook_endpoints (id, tenant, event_types, schemes, sealed, created_at)
    SELECT DISTINCT endpoint, owner, '{*}'::text[], '{standard}'::text[], '{}'::jsonb, now() FROM made WHERE NOT is_large;
    INSERT INTO deliveries.webhook_messages (tenant, id, type, deliveries, key, subject, body)
    SELECT owner, id, 'order.paid', ARRAY[id], 'key ' || n, owner, 'x' FROM made;
    INSERT INTO deliveries.webhook_attempts (endpoint_id, message_id, started_at) SELECT endpoint, id, at FROM made;
    INSERT INTO deliveries.events (id, type, payload, delivery_ids, occurred_at) SELECT id, 'delivery_enqueued', '{}', ARRAY[id], at FROM made;
    INSERT INTO deliveries.deliveries (${columns})
    SELECT id, id, 'webhooks', 'endpoint ' || endpoint, jsonb_build_object('message', id), endpoint, owner, NULL, NULL, NULL, status,
           CASE WHEN status <> 'succeeded' THEN 'http_500' END, at + interval '1 day', at, CASE WHEN status <> 'pending' THEN at END FROM made;
    INSERT INTO deliveries.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
    SELECT id, 1, at, at, 'retried', 'http_500' FROM made;
    INSERT INTO deliveries.delivery_receivers (channel, lane, tenant, last_success_at)
    SELECT DISTINCT 'webhooks', endpoint::text, owner, now() FROM made WHERE NOT is_large;
    INSERT INTO deliveries.delivery_counts (channel, lane, at) SELECT DISTINCT 'webhooks', endpoint::text, now() FROM made WHERE NOT is_large;

    -- The large key sleeps behind its first delivery, which has failed. The small ones are done.
    INSERT INTO deliveries.deliveries (${columns}, asleep)
    SELECT gen_random_uuid(), id, 'parcels', 'depot', '{}', '', '', owner, n - 1000000, owner || n,
           CASE WHEN NOT is_large THEN 'succeeded' WHEN n = 1 THEN 'failed' ELSE 'pending' END, NULL, at, at,
           CASE WHEN NOT is_large OR n = 1 THEN at END, CASE WHEN is_large THEN n > 1 END FROM made;
    INSERT INTO deliveries.delivery_orderings (channel, ordering_key, last_ordinal, last_taken, last_recorded_at)
    SELECT DISTINCT 'parcels', owner, 0, 1, now() FROM made ON CONFLICT DO NOTHING;

    INSERT INTO deliveries.webhook_receipts (source, message_id, forget_at) SELECT owner, 'id ' || n, now() + interval '1 day' FROM made;
    INSERT INTO deliveries.webhook_inbox (id, source, deliveries, storage_key, body, look_at)
    SELECT id, owner, ARRAY[id], 'storage-1', 'x', now() + interval '1 day' FROM made;
    DROP TABLE made`);
}
