import { createTestDatabase } from '../../support/test-database';
import { until } from '../../support/until';
import { SenderApp } from '../../webhooks/support/sender-app';

/**
 * The rows of `webhook_messages` that 20 webhooks of a tenant read, who has `stored` messages among 4,000 tenants with
 * five.
 */
async function rowsRead(stored: number): Promise<number> {
  const database = await createTestDatabase();
  try {
    // An unknown storage key would be tried on the stored messages.
    await (await SenderApp.start(database.url)).close();
    await database.query(`
      INSERT INTO deliveries.webhook_messages (tenant, id, type, deliveries, body)
      SELECT CASE WHEN n <= 20000 THEN 'small' || n / 5 ELSE 'large' END, gen_random_uuid(), 'order.paid', '{}', 'x'
        FROM generate_series(1, 20000 + ${stored}) n;
      INSERT INTO deliveries.webhook_endpoints (id, tenant, event_types, schemes, sealed, created_at)
      SELECT gen_random_uuid(), 'small' || n, '{*}', '{standard}', '{}', now() FROM generate_series(1, 4000) n;
      ANALYZE`);
    const sender = await SenderApp.start(database.url);
    try {
      const receiver = await sender.receiver();
      await sender.webhooks.of('large').create({ url: receiver.url });
      await sender.publish('large', 'order.paid', 20);
      await sender.tester.drain();
      expect(receiver.arrivals).toHaveLength(20);
    } finally {
      await sender.close();
    }
    // A connection reports its statistics when it ends.
    const connected = `SELECT FROM pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend'`;
    await until('all connections have ended', async () => (await database.query(connected)).length === 1);
    const [row] = await database.query<{ read: number }>(
      `SELECT (seq_tup_read + idx_tup_fetch)::integer AS read FROM pg_stat_user_tables WHERE relname = 'webhook_messages'`,
    );
    return row!.read;
  } finally {
    await database.drop();
  }
}

it('reads only its own message for a webhook of a large tenant among many small ones', async () => {
  const read = await rowsRead(10_000);
  expect(read).toBeGreaterThanOrEqual(20);
  expect(read).toBeLessThan(200);
});
