// Lanes or tenants that come back together share the reads of their ordering keys.
import { succeeded } from 'nest-deliveries';
import { scriptedChannel } from '../../support/channels/scripted-channel';
import { addBallast, type Columns, inKeysOf } from '../../support/database/ballast';
import { useApp } from '../../support/fixture';
import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import { isLongRun } from '../../support/long-run';
import { until } from '../../support/until';
import { totalOf, watchPages } from './support/reads';

const fixture = useApp();
const { database } = fixture;
const sizes = isLongRun ? [20, 200] : [50];
const retriesEach = 10;

const dueLater = `now() + interval '30 minutes' + n * interval '1 ms'`;
const retrying: Columns = { attempts: '3', last_error: `'503'`, backoff_min_ms: '1000' };

const inLanes = (count: number): Columns => ({
  lane: `'depot ' || n % ${count}`,
  tenant: `'depot ' || n % ${count}`,
  ordering_key: 'md5(n::text)',
  ordinal: 'n',
});
const inTenants = (count: number): Columns => ({
  ...inKeysOf('crm', 1),
  destination: `'crm (order_paid)'`,
  tenant: `'crm ' || n % ${count}`,
});

/** Lets one retry of each lane or tenant succeed, and returns the pages that the catch-ups read for each of the others. */
async function pagesPerRetry(count: number, columns: Columns): Promise<number> {
  const retries = count * retriesEach;
  await database.truncate('deliveries.deliveries');
  await database.query(`
    DELETE FROM deliveries.delivery_receivers;
    INSERT INTO deliveries.delivery_receivers (channel, lane, tenant, failing_since, failures, last_failure_at, last_error)
    SELECT 'parcels', 'depot ' || n, 'depot ' || n, now() - interval '1 hour', 3, now(), '503'
      FROM generate_series(0, ${count - 1}) n`);
  await addBallast(database, { ...columns, ...retrying, due_at: dueLater, backoff_due_at: dueLater }, 0, retries);
  const pagesOf = await watchPages(database);
  const parcels = scriptedChannel({ name: 'parcels', maxAge: '1d' });
  parcels.on('', () => succeeded());
  const handler = handlerOf(orderPaid, { name: 'crm' }, () => undefined);
  const options = { retry: { first: '10s', max: '1h' }, runsOperations: false, pollInterval: 200 } as const;
  const app = await fixture.start([handler, parcels.type], options);

  const pending = `SELECT FROM deliveries.deliveries WHERE status = 'pending' LIMIT 1`;
  const runs = await pagesOf(async () => {
    await addBallast(database, { ...columns, ...retrying }, retries, retries + count);
    await until('all have succeeded', async () => (await database.query(pending)).length === 0, 120_000);
  });
  await app.close();
  const reads = runs.filter(({ statement }) => statement.includes('"afterName"'));
  expect(reads.length).toBeGreaterThan(0);
  return totalOf(reads) / retries;
}

it.each([
  ['lanes after their outages', inLanes],
  ['tenants after their late successes', inTenants],
])(`finding a retry takes fewer than 60 pages, for ${sizes.join(' or ')} %s`, async (_, columnsOf) => {
  const pages: number[] = [];
  for (const count of sizes) pages.push(await pagesPerRetry(count, columnsOf(count)));
  // One read of a key and its last attempt takes about seven pages. Successes that are reported apart need further reads.
  expect(Math.max(...pages)).toBeLessThan(60);
});
