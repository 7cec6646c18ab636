import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import { addBallast, type Columns, ofHandler } from '../../support/database/ballast';
import { startDeliveriesApp } from '../../support/deliveries-app';
import { record } from '../../support/fixture';
import { isLongRun, longOnly } from '../../support/long-run';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { until } from '../../support/until';
import { vacuum } from '../../support/vacuum';
import { type Run, watchPages } from './support/reads';

/** Finds each kind of statement by a part of its text. */
const kinds = { scan: 'scan AS', permit: 'turn AS', move: 'timed AS' };
/** The most pages per returned row, because timing decides how many deliveries one scan claims. */
const mostOf = (runs: Run[], part: string): number =>
  Math.max(
    ...runs.filter(({ statement }) => statement.includes(part)).map(({ pages, rows }) => pages / Math.max(1, rows)),
  );

/** Adds tenants that each have two deliveries on a waitlist, as workers leave them. */
async function addWaitingTenants(database: TestDatabase, from: number, to: number, more: Columns): Promise<void> {
  const place = { ...ofHandler('crm'), destination: `'crm (order_paid)'`, tenant: `'crm ' || n / 2`, ...more };
  await addBallast(database, { ...place, due_at: `now() + (1 + n % 2) * interval '1 hour'` }, 2 * from, 2 * to);
  await database.query(`
    WITH listed AS (
      INSERT INTO deliveries.delivery_waitlists (id, rate_key, delivery_id, queued_at, due_at)
      SELECT id, 'tenant crm ' || left(encode(sha256(tenant::bytea), 'hex'), 32), id, created_at, due_at
        FROM deliveries.deliveries WHERE status = 'pending'
      ON CONFLICT DO NOTHING RETURNING rate_key, due_at)
    INSERT INTO deliveries.webhook_paces (id, next_at) SELECT rate_key, min(due_at) FROM listed GROUP BY rate_key`);
  await vacuum(database);
}

it.each<[string, Columns]>([
  ['without', {}],
  ...longOnly<[string, Columns]>(['with', { ordering_key: `'crm/' || n`, ordinal: 'n' }]),
])('10,000 tenants that wait %s ordering keys cost a claim little more than 100', async (keys, columns) => {
  const database = await createTestDatabase();
  const pagesOf = await watchPages(database);
  let runs = 0;
  const orderingKey = columns.ordering_key ? ({ orderId }: { orderId: string }) => orderId : undefined;
  const options = { name: 'crm', perSecondPerTenant: 5, ...(orderingKey && { orderingKey }) };
  const crm = handlerOf(orderPaid, { ...options, tenant: ({ accountId }) => accountId }, () => ++runs);
  // The polls are far away, so only wake-ups and timers start the other tenant's jobs.
  const settings = { pollInterval: '1h', wakeUps: true, runsOperations: false } as const;
  const app = await startDeliveriesApp(database.url, [crm], settings);

  /** Runs four jobs of another tenant, of which some go through its waitlist. */
  async function mostPages(accountId: string): Promise<Record<string, number>> {
    runs = 0;
    const statements = await pagesOf(async () => {
      await record(app, ...['a', 'b', 'c', 'd'].map((orderId) => orderPaid({ orderId, accountId })));
      await until('its jobs have run', () => runs === 4 && app.workers.inFlight === 0);
    });
    return Object.fromEntries(Object.entries(kinds).map(([kind, part]) => [kind, mostOf(statements, part)]));
  }

  try {
    await addWaitingTenants(database, 0, 100, columns);
    const few = await mostPages('acme');
    await addWaitingTenants(database, 100, 10_000, columns);
    const many = await mostPages('globex');
    if (isLongRun) process.stdout.write(`Pages ${keys} ordering keys: ${JSON.stringify({ few, many })}\n`);
    for (const kind of Object.keys(kinds)) {
      expect(few[kind]).toBeGreaterThan(0);
      expect(many[kind]).toBeLessThan(2 * few[kind]!);
    }
  } finally {
    await app.close();
    await database.drop();
  }
});
