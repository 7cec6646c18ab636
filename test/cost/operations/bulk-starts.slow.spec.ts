// What a request reads before it begins a bulk operation. The operation itself must read all that it selects.
import { OperationRunner } from '../../../libs/operations/src/changing/background/operation-runner';
import { useApp } from '../../support/fixture';
import { ServedPage } from '../../support/operators/served-page';
import { type Customer, SenderApp } from '../../support/webhooks/sender-app';
import { type Run, totalOf, watchPages } from '../growth/support/reads';

const { database, keep, share } = useApp({ database: 'shared' });
const shared = share(async () => {
  const watch = await watchPages(database);
  const admin = { guards: [{ canActivate: () => true }], isOperator: () => true, actor: () => 'ada' };
  const sender = keep(await SenderApp.start(database.url, { deliveries: { admin, runsOperations: false } }));
  // The operations are only stored, so that the deliveries stay as they are.
  sender.app.get(OperationRunner).wake = () => undefined;
  return { watch, sender };
});

afterEach(() => database.truncate('deliveries.deliveries, deliveries.delivery_operations'));

/** Creates a customer who has missed this many messages. Half of them are being retried, and half have failed. */
async function customerWithMissed(count: number): Promise<Customer> {
  const { sender } = shared();
  const customer = await sender.customer();
  await sender.publish(customer.tenant, 'order.paid', count);
  await database.query(
    `UPDATE deliveries.deliveries d
        SET status = CASE WHEN has_failed THEN 'failed' ELSE 'pending' END, attempts = 1, last_error = '503',
            settled_at = CASE WHEN has_failed THEN now() END, due_at = now() + interval '5 h'
       FROM (SELECT id, row_number() OVER () % 2 = 0 AS has_failed FROM deliveries.deliveries WHERE lane = $1) n
      WHERE n.id = d.id`,
    [customer.id],
  );
  await database.query('VACUUM deliveries.deliveries');
  return customer;
}

const isCount = ({ statement }: Run): boolean => statement.includes('SELECT count(*)::integer AS count, date_trunc');

/** Runs a request that must begin operations for this many deliveries, and returns the pages that its counts read. */
async function pagesOfCounts(expected: number, request: () => Promise<unknown>): Promise<number> {
  const runs = await shared().watch(request);
  const operations = await shared().sender.operations.operationList({ limit: 2 });
  expect(operations).toMatchObject([
    { kind: 'retry', expected: expected / 2 },
    { kind: 'send', expected: expected / 2 },
  ]);
  const lastBegin = runs.findLastIndex(({ statement }) => statement.includes(', operation AS ( INSERT'));
  const counts = runs.slice(0, lastBegin).filter(isCount);
  expect(counts).not.toEqual([]);
  return totalOf(counts);
}

it.each([40, 400])('the retry of a failure group of %d deliveries doesn’t count them first', async (count) => {
  await customerWithMissed(count);
  const failures = await ServedPage.open(`${await shared().sender.app.getUrl()}/admin/deliveries/failures`);

  expect(await pagesOfCounts(count, () => failures.click(`Retry ${count}`))).toBeLessThan(60);
});

it('a recovery counts the missed messages once, also if it chooses its pace by their number', async () => {
  const { own, id } = await customerWithMissed(200);
  const withGivenPace = await pagesOfCounts(200, () => own.recover(id, { spreadOver: '1h' }));
  await database.truncate('deliveries.delivery_operations');

  expect(await pagesOfCounts(200, () => own.recover(id))).toBeLessThan(1.2 * withGivenPace);
});
