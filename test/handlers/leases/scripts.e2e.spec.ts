import { runTs } from '../../support/ts-child';
import { until } from '../../support/until';
import { ranOnce, untouched, useLeases } from './fixture';

const { fixture, start, rows } = useLeases();

it('a script that shuts down right after emit leaves no lease', async () => {
  const app = await start();
  await app.recorder.emit({ type: 'order_paid', payload: { orderId: '1' } });
  await app.close();
  expect([[untouched], [ranOnce]]).toContainEqual(await rows());
});

it.each(['emit', 'record'])('a script that exits right after %s leaves no lease', async (how) => {
  const end = await runTs('test/handlers/leases/script.child.ts', { args: [fixture.database.url, how] });
  expect(end).toMatchObject({ code: 0, stderr: '' });
  // Only a delivery that had a lease is written again after its event.
  const returned =
    'SELECT FROM deliveries.deliveries d JOIN deliveries.events e ON e.id = d.event_id AND e.xmin <> d.xmin';
  await until('the lease was returned', async () => (await fixture.database.query(returned)).length);
  expect(await rows()).toEqual([untouched]);
});
