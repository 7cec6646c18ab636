import {
  abandonSql,
  countWaitingSql,
  lockFailuresSql,
  lockOrderingsSql,
} from '../../../libs/queue/src/upkeep/clean-up/abandon.sql';
import { deleteEndedSql } from '../../../libs/queue/src/upkeep/clean-up/ended-deliveries.sql';
import {
  deleteAuditEventsSql,
  deleteIdleEventsSql,
  deleteUnreferencedEventsSql,
} from '../../../libs/queue/src/upkeep/clean-up/events.sql';
import {
  deleteOrderingsSql,
  lockIdleOrderingsSql,
  pageOfOrderingsSql,
} from '../../../libs/queue/src/upkeep/clean-up/idle-keys.sql';
import type { NamedSql } from '../../../libs/queue/src/database/connections/named-sql';
import { cancelSql, purge, retrySql } from '../../../libs/operations/src/changing/immediate/one-delivery';
import { showSql, wasAbandonedSql } from '../../../libs/operations/src/reading/list/delivery-detail';
import { useApp } from '../../support/fixture';
import { days, insertRows } from '../../support/database/ended-rows';

const { database } = useApp({ database: 'shared' });

it('never scans a table: each statement of operators and clean-up uses an index', async () => {
  const waiting = { status: 'pending', settledAgo: null } as const;
  const random = "md5(n::text) || 'k'";
  await insertRows(database, { count: 25_000, recipient: "jsonb_build_object('accountId', n)" });
  await insertRows(database, { count: 500, settledAgo: days(8) });
  await insertRows(database, { count: 10_000, ...waiting });
  await insertRows(database, { count: 10_000, ...waiting, key: `'key ' || n % 500`, ordinal: '1000 + n' });
  await insertRows(database, { count: 3_500, status: 'cancelled', settledAgo: days(2) });
  await insertRows(database, {
    count: 1_000,
    status: 'failed',
    settledAgo: "(n * interval '3 hours')",
    key: `CASE WHEN n <= 500 THEN 'key ' || n % 500 END`,
    error: "'410'",
  });
  await insertRows(database, { count: 5_000, key: random });
  await database.query(
    `INSERT INTO deliveries.events (id, type, payload, delivery_id, audit, occurred_at)
     SELECT gen_random_uuid(), 'delivery_retried', '{}', gen_random_uuid(), true, clock_timestamp() - n * interval '3 hours'
       FROM generate_series(1, 5000) n`,
  );
  await database.query(
    `INSERT INTO deliveries.events (id, type, payload, occurred_at)
     SELECT gen_random_uuid(), 'idle', '{}', clock_timestamp() - n * interval '1 minute' FROM generate_series(1, 50000) n`,
  );
  await database.query(
    `INSERT INTO deliveries.delivery_removals SELECT id, clock_timestamp() - row_number() OVER () * interval '1 minute' FROM deliveries.events`,
  );
  await database.query(
    `INSERT INTO deliveries.delivery_attempts
     SELECT id, 1, clock_timestamp(), clock_timestamp(), 'retried', '503' FROM deliveries.deliveries`,
  );
  await database.query(
    `INSERT INTO deliveries.delivery_lanes (channel, lane, held_since, held_until, turn_at)
     SELECT 'mail', 'lane ' || n, now(), now(), now() FROM generate_series(1, 2000) n`,
  );
  await database.query('ANALYZE');
  const [one] = await database.query<{ id: string }>('SELECT id FROM deliveries.deliveries LIMIT 1 OFFSET 30000');
  const [failures] = await database.query<{ ids: string[]; keys: string[]; ordinals: string[] }>(
    `SELECT array_agg(id) AS ids, array_agg(ordering_key) AS keys, array_agg(ordinal) AS ordinals
       FROM deliveries.deliveries WHERE status = 'failed' AND ordering_key IS NOT NULL`,
  );
  const id = one!.id;
  const month = 30 * 86_400_000;
  const { ids, keys, ordinals } = failures!;
  expect(ids).toHaveLength(500);
  const uuid = '01a00000-0000-7000-8000-000000000000';
  type Statements = Record<string, [sql: ((schema: string) => string) | NamedSql<string>, values: unknown[]]>;
  const statements: Statements = {
    retry: [retrySql, [ids[0], 'ops', uuid, ['mail'], true]],
    cancel: [cancelSql(), [id, 'ops', uuid, null]],
    show: [showSql, [id]],
    'was abandoned': [wasAbandonedSql, [id]],
    purge: [(schema) => purge(schema).plain.text, [null, 'mail', ['{"accountId": 4711}']]],
    'delete succeeded': [deleteEndedSql, ['mail', 'succeeded', 7 * 86_400_000, 1_000, null]],
    'delete failed': [deleteEndedSql, ['mail', 'failed', month, 1_000, null]],
    'delete cancelled': [deleteEndedSql, ['mail', 'cancelled', month, 1_000, null]],
    'lock failures': [lockFailuresSql, ['mail', month, 0, '00000000-0000-0000-0000-000000000000', 1_000]],
    'lock orderings': [lockOrderingsSql, ['mail', keys]],
    'count waiting': [countWaitingSql, ['mail', ids, keys, ordinals, 10_000]],
    abandon: [abandonSql, ['mail', ids, keys, ordinals, ids.map(() => 20), ids.map(() => uuid)]],
    'unreferenced events': [deleteUnreferencedEventsSql, [month, 1_000, null]],
    'idle events': [deleteIdleEventsSql, [month, 1_000, null]],
    'audit events': [deleteAuditEventsSql, [400 * 86_400_000, 1_000, null]],
    'page of orderings': [pageOfOrderingsSql, ['mail', 'key', 1_000, 86_400_000]],
    'idle orderings': [lockIdleOrderingsSql, ['mail', keys, 86_400_000]],
    'delete orderings': [deleteOrderingsSql, ['mail', keys]],
  };
  const scans: string[] = [];
  // As on the connections of workers and operators. With this setting, a sequential scan means that no index can be used.
  await database.query('SET enable_seqscan TO off');
  for (const [name, [sql, values]] of Object.entries(statements)) {
    const text = typeof sql === 'function' ? sql('deliveries') : sql.text('deliveries');
    const plan = await database.query<{ 'QUERY PLAN': string }>(`EXPLAIN ${text}`, values);
    const lines = plan.map((row) => row['QUERY PLAN']);
    scans.push(...lines.filter((line) => line.includes('Seq Scan on')).map((line) => `${name}: ${line.trim()}`));
    // Without this check, a statement that reads nothing would pass as one that uses an index.
    expect([name, lines.some((line) => /Index/.test(line))]).toEqual([name, true]);
  }
  expect(scans).toEqual([]);
});
