// The pages and the search of a customer cost the same, however long the customer's history is.
import { type DeliveryFilter } from 'nest-deliveries';
import { DeliveryFinder } from '../../../libs/operations/src';
import { addBallast, type Columns, ofHandler } from '../../support/database/ballast';
import { workOf } from '../../support/database/work';
import { useApp } from '../../support/fixture';
import { isLongRun } from '../../support/long-run';

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
const app = fixture.share(() => fixture.start([], { workers: 0 }));
const operations = () => app().operations;

/** Ids rise with `n`, and begin with a time in the past, like those of recorded deliveries. */
const idSql = (kind: number) => `(lpad(to_hex(1700000000000 + n), 12, '0') || '7000800000000000000${kind}')::uuid`;
const ofCrm = (tenant: string): Columns => ({
  ...ofHandler('crm'),
  id: idSql(1),
  event_id: idSql(0),
  payload: 'to_jsonb(n)',
  destination: `'crm (order_paid)'`,
  tenant: `'crm ' || ${tenant}`,
});
const succeeded: Columns = { status: `'succeeded'`, settled_at: 'at' };

/** Adds deliveries, with the names that recording stores for their tenants. */
async function add(columns: Columns, from: number, to: number): Promise<void> {
  await addBallast(database, columns, from, to);
  await database.query(`
    INSERT INTO deliveries.delivery_subjects (event_id, delivery_id, kind, name)
    SELECT event_id, id, 'account', substr(tenant, 5) FROM deliveries.deliveries ORDER BY id ON CONFLICT DO NOTHING`);
  await database.query('ANALYZE deliveries.deliveries, deliveries.delivery_subjects');
}

/** Reads all pages of a list, and returns the number of each delivery. Only the last page may be short. */
async function readAll(filter: DeliveryFilter): Promise<unknown[]> {
  const page = await operations().list({ limit: 300, payloads: true, ...filter });
  const numbers = page.deliveries.map(({ payload }) => payload);
  expect(page.searchedTo).toBeNull();
  if (page.next === undefined) return numbers;
  expect(numbers).toHaveLength(300);
  return [...numbers, ...(await readAll({ ...filter, after: page.next }))];
}

const countdown = (from: number, to: number) => Array.from({ length: to - from }, (_, index) => to - 1 - index);

afterEach(() => database.truncate('deliveries.deliveries, deliveries.delivery_subjects'));

it('the first page, its counts and the search read as much for a long history as for a short one', async () => {
  // Each delivery belongs to the tenant acme, and has the recipient ada.
  const history = { ...ofCrm(`'acme'`), ...succeeded, recipient: `'{"email": "ada@example.com"}'::jsonb` };
  const reads = ['acme', 'ada@example.com'].flatMap((customer) => [
    { name: `list ${customer}`, read: () => operations().list({ customer }) },
    { name: `tabs ${customer}`, read: () => app().module.get(DeliveryFinder).countByState({ customer }) },
    { name: `search ${customer}`, read: () => operations().search(customer, { recipients: true }) },
  ]);
  const measure = async (): Promise<number[]> => {
    const buffers = [];
    for (const { read } of reads) buffers.push((await workOf(database, read)).buffers);
    return buffers;
  };
  await add(history, 0, 5_100);
  const before = await measure();

  await add(history, 5_100, isLongRun ? 50_000 : 10_200);
  const after = await measure();

  const costs = reads.map(({ name }, index) => ({ name, before: before[index]!, after: after[index]! }));
  if (isLongRun) process.stderr.write(`${JSON.stringify(costs)}\n`);
  expect(costs.filter((cost) => cost.after > 1.3 * cost.before)).toEqual([]);
  expect(await operations().search('acme', { recipients: true })).toContainEqual(
    expect.objectContaining({ kind: 'customer', value: 'acme' }),
  );
});

it('lists the whole history of a large customer in full pages, also behind newer deliveries of others', async () => {
  await add({ ...ofCrm(`'acme'`), ...succeeded }, 0, 400);
  await add({ ...ofCrm(`'hooli'`), ...succeeded }, 400, 3_000);
  await add({ ...ofCrm(`'hooli'`), ...succeeded, recipient: `'{"account": "acme"}'::jsonb` }, 3_000, 3_200);
  await add(ofCrm(`'acme'`), 3_200, 3_400);

  expect(await readAll({ customer: 'acme' })).toEqual([...countdown(3_000, 3_400), ...countdown(0, 400)]);
  expect(await readAll({ customer: 'acme', status: 'pending' })).toEqual(countdown(3_200, 3_400));
});

it('lists a large customer by id during a backlog, and a page of that backlog reads about a page', async () => {
  await add({ ...ofCrm(`'acme'`), ...succeeded }, 0, 400);
  await add(ofCrm(`'hooli'`), 400, 5_500);
  await add(ofCrm(`'acme'`), 5_500, 5_900);

  expect(await readAll({ customer: 'acme' })).toEqual([...countdown(5_500, 5_900), ...countdown(0, 400)]);
  expect((await workOf(database, () => operations().list({ customer: 'hooli' }))).buffers).toBeLessThan(10_000);
});
