import { Registry } from 'prom-client';
import { QueueCounter } from '../../../libs/monitoring/src';
import { scriptedChannel } from '../../support/channels/scripted-channel';
import { startDeliveriesApp } from '../../support/deliveries-app';
import { createTestDatabase } from '../../support/test-database';
import { countRoundTrips } from '../../support/database/round-trips';

it.each([
  [1, 9],
  [5, 9],
])('the gauges of %i idle channels take %i statements, twice a minute', async (length, statements) => {
  const database = await createTestDatabase();
  const proxy = await countRoundTrips(database.url);
  const channels = Array.from({ length }, (_, n) => scriptedChannel({ name: `channel${n}`, maxAge: '1d' }).type);
  const registry = new Registry();
  const app = await startDeliveriesApp(proxy.url, channels, {
    run: [],
    pollInterval: '1h',
    runsOperations: false,
    metrics: { registry },
  });
  try {
    const counter = app.module.get(QueueCounter);
    await counter.runOnce();
    // The report of the process may fall into some of them.
    const counts: number[] = [];
    for (let n = 0; n < 10; n++) counts.push((await proxy.of(() => counter.runOnce())).count);
    expect(Math.min(...counts)).toBeLessThanOrEqual(statements);
    expect(await registry.metrics()).toContain('deliveries_situation{kind="nothing_yet"');
  } finally {
    await app.close();
    proxy.close();
    await database.drop();
  }
});
