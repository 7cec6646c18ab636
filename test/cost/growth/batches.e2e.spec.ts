import { batchHandler, views } from '../../handlers/batches/support';
import { record, useApp } from '../../support/fixture';
import { addBallast, ofHandler } from './support/ballast';
import { watchReads } from './support/reads';

const fixture = useApp();
const { database } = fixture;

it.each([
  ['retries', { attempts: '1', last_error: `'503'` }, 3],
  ['first attempts', {}, 10],
])('the claim for a batch reads only a few of the 5,000 %s behind its first delivery', async (_, columns, size) => {
  const readsOf = await watchReads(database);
  const { provider, calls } = batchHandler({ batchSize: 10 });
  const app = await fixture.start([provider], { workers: 0, runsOperations: false });
  await record(app, ...views(3));
  await database.query(`UPDATE deliveries.deliveries SET due_at = now() - interval '1 hour'`);
  const backlog = { ...ofHandler('analytics'), destination: `'analytics (page_viewed)'`, ...columns };
  await addBallast(database, backlog, 0, 5_000);

  const reads = await readsOf(() => app.workers.sendDue());

  expect(calls.map(({ length }) => length)).toEqual([size]);
  const [, read] = [...reads].find(([statement]) => statement.includes('candidate.position'))!;
  expect(read.rows).toBeLessThan(500);
});
