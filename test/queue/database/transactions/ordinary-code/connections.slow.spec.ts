import { setImmediate as nextTurn } from 'node:timers/promises';
import { letterTo, type Shop, transactions, useShops } from './shop';

const fixture = useShops();
const max = 3;
const quiet = { run: [], max };

/**
 * Runs 30 transactions that each send an email and emit an event outside, and counts the connections of the
 * application's pool and of these calls. The pools keep idle connections for ten seconds, so the count at the end is
 * the peak.
 */
async function connectionsInBurst(shop: Shop, open: (work: () => Promise<unknown>) => Promise<unknown>) {
  const work = () => Promise.all([shop.queue.sendMail(letterTo('ada')), shop.recorder.emit({ type: 'noted' })]);
  await Promise.all(Array.from({ length: 30 }, () => open(() => shop.recorder.outside(work))));
  expect(await fixture.count('deliveries.events')).toBe(60);
  return await countConnections();
}

let others: number[];
const sessions = `pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend'`;
const countConnections = () =>
  fixture.count(`${sessions} AND pid <> ALL ('{${others.join()}}') AND pid <> pg_backend_pid()
                 AND application_name IN ('', 'nest-deliveries transactions')`);

beforeEach(async () => {
  others = (await fixture.database.query<{ pid: number }>(`SELECT pid FROM ${sessions}`)).map(({ pid }) => pid);
});

describe('a burst on a full pool finishes with two more connections', () => {
  it.each(['dataSource.transaction', '$transaction', '$transaction beside nestjs-cls'] as const)(
    'in %s',
    async (kind) => {
      const { stack, open } = transactions[kind];
      const shop = await fixture.start(stack, quiet);

      expect(await connectionsInBurst(shop, (work) => open(shop, work))).toBeLessThanOrEqual(max + 2);
    },
  );

  it('with Knex', async () => {
    const knex = require('knex')({ client: 'pg', connection: fixture.database.url, pool: { min: 0, max } });
    fixture.onCleanup(() => knex.destroy());
    const transaction = (run: any) => knex.transaction(run);
    const shop = await fixture.start('pg', { run: [], transaction, standaloneCalls: 'direct' });

    expect(await connectionsInBurst(shop, transaction)).toBeLessThanOrEqual(max + 2);
  });

  it("if a wrapper of TypeORM's driver waits before it takes a connection", async () => {
    const shop = await fixture.start('TypeORM', quiet);
    const { driver } = shop.dataSource;
    driver.obtainMasterConnection = async function () {
      await nextTurn();
      return await Object.getPrototypeOf(driver).obtainMasterConnection.call(this);
    };

    expect(await connectionsInBurst(shop, (work) => shop.dataSource.transaction(work))).toBeLessThanOrEqual(max + 2);
  });
});
