// What claiming ahead leaves in the tables. `test/queue/simulation/backlogs.e2e.spec.ts` has its timing.
import { randomUUID } from 'node:crypto';
import { watchStatements } from '../support/database/statements';
import { startDeliveriesApp } from '../support/deliveries-app';
import { grantsOf } from '../support/documented-grants';
import { record } from '../support/fixture';
import { handlerOf, orderPaid, orders, useHandlers } from '../support/handlers/handlers';
import { gate, until } from '../support/until';
import { slowDownClock } from '../support/waits';

const fixture = useHandlers();
const { database } = fixture;
// Workers claim ahead only if scans and attempts are quick.
beforeEach(slowDownClock);
afterEach(() => jest.restoreAllMocks());

const count = async (condition: string): Promise<number> =>
  (await database.query(`SELECT FROM deliveries.deliveries WHERE ${condition}`)).length;

it.each([
  ['without keys', {}],
  ['with ordering keys', { orderingKey: ({ orderId }: { orderId: string }) => orderId }],
])('claims that wait behind a slow job are returned, and cost no attempt (%s)', async (_, options) => {
  const release = gate();
  const started = new Set<string>();
  let isBlocked = false;
  // The first job that finds other claims waiting becomes slow.
  const run = async ({ orderId }: { orderId: string }): Promise<void> => {
    started.add(orderId);
    if (isBlocked) return;
    const claimed = await database.query<{ id: string }>(
      `SELECT payload->>'orderId' AS id FROM deliveries.deliveries WHERE claim_token IS NOT NULL`,
    );
    isBlocked = claimed.some(({ id }) => !started.has(id));
    if (isBlocked) await release.passed;
  };
  const app = await fixture.start([handlerOf(orderPaid, { name: 'crm', concurrency: 1, ...options }, run)]);
  await record(app, ...orders(60));

  await until('a job is slow', () => isBlocked);
  await until('only the slow job is claimed', async () => (await count('claim_token IS NOT NULL')) === 1);
  release.open();
  await fixture.ended();

  expect(await database.query('SELECT DISTINCT status, attempts FROM deliveries.deliveries')).toEqual([
    { status: 'succeeded', attempts: 1 },
  ]);
  expect(started.size).toBe(60);
  expect(await database.query('SELECT FROM deliveries.delivery_attempts')).toEqual([]);
});

it('claims nothing ahead for a handler with maxAttempts', async () => {
  const { all } = watchStatements();
  await record(
    await fixture.start([handlerOf(orderPaid, { name: 'crm', concurrency: 4, maxAttempts: 3 })]),
    ...orders(100),
  );
  await fixture.ended();

  expect(await count(`status = 'succeeded'`)).toBe(100);
  expect(all.filter(({ name }) => name.includes('_ahead'))).toEqual([]);
});

it('clears a backlog with a role that may not check for pauses', async () => {
  const handlers = [handlerOf(orderPaid, { name: 'crm', concurrency: 4 })];
  await record(await fixture.start(handlers, { workers: 0 }), ...orders(100));
  const url = new URL(database.url);
  const role = (url.username = url.password = `worker_${randomUUID().slice(0, 8)}`);
  await database.query(`CREATE ROLE ${role} LOGIN PASSWORD '${role}'; ${grantsOf('rights', 'application', role).join(';')};
    REVOKE EXECUTE ON FUNCTION deliveries.paused_lanes FROM PUBLIC, ${role}`);
  const { all } = watchStatements();
  const worker = await startDeliveriesApp(url.href, handlers, { migrate: false });
  try {
    await fixture.ended();
    expect(await count(`status = 'succeeded'`)).toBe(100);
    expect(all.some(({ name }) => name.includes('_ahead'))).toBe(true);
    expect(fixture.errors).toEqual([]);
  } finally {
    await worker.close();
    await database.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`);
  }
});
