import { record, useApp } from '../support/fixture';
import { handlerOf } from '../support/handlers/handlers';
import { clockOf, noWorkers, priceWanted, sendAll, tenant } from '../support/handlers/jobs';
import { lastRelease } from '../support/releases/checkout';
import { useRelease } from '../support/releases/release-process';

const fixture = useApp();
const startInOld = useRelease(lastRelease);
const wanted = (count: number) =>
  Array.from({ length: count }, (_, version) => priceWanted({ id: 'lamp', version, shop: 'acme' }));

it(`${lastRelease} runs what waits for perSecondPerTenant at its turn, and new deliveries at once`, async () => {
  const prices = handlerOf(priceWanted, { name: 'prices', tenant, perSecondPerTenant: 1 / 3_600 });
  const app = await fixture.start([prices], noWorkers);
  await record(app, ...wanted(6));
  await sendAll(app);
  await fixture.reach(1);

  const old = await startInOld('prices.hosted.ts', [fixture.database.url]);
  await record(app, ...wanted(3));
  await fixture.reach(4);
  expect(await old.ask('runs')).toBe(3);
  await clockOf(app).advance('130m');
  await fixture.reach(6);
  expect(await old.ask('runs')).toBe(5);
  await old.stop();

  // After the next deployment, the rest keep to the rate again, and no entry is left behind.
  for (const succeeded of [7, 8, 9]) {
    await clockOf(app).advance('63m');
    await sendAll(app);
    expect(await fixture.rows(`status = 'succeeded'`)).toHaveLength(succeeded);
  }
  expect(await fixture.deliveries()).toMatchObject(Array(9).fill({ status: 'succeeded', attempts: 1 }));
  expect(await fixture.database.query('SELECT FROM deliveries.delivery_waitlists')).toEqual([]);
});
