import { Registry } from 'prom-client';
import { edit, edited, inHours, latestOnly, notBefore, tenant } from '../../support/handlers/jobs';
import { handlerOf, orderPaid, orders, useHandlers } from '../../support/handlers/handlers';
import { watchStatements } from '../../support/database/statements';
import { record } from '../../support/fixture';
import { until } from '../../support/until';

const fixture = useHandlers();

it('no metric names a tenant', async () => {
  const registry = new Registry();
  const app = await fixture.start([handlerOf(edited, { name: 'index', tenant, notBefore })], {
    metrics: { registry },
  });
  await record(app, edit(1, { shop: 'acme' }), edit(2, { shop: 'acme', at: inHours(1) }));
  await until('the attempt is counted', async () => /handler="index".*"succeeded"\} 1/.test(await registry.metrics()));
  expect(await registry.metrics()).not.toContain('acme');
});

it('a handler without these options takes one claim and one settle per event', async () => {
  const { all } = watchStatements();
  const handlers = [
    handlerOf(orderPaid, { name: 'plain' }),
    handlerOf(edited, { name: 'index', tenant, latestOnly, keys: 'shared', perSecond: 1 }),
    handlerOf(edited, { name: 'quotes', priority: () => 1 }),
  ];
  const app = await fixture.start(handlers, {
    pollInterval: '1h',
    wakeUps: true,
    listen: false,
    leases: false,
    runsOperations: false,
  });
  for (const event of orders(3)) {
    all.length = 0;
    await record(app, event);
    await fixture.ended();
  }
  expect(all.map(({ name }) => name).filter((name) => /claim|heads|settle|pace|ready/.test(name))).toEqual([
    'deliveries_claim_recorded_lane_known',
    'deliveries_settle_successes',
  ]);
});
