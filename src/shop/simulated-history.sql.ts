import type { EntityManager } from 'typeorm';
import type { Outage, HistoryRows } from './simulated-history';

/** Rows per statement. */
const maxRowsPerStatement = 1_000;

/** The tables, and those of their columns that the rows have. */
const tables: Readonly<Record<keyof HistoryRows, readonly [table: string, columns: string]>> = {
  orders: ['orders', 'number, account_id, item, store, status, placed_at'],
  notifications: ['notifications', 'id, account_id, kind, data, created_at'],
  events: ['deliveries.events', 'id, type, payload, delivery_ids, occurred_at'],
  subjects: ['deliveries.delivery_subjects', 'event_id, delivery_id, kind, name'],
  deliveries: [
    'deliveries.deliveries',
    `id, event_id, channel, destination, recipient, payload, status, lane, tenant, attempts, due_at, last_error, created_at,
     waiting_since, settled_at`,
  ],
  failures: ['deliveries.delivery_attempts', 'delivery_id, number, started_at, ended_at, outcome, error'],
  messages: ['deliveries.webhook_messages', 'tenant, id, type, subject, deliveries, body'],
  requests: ['deliveries.webhook_attempts', 'endpoint_id, message_id, started_at, duration, status'],
};

/**
 * Stores the simulated history, together with the statistics that workers would have written for it.
 *
 * @param from when the history begins, in ms since the epoch
 */
export async function insertHistory(
  tx: EntityManager,
  rows: HistoryRows,
  from: number,
  outages: readonly Outage[],
): Promise<void> {
  for (const name of Object.keys(tables) as (keyof HistoryRows)[]) {
    const [table, columns] = tables[name];
    for (let offset = 0; offset < rows[name].length; offset += maxRowsPerStatement) {
      await tx.query(
        `INSERT INTO ${table} (${columns}) SELECT ${columns} FROM jsonb_populate_recordset(NULL::${table}, $1)`,
        [JSON.stringify(rows[name].slice(offset, offset + maxRowsPerStatement))],
      );
    }
    await tx.query(`ANALYZE ${table}`);
  }
  await tx.query(`SELECT setval(pg_get_serial_sequence('orders', 'number'), (SELECT max(number) FROM orders))`);
  await tx.query(receiversSql, [new Date(from)]);
  await tx.query(endpointsSql);
  await tx.query(countsSql, [new Date(from)]);
  await tx.query(backlogSql, [new Date(from)]);
  const ended = outages.flatMap(({ tenant, since, until }) =>
    until === undefined ? [] : [{ tenant, since: new Date(since), until: new Date(until) }],
  );
  await tx.query(outagesSql, [JSON.stringify(ended)]);
}

/** The attempts since $1. `error` is null for a success. */
const attemptsSql = `
SELECT channel, lane, tenant, settled_at AS at, settled_at - due_at AS took, settled_at - created_at AS age, NULL AS error
  FROM deliveries.deliveries WHERE status = 'succeeded' AND settled_at >= $1
 UNION ALL
SELECT d.channel, d.lane, d.tenant, a.ended_at, a.ended_at - a.started_at, a.ended_at - d.created_at, a.error
  FROM deliveries.delivery_attempts a JOIN deliveries.deliveries d ON d.id = a.delivery_id
 WHERE a.ended_at >= $1 AND a.error IS NOT NULL`;

/** What workers would have reported about each receiver. */
const receiversSql = `
INSERT INTO deliveries.delivery_receivers AS r
       (channel, lane, tenant, failing_since, failures, last_success_at, last_failure_at, last_retry_at, last_error)
SELECT channel, lane, max(tenant), min(at) FILTER (WHERE is_since), count(*) FILTER (WHERE is_since), max(succeeded_at),
       max(at) FILTER (WHERE error IS NOT NULL), max(at) FILTER (WHERE error IS NOT NULL),
       (array_agg(error ORDER BY at DESC) FILTER (WHERE error IS NOT NULL))[1]
  FROM (SELECT *, max(at) FILTER (WHERE error IS NULL) OVER (PARTITION BY channel, lane) AS succeeded_at
          FROM (${attemptsSql}) attempt) attempt
 CROSS JOIN LATERAL (SELECT at > coalesce(succeeded_at, '-infinity') AS is_since) last_success
 GROUP BY channel, lane
ON CONFLICT (channel, lane) DO UPDATE
   SET (failing_since, failures, last_success_at, last_failure_at, last_retry_at, last_error) =
       (excluded.failing_since, excluded.failures, excluded.last_success_at, excluded.last_failure_at, excluded.last_retry_at, excluded.last_error)`;

/** Copies to each enabled endpoint since when it has been failing, and backdates its creation. */
const endpointsSql = `
UPDATE deliveries.webhook_endpoints e SET failing_since = r.failing_since, created_at = least(e.created_at, now() - interval '40 days')
  FROM deliveries.delivery_receivers r
 WHERE r.channel = 'webhooks' AND r.lane = e.id::text AND e.status = 'enabled'`;

/** Where each entry of the library's histograms begins, in ms: that of waiting times, and that of delivery times. */
const delayBoundsMs = [0, 10, 20, 50, 100, 200, 500, 1e3, 2e3, 5e3, 1e4, 3e4, 6e4, 3e5, 3.6e6];
const deliveryTimeBoundsMs = [
  ...delayBoundsMs.filter((ms) => ms < 60_000),
  ...[1, 2, 3, 5, 10, 15, 30, 60, 120, 180, 360, 720, 1_440].map((minutes) => minutes * 60_000),
];

/** An SQL aggregate for the histogram of the successes of a channel, by the number of their entry. */
function histogramSql(entry: string, boundsMs: readonly number[]): string {
  const counts = boundsMs.map((_, index) => `count(*) FILTER (WHERE error IS NULL AND ${entry} = ${index + 1})`);
  return `CASE per.lane WHEN '' THEN ARRAY[${counts.join(', ')}] END`;
}

/** Writes the counts of attempts since $1: for channels by minute, and for lanes by ten minutes. */
const countsSql = `
INSERT INTO deliveries.delivery_counts (channel, lane, at, succeeded, retried, took_ms, delays, delivery_times)
SELECT channel, per.lane, date_bin(per.width, at, 'epoch'), count(*) FILTER (WHERE error IS NULL), count(error),
       date_part('epoch', sum(took)) * 1000, ${histogramSql('delay', delayBoundsMs)},
       ${histogramSql('delivery_time', deliveryTimeBoundsMs)}
  FROM (${attemptsSql}) attempt
 CROSS JOIN width_bucket(date_part('epoch', took) * 1000, '{${delayBoundsMs.join()}}'::float8[]) AS delay
 CROSS JOIN width_bucket(date_part('epoch', age) * 1000, '{${deliveryTimeBoundsMs.join()}}'::float8[]) AS delivery_time
 CROSS JOIN LATERAL (VALUES ('', interval '1 minute'), (nullif(lane, ''), interval '10 minutes')) AS per (lane, width)
 WHERE per.lane IS NOT NULL
 GROUP BY 1, 2, 3
ON CONFLICT DO NOTHING`;

/** Writes how many deliveries of each channel waited at the start of each minute since $1. */
const backlogSql = `
WITH change AS (
  SELECT channel, date_trunc('minute', greatest(step.at + interval '1 minute', $1)) AS at, sum(step.size) AS size
    FROM deliveries.deliveries
   CROSS JOIN LATERAL (VALUES (waiting_since, 1), (CASE WHEN status <> 'pending' THEN greatest(settled_at, waiting_since) END, -1))
         AS step (at, size)
   WHERE step.at IS NOT NULL
   GROUP BY 1, 2
), backlog AS (
  SELECT channel, at, coalesce(sum(size) OVER (PARTITION BY channel ORDER BY at), 0) AS waiting
    FROM (SELECT channel FROM change UNION VALUES ('handlers'), ('email.handlers')) known
   CROSS JOIN generate_series(date_trunc('minute', $1::timestamptz), now(), interval '1 minute') AS at
    LEFT JOIN change USING (channel, at)
)
INSERT INTO deliveries.delivery_counts (channel, lane, at, waiting)
SELECT '*', '', at, jsonb_object_agg(channel, jsonb_build_object('', waiting)) FROM backlog GROUP BY at
ON CONFLICT DO NOTHING`;

/** Stores the past outages $1 for each endpoint of their store. */
const outagesSql = `
INSERT INTO deliveries.delivery_outages (channel, lane, since, until, error)
SELECT 'webhooks', e.id::text, o.since, o.until, '503'
  FROM jsonb_to_recordset($1) AS o (tenant text, since timestamptz, until timestamptz) JOIN deliveries.webhook_endpoints e USING (tenant)
ON CONFLICT DO NOTHING`;
