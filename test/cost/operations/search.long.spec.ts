import { createHash } from 'node:crypto';
import type { SearchOptions } from 'nest-deliveries';
import { useApp } from '../../support/fixture';
import { stopAutovacuum } from '../../support/test-database';
import { until } from '../../support/until';
import { newKeyring, oneEventType, startWebhooksApp } from '../../support/webhooks/webhooks-app';

const { database } = useApp({ database: 'shared' });
let oldest: string;

/**
 * 100,000 messages of 500 customers, half of them of `cust-0`. The oldest one has a rare type. Every 49th has the
 * subject `shared`.
 */
beforeAll(async () => {
  // As in a real database, the key is known before the data exists. An unknown one is tried on the data at the start.
  await (
    await startWebhooksApp(database.url, { keyring: newKeyring(), eventTypes: oneEventType }, { workers: 0 })
  ).close();
  await database.query(stopAutovacuum);
  await database.query(`
    CREATE TEMPORARY TABLE made AS
    SELECT n, tenant, md5(tenant)::uuid AS endpoint, at,
           (lpad(to_hex((extract(epoch FROM at) * 1000)::bigint + n), 12, '0') || '70008' || right(md5(n::text), 15))::uuid AS id
      FROM generate_series(1, 100000) n,
           LATERAL (SELECT now() - interval '1 day' AS at, 'cust-' || CASE n % 2 WHEN 0 THEN 0 ELSE n / 2 % 500 END AS tenant) t;
    INSERT INTO deliveries.webhook_endpoints (id, tenant, description, event_types, schemes, sealed, created_at)
    SELECT DISTINCT endpoint, tenant, 'ERP', '{*}'::text[], '{standard}'::text[], '{}'::jsonb, at FROM made;
    INSERT INTO deliveries.webhook_messages (tenant, id, type, deliveries, key, subject, body)
    SELECT tenant, id, CASE n WHEN 1 THEN 'rare' ELSE 'type.' || n % 7 END, ARRAY[id], 'key-' || n,
           CASE WHEN n % 49 = 0 THEN 'shared' ELSE 'ord_' || n END, repeat('x', 400)::bytea FROM made;
    INSERT INTO deliveries.deliveries (id, event_id, channel, destination, payload, lane, tenant, status, due_at, created_at, settled_at)
    SELECT id, id, 'webhooks', 'endpoint', jsonb_build_object('message', id), endpoint, tenant, 'succeeded', at, at, at FROM made;
    INSERT INTO deliveries.events (id, type, payload, delivery_ids, occurred_at) SELECT id, 'delivery_enqueued', '{}', ARRAY[id], at FROM made;
    INSERT INTO deliveries.delivery_receivers (channel, lane, tenant, last_success_at) SELECT DISTINCT 'webhooks', endpoint::text, tenant, now() FROM made;
    DROP TABLE made;
    ANALYZE`);
  const [row] = await database.query<{ id: string }>(`SELECT id FROM deliveries.webhook_messages WHERE type = 'rare'`);
  oldest = `msg_${row!.id.replaceAll('-', '')}`;
}, 120_000);

/** Small tables of which a start reads about 120 buffers, depending on how far its background work gets. */
const tablesOfStart = [
  'delivery_applications',
  'delivery_environment',
  'delivery_handlers',
  'delivery_processes',
  'delivery_retentions',
  'event_schedules',
  'schema_migrations',
];

/** The hits of a search in a new application, and the buffers of tables and indexes that it reads. */
async function measure(text: string, options: SearchOptions = {}): Promise<{ hits: number; buffers: number }> {
  await database.query('SELECT pg_stat_force_next_flush()');
  await database.query('SELECT pg_stat_reset()');
  const webhooks = { keyring: newKeyring(), eventTypes: oneEventType };
  const app = await startWebhooksApp(database.url, webhooks, { workers: 0, cleanUpInterval: false, metrics: false });
  const hits = await app.operations.search(text, options);
  await app.close();
  // A connection reports its statistics when it ends.
  const connected = `SELECT FROM pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend'`;
  await until('all connections have ended', async () => (await database.query(connected)).length === 1);
  const [row] = await database.query<{ buffers: number }>(
    `SELECT sum(heap_blks_hit + heap_blks_read + idx_blks_hit + idx_blks_read)::integer AS buffers
       FROM pg_statio_user_tables WHERE relname <> ALL ($1)`,
    [tablesOfStart],
  );
  return { hits: hits.length, buffers: row!.buffers };
}

// Without an exact receiver, the names of the 500 receivers are compared, which takes 1,000 buffers once a minute.
it.each<[kind: string, text: () => string, options: SearchOptions, hits: number, most: number]>([
  ['a message id', () => oldest, {}, 1, 200],
  ['an unknown id', () => createHash('md5').update('unknown').digest('hex'), {}, 0, 1_900],
  ['a subject', () => 'ord_3', {}, 1, 1_900],
  ['a subject of all customers', () => 'shared', {}, 20, 9_000],
  ['a subject of one customer', () => 'shared', { customer: 'cust-0' }, 20, 700],
  ['a key', () => 'key-3', {}, 1, 1_900],
  ['a rare event type', () => 'rare', {}, 1, 1_900],
  ['a common event type', () => 'type.3', {}, 20, 1_900],
  ['an event type of a small customer', () => 'type.3', { customer: 'cust-7' }, 14, 700],
  ['a rare event type of a large customer', () => 'rare', { customer: 'cust-0' }, 1, 700],
  ['a large customer', () => 'cust-0', {}, 21, 700],
  ['a small customer with similar names', () => 'cust-1', {}, 26, 700],
  ['the name of a receiver', () => 'cust-7: ERP', {}, 1, 400],
  ['an unknown text, also in recipients', () => 'nothing', { recipients: true }, 0, 2_400],
])('a search for %s reads few buffers among 100,000 messages', async (_, text, options, hits, most) => {
  const found = await measure(text(), options);
  expect(found.hits).toBe(hits);
  expect(found.buffers).toBeLessThan(most);
});
