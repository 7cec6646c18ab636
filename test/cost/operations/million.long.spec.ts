// @runs-alone
// It limits the time of a count, which is longer on a busy machine.
import { scriptedChannel } from '../../support/channels/scripted-channel';
import { startDeliveriesApp } from '../../support/deliveries-app';
import { createTestDatabase } from '../../support/test-database';
import { countedIndexes, fillPending, planOfCount } from '../../monitoring/support/count-plan';

it('counts a million pending deliveries without reading the table', async () => {
  const database = await createTestDatabase();
  const app = await startDeliveriesApp(database.url, [scriptedChannel({ name: 'mail', maxAge: '1d' }).type], {
    workers: 0,
  });
  try {
    await fillPending(database, 1_333_333);
    await planOfCount(app, 'mail');
    const { indexes, types, buffers, ms } = await planOfCount(app, 'mail');
    expect(indexes).toEqual(countedIndexes);
    expect(types).not.toContain('Seq Scan');
    // About 80 entries per index page; reading the table would need a buffer per row.
    expect(buffers).toBeLessThan(20_000);
    // Measured: 285 ms on two busy cores. The limit is far above that, and far below the timeout of a count.
    expect(ms).toBeLessThan(1_500);
  } finally {
    await app.close();
    await database.drop();
  }
});
