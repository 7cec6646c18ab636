// Late successes read few of the retries that have another cause, and other successes read nothing.
import { retry } from 'nest-deliveries';
import { addBallast, type Columns, inKeysOf, ofHandler } from '../../support/database/ballast';
import { useApp } from '../../support/fixture';
import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import { isLongRun, longOnly } from '../../support/long-run';
import { until } from '../../support/until';
import { watchSteps } from './support/reads';

const fixture = useApp();
const { database } = fixture;
const many = isLongRun ? 500_000 : 25_000;
const seconds = isLongRun ? 60 : 3;
const pageSize = 10_000;

const dueLater = `now() + interval '30 minutes' + n * interval '1 ms'`;
const retrying: Columns = {
  destination: `'crm (order_paid)'`,
  attempts: '5',
  last_error: `'503'`,
  due_at: dueLater,
  backoff_due_at: dueLater,
  backoff_min_ms: '1000',
};
const isOfCatchUp = ({ statement }: { statement: string }) => /earliest_at|AS progress|"isMarked"/.test(statement);
const succeededCount = async () =>
  (await database.query(`SELECT FROM deliveries.deliveries WHERE channel = 'handlers' AND status = 'succeeded'`))
    .length;

it.each<[string, Columns, number]>([
  ['another tenant', { ...ofHandler('crm'), tenant: `'crm broken'` }, 0],
  ['another tenant in ordering keys', { ...inKeysOf('crm', 1), tenant: `'crm broken'` }, pageSize],
  ...longOnly<[string, Columns, number]>([
    'another error',
    { ...ofHandler('crm'), tenant: `'crm flaky'`, last_error: `'500'` },
    pageSize,
  ]),
])(`a late success every second reads few of ${many} retries of %s`, async (name, broken, rowsPerRest) => {
  await addBallast(database, { ...retrying, attempts: '1', ...broken }, 0, many);
  const stepsOf = await watchSteps(database);
  const handler = handlerOf(orderPaid, { name: 'crm' }, () => undefined);
  await fixture.start([handler], { retry: { first: '10s', max: '1h' }, runsOperations: false, pollInterval: 200 });
  const flaky = { ...ofHandler('crm'), ...retrying, tenant: `'crm flaky'` };
  await addBallast(database, { ...flaky, attempts: '1' }, 0, 1);

  const beganAt = performance.now();
  const steps = await stepsOf(async () => {
    const due = { due_at: `now() + n * interval '1 s'`, backoff_due_at: 'NULL::timestamptz' };
    await addBallast(database, { ...flaky, ...due }, 0, seconds);
    await until('all have succeeded', async () => (await succeededCount()) === seconds + 1, 180_000);
  });

  const reads = steps.filter((step) => isOfCatchUp(step) && /Scan deliver/.test(step.step));
  const rows = reads.reduce((sum, step) => sum + step.rows, 0);
  if (isLongRun) process.stderr.write(`Catch-ups have read ${rows} rows of ${name}.\n`);
  // A page that has nothing to free is followed by a rest of 50 seconds.
  const pages = 1 + Math.floor((performance.now() - beganAt) / 49_000);
  expect(reads.length).toBeGreaterThan(0);
  // Each pass also reads the flaky tenant's own deliveries that are not due yet.
  expect(rows).toBeLessThan(pages * rowsPerRest + seconds * (30 + seconds));
});

it('a success at the third attempt sends no statement of a catch-up, but one at the fourth does', async () => {
  const stepsOf = await watchSteps(database);
  const handler = handlerOf(orderPaid, { name: 'crm' }, ({ orderId }, { attempt }) =>
    attempt < Number(orderId) ? retry(503) : undefined,
  );
  const app = await fixture.start([handler], { retry: { first: 10, max: '1h' }, runsOperations: false });
  await addBallast(database, { ...ofHandler('crm'), ...retrying, attempts: '1' }, 0, 1);

  const steps = await stepsOf(async () => {
    await app.recorder.emit(orderPaid({ orderId: '3' }));
    await fixture.reach(1);
    await app.recorder.emit(orderPaid({ orderId: '4' }));
    await fixture.reach(3);
  });

  // Each late success has its last error looked up, and nothing else begins a catch-up.
  const lookUps = steps.filter(({ statement, step }) => /"isMarked"/.test(statement) && /delivery_attempts/.test(step));
  expect(lookUps.map(({ loops }) => loops)).toEqual([1]);
});
