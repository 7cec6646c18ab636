import { createTestDatabase } from '../../support/test-database';
import { until } from '../../support/until';
import { SenderApp } from '../../support/webhooks/sender-app';

/**
 * The buffers of all tables and indexes that counting and resending read, from the first call to the end of the
 * operation.
 */
async function buffersOfResend(own: number, ofOthers: number): Promise<number> {
  const database = await createTestDatabase();
  // Connections report their statistics when they end.
  const buffers = async () => {
    const others = `SELECT FROM pg_stat_activity WHERE datname = current_database() AND application_name LIKE 'nest-deliveries%'`;
    await until('the connections have ended', async () => (await database.query(others)).length === 0);
    await database.query('SELECT pg_stat_force_next_flush()');
    const [row] = await database.query<{ sum: string }>(
      'SELECT sum(heap_blks_hit + heap_blks_read + coalesce(idx_blks_hit + idx_blks_read, 0)) FROM pg_statio_user_tables',
    );
    return Number(row!.sum);
  };
  const setUp = await SenderApp.start(database.url);
  const { tenant, id } = await setUp.customer();
  await setUp.close();
  await database.query('ALTER TABLE deliveries.deliveries SET (autovacuum_enabled = false)');
  await database.query(
    `INSERT INTO deliveries.deliveries (id, event_id, channel, destination, lane, tenant, payload, status, attempts, last_error, due_at, created_at, settled_at)
     SELECT md5(n::text)::uuid, md5(n::text)::uuid, 'webhooks', 'endpoint ' || lane, lane, tenant,
            jsonb_build_object('message', md5(n::text)::uuid), 'failed', 10, '500', now(), now(), now()
       FROM generate_series(1, $3::integer + $4::integer) n
      CROSS JOIN LATERAL (SELECT CASE WHEN n <= $3 THEN $1 ELSE 'lane-' || n % 100 END AS lane,
                                 CASE WHEN n <= $3 THEN $2 ELSE 'other-' || n % 100 END AS tenant) whose
      ORDER BY 1`,
    [id, tenant, own, ofOthers],
  );
  await database.query('VACUUM ANALYZE');
  const before = await buffers();
  const sender = await SenderApp.start(database.url);
  const customer = sender.webhooks.of(tenant, { limited: true });
  const { asOf } = await customer.countFailed(id);
  expect(await customer.resendFailed(id, { asOf })).toEqual({ count: own });
  await until('it has ended', async () => (await customer.resendProgress(id))!.state === 'done', 60_000);
  await sender.close();
  const after = await buffers();
  await database.drop();
  return after - before;
}

it('the cost of resendFailed follows the tenant’s own messages', async () => {
  const base = await buffersOfResend(500, 5_000);
  const [moreOwn, moreOthers] = [await buffersOfResend(5_000, 5_000), await buffersOfResend(500, 50_000)];
  expect(base).toBeGreaterThan(500);
  expect(moreOwn / base).toBeLessThan(12.5);
  expect(moreOthers / base).toBeLessThan(2);
}, 180_000);
