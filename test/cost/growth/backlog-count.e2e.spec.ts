import { Registry } from 'prom-client';
import { QueueCounter } from '../../../libs/monitoring/src';
import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import { scriptedChannel } from '../../support/channels/scripted-channel';
import { useApp } from '../../support/fixture';
import { isLongRun, longOnly } from '../../support/long-run';
import { vacuum } from '../../support/vacuum';
import { addBallast, type Columns, inKeysOf, ofHandler, retrying } from '../../support/database/ballast';
import { watchSteps } from './support/reads';

const { database, start } = useApp({ database: 'shared' });
const registry = new Registry();
let stepsOf: Awaited<ReturnType<typeof watchSteps>>;
let counter: QueueCounter;

beforeAll(async () => {
  await database.query('ALTER TABLE deliveries.deliveries SET (autovacuum_enabled = off); SET synchronous_commit = on');
  stepsOf = await watchSteps(database);
  const providers = [handlerOf(orderPaid, { name: 'crm' }), scriptedChannel({ name: 'parcels', maxAge: '1d' }).type];
  const app = await start(providers, { run: [], pollInterval: '1h', runsOperations: false, metrics: { registry } });
  counter = app.module.get(QueueCounter);
  await counter.runOnce();
});

const size = isLongRun ? 50_000 : 10_000;
const inLanes = (count: number): Columns => ({ lane: `'lane ' || n % ${count}`, tenant: `'lane ' || n % ${count}` });
const ofHeads = (value: string, otherwise = 'NULL'): string =>
  `CASE n % 500 WHEN 0 THEN ${value} ELSE ${otherwise} END`;
const behindRetries = { ...inKeysOf('crm', 500), last_error: ofHeads(`'503'`) };
const behindFailures = { ...behindRetries, status: ofHeads(`'failed'`, `'pending'`), settled_at: ofHeads('at') };
const retries = { ...retrying, attempts: '0', due_at: `now() + interval '20 minutes'` };

/** The rows that the searches for causes may read. Each stops after 500 or 1,000, regardless of the backlog. */
const maxSampledRows = 9_000;

type Case = [what: string, count: number, passes: number, columns: Columns];

// The search for stuck deliveries reads retries and ordering keys once more.
it.each<Case>([
  ['due jobs', size, 1, ofHandler('crm')],
  ['jobs behind retries', size, 2, behindRetries],
  ...longOnly<Case>(
    ['jobs behind failures', size, 2, behindFailures],
    ['due jobs with a key each', size, 2, inKeysOf('crm', 1)],
    ['retries', size, 2, { ...ofHandler('crm'), ...retries }],
    ['retries with a key each', size, 5, { ...inKeysOf('crm', 1), ...retries }],
    ['emails', size, 1, { ...ofHandler('crm'), channel: `'email.handlers'` }],
    ['deliveries without a lane', size, 1, {}],
    // The search for overdue deliveries reads the front of 1,000 lanes.
    ['deliveries in 1,000 lanes', size, 2, inLanes(1_000)],
    ['deliveries in 10,000 lanes', size, 1.1, inLanes(10_000)],
    ['deliveries in 10,000 lanes', 10 * size, 1.1, inLanes(10_000)],
    ['due jobs', 10 * size, 1, ofHandler('crm')],
  ),
])('one cycle of counts reads %s, %i of them, in %d passes', async (_, count, passes, columns) => {
  await database.truncate('deliveries.deliveries, deliveries.delivery_receivers');
  await addBallast(database, { ...columns, payload: `'{}'` }, 0, count);
  await database.query(`
    INSERT INTO deliveries.delivery_receivers (channel, lane, tenant, failing_since, failures, last_error, last_failure_at)
    SELECT DISTINCT channel, lane, tenant, now() - interval '10 minutes', 100, '503', now()
      FROM deliveries.deliveries WHERE last_error IS NOT NULL`);
  await vacuum(database);

  const steps = await stepsOf(() => counter.runOnce());

  // A bitmap's rows count when they are fetched from the table.
  const scans = steps.filter(({ step }) => /^(Index|Index Only|Bitmap Heap|Seq) Scan deliveries/.test(step));
  const rows = scans.reduce((sum, scan) => sum + scan.rows, 0);
  expect(rows).toBeGreaterThanOrEqual(count);
  expect(rows).toBeLessThanOrEqual(passes * count + maxSampledRows);
  // No join compares each lane with each other.
  expect(Math.max(...steps.map((step) => step.rows))).toBeLessThanOrEqual(2 * count);
  // A whole scrape would let the timer start a cycle during the next test.
  expect(await registry.getSingleMetricAsString('deliveries_checks_omitted')).toMatch(/omitted 0$/);
});
