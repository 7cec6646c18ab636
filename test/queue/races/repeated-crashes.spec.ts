// The deliveries of a crashed process must not meet the payload that has killed it again and again.
import { WorkerDatabase } from '../../../libs/queue/src/database/connections/worker-database';
import { Claimer } from '../../../libs/queue/src/workers/claim/claimer';
import { ScanCursor } from '../../../libs/queue/src/workers/claim/scan-cursor';
import { record, useApp } from '../../support/fixture';
import { handlerOf, orderPaid, orders } from '../../support/handlers/handlers';

const fixture = useApp();
const { database } = fixture;

it('spreads the ends of the leases that follow a first crash over half a lease, and no others', async () => {
  const web = await fixture.start([handlerOf(orderPaid, { name: 'crm' })], { run: [] });
  await record(web, ...orders(50));
  const claimer = new Claimer(fixture.keep(new WorkerDatabase({ connectionString: database.url })), '"deliveries"');
  const scan = { channel: 'handlers', slots: 50, lease: 600_000 };
  const claim = async () => (await claimer.claimLanes({ ...scan, cursor: new ScanCursor() })).claims;
  /** Returns in which minutes from now the leases end, and lets them expire. */
  async function crash(): Promise<number[]> {
    const ends = await database.query<{ minute: number }>(`
      SELECT DISTINCT round(date_part('epoch', lease_expires_at - now()) / 60) AS minute
        FROM deliveries.deliveries ORDER BY 1`);
    await database.query('UPDATE deliveries.deliveries SET lease_expires_at = now()');
    return ends.map(({ minute }) => minute);
  }

  await claim();
  expect(await crash()).toEqual([10]);

  // A claim that is returned keeps its crash.
  await claimer.giveBack((await claim()).slice(0, 25), ({ wasDueAt }) => wasDueAt);
  expect(await claim()).toHaveLength(25);
  const unchanged = await database.query(`
    SELECT FROM deliveries.deliveries WHERE lease_expires_at < now() + interval '10 min'`);
  expect(unchanged.length).toBeLessThan(15);
  const minutes = await crash();
  expect(minutes.length).toBeGreaterThan(3);
  expect(minutes.filter((minute) => minute < 10 || minute > 15)).toEqual([]);

  await claim();
  expect(await crash()).toEqual([10]);
});
