import { setTimeout as sleep } from 'node:timers/promises';
import { scriptedChannel } from '../../queue/faults/support/scripted-channel';
import { startDeliveriesApp } from '../../support/deliveries-app';
import { createTestDatabase } from '../../support/test-database';
import { countRoundTrips } from '../../webhooks/support/round-trips';

it('an idle process with five channels sends fewer than 180 statements a minute', async () => {
  const database = await createTestDatabase();
  const proxy = await countRoundTrips(database.url);
  const channels = ['a', 'b', 'c', 'd', 'e'].map((name) => scriptedChannel({ name, maxAge: '1d' }).type);
  const app = await startDeliveriesApp(proxy.url, channels, { pollInterval: '1s' });
  try {
    // Until every pool has connected.
    await sleep(7_000);
    const began = performance.now();
    const { count } = await proxy.of(() => sleep(10_000));
    expect((count * 60_000) / (performance.now() - began)).toBeLessThan(180);
  } finally {
    await app.close();
    proxy.close();
    await database.drop();
  }
});
