import { setTimeout as sleep } from 'node:timers/promises';
import { watchStatements } from '../support/database/statements';
import type { DeliveriesApp } from '../support/deliveries-app';
import { record, useApp } from '../support/fixture';
import { idle } from '../support/idle';
import { until } from '../support/until';
import { handlerOf, orderPaid, orders } from '../support/handlers/handlers';

let app: DeliveriesApp;
let statements: ReturnType<typeof watchStatements>;
let runs = 0;

const ran = async (count: number): Promise<void> => {
  await until(`${count} have run`, () => runs === count);
  await idle(database);
  await until('the workers rest', () => app.workers['workers'].forChannel().every(({ isIdle }) => isIdle));
  runs = 0;
};

/** Too many for a claim by id, so scans take them. */
const burst = 30;

async function raiseFloor(): Promise<void> {
  await record(app, ...orders(burst));
  await ran(burst);
  expect(
    statements
      .scans()
      .filter(({ name }) => name.includes('lanes'))
      .at(-1)!.name,
  ).toContain('floors');
}

const fixture = useApp({ database: 'shared', tearDown: () => jest.restoreAllMocks() });
const { database } = fixture;

beforeAll(async () => {
  statements = watchStatements();
  // With `recipient`, no delivery is recorded with its lease.
  const crm = handlerOf(orderPaid, { name: 'crm', recipient: (order) => order }, () => void runs++);
  app = await fixture.start([crm], {
    pollInterval: '1h',
    wakeUps: true,
    listen: false,
    logAttempts: 'none',
  });
  await record(app, ...orders(1_000));
  await ran(1_000);
});

// A delivery that a failed test has left would be counted by the next one.
beforeEach(async () => {
  await database.query(`DELETE FROM deliveries.deliveries WHERE status = 'pending'`);
  runs = 0;
});

const reviveOldest = (columns: string) =>
  database.query(`UPDATE deliveries.deliveries SET status = 'pending', settled_at = NULL, ${columns}
                   WHERE id = (SELECT id FROM deliveries.deliveries ORDER BY due_at LIMIT 1)`);

const pending = () => database.query(`SELECT FROM deliveries.deliveries WHERE status = 'pending'`);

describe('after a busy handler has run newer deliveries', () => {
  it.each([
    ['a retry', `due_at = created_at + interval '1 ms', ready_at = NULL`],
    ['a delivery whose lease has expired', 'claim_token = gen_random_uuid(), lease_expires_at = now()'],
    ['a late commit that woke no worker', 'attempts = 0'],
  ])('one poll runs %s', async (_, columns) => {
    await raiseFloor();
    await reviveOldest(columns);
    await app.workers['poll']('handlers');
    await ran(1);
    expect(await pending()).toEqual([]);
  });

  it.each([burst, 100])('a late commit of %i events needs no poll', async (count) => {
    await app.dataSource.transaction(async (tx) => {
      await app.recorder.record(tx, orders(count));
      await sleep(200);
      await app.recorder.outside(raiseFloor);
    });
    await ran(count);
    expect(await pending()).toEqual([]);
  });

  it('a retry that a scan finds due needs no poll', async () => {
    await raiseFloor();
    await reviveOldest('due_at = now(), ready_at = NULL');
    await record(app, ...orders(burst));
    await ran(burst + 1);
    expect(await pending()).toEqual([]);
  });
});
