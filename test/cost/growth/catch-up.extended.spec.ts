// A catch-up reads in proportion to what it releases, regardless of what else waits in the table.
import { succeeded } from 'nest-deliveries';
import { CatchUps } from '../../../libs/queue/src';
import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import { enqueue } from '../../support/channels/enqueue';
import { scriptedChannel } from '../../support/channels/scripted-channel';
import { useApp } from '../../support/fixture';
import { isLongRun } from '../../support/long-run';
import { gate, until } from '../../support/until';
import { addBallast, type Columns, inKeysOf, ofHandler } from '../../support/database/ballast';
import { watchSteps } from './support/reads';

const fixture = useApp();
const { database } = fixture;
const many = isLongRun ? 500_000 : 30_000;
const pageSize = 10_000;

const dueIn = (minutes: number): string => `now() + interval '${minutes} minutes' + n * interval '1 ms'`;
const fixedRetry: Columns = { attempts: '1', last_error: `'503'`, due_at: dueIn(20) };
const randomRetry: Columns = { ...fixedRetry, due_at: dueIn(30), backoff_due_at: dueIn(30), backoff_min_ms: '1000' };
const crm: Columns = { ...ofHandler('crm'), destination: `'crm (order_paid)'` };
const crmKeys: Columns = { ...inKeysOf('crm', 1), ...crm };

/**
 * Ends an outage of the handler `crm` and of the channel `parcels`, and returns how many rows the catch-up has read
 * from tables by the time that `isDone`.
 */
async function rowsReadUntil(isDone: (catchUps: number) => unknown, run: () => unknown = () => undefined) {
  await database.query(`
    INSERT INTO deliveries.delivery_receivers (channel, lane, failing_since, failures, last_failure_at, last_error)
    SELECT channel, lane, now() - interval '1 hour', 3, now(), '503'
      FROM (VALUES ('handlers', 'crm'), ('parcels', '')) AS receiver (channel, lane)`);
  const stepsOf = await watchSteps(database);
  const parcels = scriptedChannel({ name: 'parcels', maxAge: '1d' });
  parcels.on('', () => succeeded());
  const handler = handlerOf(orderPaid, { name: 'crm' }, run);
  const options = { retry: { first: '10s', max: '1h' }, runsOperations: false, pollInterval: 1_000 } as const;
  const app = await fixture.start([handler, parcels.type], options);
  const catchUps = app.module.get(CatchUps)['ofOutages'];
  const steps = await stepsOf(async () => {
    await app.recorder.emit(orderPaid({ orderId: '1' }));
    await enqueue(app, parcels, [{}]);
    await until('both catch up', () => catchUps.size === 2, 60_000);
    await until('it is done', () => isDone(catchUps.size), 120_000);
  });
  const reads = steps.filter(
    ({ statement, step }) => /earliest_at|AS progress/.test(statement) && /Scan deliver/.test(step),
  );
  return reads.reduce((sum, { rows }) => sum + rows, 0);
}

const countOf = async (where: string): Promise<number> =>
  (await database.query<{ count: number }>(`SELECT count(*)::integer FROM deliveries.deliveries WHERE ${where}`))[0]!
    .count;

it(`reads none of ${many} deliveries that are another handler's, for next week or behind a retry, and then ends`, async () => {
  const part = many / 4;
  await addBallast(database, { ...ofHandler('other'), ...randomRetry }, 0, part);
  await addBallast(database, { ...inKeysOf('other', 1), ...randomRetry }, 0, part);
  await addBallast(database, { ...crm, due_at: dueIn(10_000) }, 0, part);
  const blocked = { ...crmKeys, ordering_key: `'crm/blocked'` };
  await addBallast(database, { ...blocked, ...fixedRetry, asleep: 'false' }, 1, 2);
  await addBallast(database, { ...blocked, asleep: 'true' }, 2, part);
  for (const place of [crm, crmKeys, {}]) await addBallast(database, { ...place, ...randomRetry }, 1, 21);

  const rows = await rowsReadUntil((catchUps) => catchUps === 0);

  expect(await countOf(`status = 'succeeded'`)).toBe(62);
  expect(rows).toBeLessThan(60 * 20);
});

it(`reads one page of ${many} retries to release the first`, async () => {
  await addBallast(database, { ...crm, ...randomRetry, tenant: `'crm ' || n % 7` }, 0, many);
  const rest = gate();
  let calls = 0;

  const rows = await rowsReadUntil(
    () => calls > 500,
    () => (++calls > 500 ? rest.passed : undefined),
  ).finally(rest.open);

  // Each row of the page has one attempt.
  expect(rows).toBeLessThan(2 * pageSize + 500 * 20);
});

it('retries that may not run yet do not hold back those of the next page', async () => {
  await addBallast(database, { ...crm, ...randomRetry, backoff_min_ms: '1200000' }, 0, 3);
  await addBallast(database, { ...crmKeys, ...randomRetry }, 3, 8);

  await rowsReadUntil(async () => (await countOf(`status = 'succeeded'`)) === 7);

  expect(await countOf(`status = 'pending' AND attempts = 1`)).toBe(3);
});

it('finds the retries behind a full page of others that keep their times', async () => {
  const inOrder = { ...crmKeys, ordering_key: `'crm/' || lpad(n::text, 6, '0')` };
  for (const place of [{ ...crm, tenant: `'crm ' || n / 6000` }, inOrder, {}]) {
    await addBallast(database, { ...place, ...fixedRetry }, 1, pageSize + 100);
    await addBallast(database, { ...place, ...randomRetry }, pageSize + 100, pageSize + 105);
  }

  const rows = await rowsReadUntil((catchUps) => catchUps === 0);

  expect(await countOf(`status = 'succeeded'`)).toBe(17);
  // Two rounds and the pass for hung attempts read them once each.
  expect(rows).toBeLessThan(3 * 3 * (pageSize + 300));
});
