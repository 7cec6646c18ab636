import type { TestDatabase } from '../../support/test-database';

/** Which deliveries {@link addUnrelatedRows} adds. Each has a number, from which its kind and status follow. */
export interface UnrelatedRows {
  readonly from: number;
  readonly count: number;
  /**
   * - `calm`: all have succeeded, and none has a dedupe key
   * - `ended`: half have succeeded, and half have failed
   * - `troubled`: one in seven has failed and two wait, and the endpoints of waiting webhooks are down and on hold
   * - `dominant`: like `troubled`, but half of the webhooks are for the tenant `large`
   */
  readonly mix: 'calm' | 'ended' | 'troubled' | 'dominant';
  /** An SQL interval. Default: two hours. */
  readonly age?: string;
}

/** SQL for a UUID of version 7 with this time. */
export const uuidAt = (time: string, seed: string): string =>
  `(lpad(to_hex((date_part('epoch', ${time}) * 1000)::bigint), 12, '0') || '70008' || left(md5(${seed}), 15))::uuid`;

/** Lanes of the application in `shop.ts`, and its two other channels. Webhooks have the most tables. */
const kinds = 'webhooks,plain,webhooks,keys,webhooks,latest-keys,webhooks,email-queue,webhooks,parcels,webhooks,paused';

/** Long names fill many pages of an index with few rows, so that a walk through it shows. */
const longName = (seed: string): string => `repeat(md5(${seed}), 3)`;

const planSql = ({ from, count, mix, age = '2 hours' }: UnrelatedRows, largeEndpoint: string): string => `
CREATE TEMPORARY TABLE planned ON COMMIT DROP AS
SELECT n, at, kind, status, name, customer, endpoint, channel, lane,
       ${uuidAt('at', `'delivery' || n`)} AS id,
       ${uuidAt('at', `'event' || n`)} AS event_id,
       CASE kind WHEN 'keys' THEN 'keys/' WHEN 'latest-keys' THEN 'latest only:latest-keys/' END || name AS ordering_key,
       kind = 'webhooks' AND status = 'pending' AS is_held
  FROM generate_series(${from}, ${from + count - 1}) n,
       LATERAL (
         SELECT now() - interval '${age}' + n % 100000 * interval '10 ms' AS at,
                ${longName('n::text')} AS name,
                ('{${kinds}}'::text[])[n % 12 + 1] AS kind,
                CASE WHEN ${mix === 'ended'} THEN ('{succeeded,failed}'::text[])[n / 12 % 2 + 1]
                     WHEN ${mix === 'calm'} OR n % 7 > 2 THEN 'succeeded' WHEN n % 7 = 0 THEN 'failed' ELSE 'pending' END AS status,
                CASE WHEN ${mix === 'dominant'} AND n % 4 = 0 THEN 'large' ELSE ${longName(`'customer' || n / 6`)} END AS customer) a,
       LATERAL (
         SELECT CASE WHEN customer = 'large' AND status <> 'pending' THEN '${largeEndpoint}'
                     ELSE ${uuidAt(`timestamptz '2020-01-01'`, 'customer')} END AS endpoint) b,
       LATERAL (
         SELECT CASE WHEN kind IN ('webhooks', 'parcels') THEN kind WHEN kind = 'email-queue' THEN 'email.handlers' ELSE 'handlers' END AS channel,
                CASE kind WHEN 'webhooks' THEN endpoint::text WHEN 'parcels' THEN '' ELSE kind END AS lane) c`;

const deliveriesSql = ({ mix }: UnrelatedRows): string => `
INSERT INTO events (id, type, payload, delivery_ids, occurred_at)
SELECT event_id, 'paid', jsonb_build_object('id', n), ARRAY[id], at FROM planned;

INSERT INTO deliveries (id, event_id, channel, lane, tenant, destination, recipient, payload, status, ordering_key, ordinal,
                        dedupe_key, attempts, last_error, due_at, created_at, waiting_since, settled_at, parked)
SELECT id, event_id, channel, lane, CASE kind WHEN 'webhooks' THEN customer ELSE lane END,
       CASE kind WHEN 'webhooks' THEN 'endpoint ' || lane WHEN 'parcels' THEN 'depot' WHEN 'plain' THEN 'plain (paid)'
                 WHEN 'paused' THEN 'paused (idled)' WHEN 'email-queue' THEN 'email-queue (email_queue:mail)'
                 ELSE kind || ' (imported)' END,
       CASE WHEN kind NOT IN ('webhooks', 'keys') THEN jsonb_build_object('person', n) END,
       jsonb_build_object('message', id), status, ordering_key, CASE WHEN ordering_key IS NOT NULL THEN 1 END,
       CASE WHEN kind = 'parcels' AND ${mix !== 'calm'} THEN name END, 1, CASE WHEN status <> 'succeeded' THEN '503' END,
       CASE WHEN status = 'pending' AND kind <> 'paused' THEN at + interval '1 day' ELSE at END, at, at,
       CASE WHEN status <> 'pending' THEN at END, is_held
  FROM planned;

INSERT INTO delivery_attempts SELECT id, 1, at, at, 'retried', '503' FROM planned WHERE status <> 'succeeded';
INSERT INTO delivery_subjects SELECT event_id, '00000000-0000-0000-0000-000000000000', 'subject', name FROM planned;
INSERT INTO delivery_causes SELECT event_id, ${uuidAt('at', `'cause' || n`)}, id FROM planned;
INSERT INTO delivery_orderings SELECT channel, ordering_key, 1, 1, at FROM planned WHERE ordering_key IS NOT NULL;
INSERT INTO delivery_removals (event_id, removed_at) SELECT event_id, at FROM planned WHERE n % 2 = 0;
INSERT INTO delivery_repeats
SELECT event_id, id, 'handlers', 'plain', id, hashed_recipient(jsonb_build_object('person', n)) FROM planned WHERE n % 3 = 0;
INSERT INTO delivery_purges (channel, recipient, purged_at)
SELECT 'handlers', jsonb_build_object('person', n), at FROM planned WHERE n % 10 = 0;
INSERT INTO queued_emails SELECT event_id, 'x' FROM planned WHERE kind = 'email-queue' AND status <> 'succeeded';
INSERT INTO webhook_receipts SELECT 'shop', name, at + interval '35 days' FROM planned;
INSERT INTO webhook_inbox SELECT id, 'shop', ARRAY[id], 'storage-1', 'x', at, at + interval '1 day' FROM planned WHERE status <> 'succeeded'`;

const webhooksSql = (largeEndpoint: string): string => `
DELETE FROM planned WHERE kind <> 'webhooks';
INSERT INTO webhook_messages SELECT customer, id, 'order.paid', ARRAY[id], name, 'x', name FROM planned;
INSERT INTO webhook_attempts SELECT endpoint, id, at, 10, CASE status WHEN 'succeeded' THEN 200 ELSE 503 END FROM planned;
INSERT INTO webhook_endpoints (id, tenant, event_types, schemes, sealed, created_at)
SELECT DISTINCT ON (endpoint) endpoint, customer, '{order.paid}'::text[], e.schemes, e.sealed, at
  FROM planned JOIN webhook_endpoints e ON e.id = '${largeEndpoint}'
    ON CONFLICT DO NOTHING;
INSERT INTO webhook_paces (id, next_at) SELECT lane, at FROM planned ON CONFLICT DO NOTHING;
INSERT INTO delivery_waitlists (id, rate_key, delivery_id, queued_at, due_at)
SELECT gen_random_uuid(), 'tenant other ' || lane, gen_random_uuid(), at, now() + interval '3 hours' FROM planned;
INSERT INTO delivery_lanes (channel, lane, held_since, held_until, turn_at, look_at)
SELECT channel, lane, at, later, later, later FROM planned, LATERAL (SELECT at + interval '3 hours' AS later) l WHERE is_held
    ON CONFLICT DO NOTHING;
INSERT INTO delivery_receivers (channel, lane, tenant, failing_since, failures, last_failure_at, last_retry_at, last_error)
SELECT channel, lane, customer, at, 10, now(), now(), '503' FROM planned WHERE is_held ON CONFLICT DO NOTHING;
INSERT INTO delivery_receivers (channel, lane, tenant, last_success_at) SELECT channel, lane, customer, at FROM planned ON CONFLICT DO NOTHING;
INSERT INTO delivery_counts (channel, lane, at, succeeded) SELECT channel, lane, date_trunc('hour', at), 1 FROM planned ON CONFLICT DO NOTHING`;

/** Skips triggers, which would take most of the time. */
const inSchemaSql = 'SET LOCAL search_path = deliveries; SET LOCAL session_replication_role = replica';

/**
 * Adds deliveries of other orders, people and customers, with their rows in all other tables. No worker may take any.
 *
 * @param largeEndpoint the id of an endpoint of the tenant `large`
 */
export async function addUnrelatedRows(
  database: TestDatabase,
  rows: UnrelatedRows,
  largeEndpoint: string,
): Promise<void> {
  await database.query(
    [inSchemaSql, planSql(rows, largeEndpoint), deliveriesSql(rows), webhooksSql(largeEndpoint)].join(';'),
  );
}

/** Empties the tables that {@link addUnrelatedRows} fills. Only the endpoints of the tenant `large` stay. */
export async function deleteAllRows(database: TestDatabase): Promise<void> {
  const inserts = (deliveriesSql({ from: 0, count: 0, mix: 'calm' }) + webhooksSql('')).matchAll(/INSERT INTO (\w+)/g);
  const deletes = [...inserts].map(
    ([, table]) => `DELETE FROM ${table}${table === 'webhook_endpoints' ? ` WHERE tenant <> 'large'` : ''}`,
  );
  await database.query([inSchemaSql, ...deletes].join(';'));
}
