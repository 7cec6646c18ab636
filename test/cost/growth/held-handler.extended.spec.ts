import { Claimer } from '../../../libs/queue/src/workers/claim/claimer';
import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import { startDeliveriesApp } from '../../support/deliveries-app';
import { isLongRun } from '../../support/long-run';
import { createTestDatabase } from '../../support/test-database';
import { gate, until } from '../../support/until';
import { vacuum } from '../../support/vacuum';
import { addBallast, ofHandler } from '../../support/database/ballast';
import { type Run, totalOf, watchPages } from './support/reads';

/** A claim that visits each tenant reads several pages for each, so 10,000 of them are far beyond the limit. */
const manyTenants = isLongRun ? 100_000 : 10_000;
const mostOf = (runs: Run[]): number =>
  Math.max(...runs.filter(({ statement }) => statement.includes('claimed AS')).map(({ pages }) => pages));

afterEach(() => jest.restoreAllMocks());

it.each([
  [100_000, 10, 300],
  [manyTenants, manyTenants, 3_000],
])(
  'a held handler with %i deliveries of %i tenants costs a claim at most %i pages',
  async (waiting, tenants, mostPages) => {
    const database = await createTestDatabase();
    const place = { ...ofHandler('crm'), destination: `'crm (order_paid)'`, tenant: `'crm ' || n % ${tenants}` };
    await addBallast(database, place, 0, waiting);
    await database.query(`
    INSERT INTO deliveries.delivery_lanes (channel, lane, held_since, held_until, turn_at)
    VALUES ('handlers', 'crm', now(), now() + interval '1 hour', now() + interval '1 hour')`);
    await vacuum(database);
    const pagesOf = await watchPages(database);
    const [scans, looks] = (['claimLanes', 'claimHeld'] as const).map((name) => jest.spyOn(Claimer.prototype, name));
    const end = gate();
    let ran = 0;
    const crm = handlerOf(orderPaid, { name: 'crm', tenant: ({ accountId }) => accountId }, () =>
      ++ran > 200 ? end.passed : undefined,
    );
    const app = await startDeliveriesApp(database.url, [crm], { pollInterval: '1h', runsOperations: false });
    try {
      const during = await pagesOf(async () => {
        const before = looks!.mock.calls.length;
        await until(
          'the workers have looked for late deliveries',
          () => (app.workers.wake(), looks!.mock.calls.length > before),
        );
        await looks!.mock.results.at(-1)!.value;
      });
      expect(scans).toHaveBeenCalled();
      expect(mostOf(during)).toBeLessThanOrEqual(mostPages);
      expect([ran, await database.query('SELECT FROM deliveries.deliveries WHERE parked')]).toEqual([0, []]);

      await database.query('UPDATE deliveries.delivery_lanes SET held_until = now(), look_at = now()');
      const after = await pagesOf(async () => {
        app.workers.wake();
        await until('200 have run', () => ran > 200);
      });
      expect(totalOf(after) / 200).toBeLessThan(100);
    } finally {
      end.open();
      await app.close();
      await database.drop();
    }
  },
);
