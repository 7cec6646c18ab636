import { handler, orderedHandler, useBacklogs } from './support/busy-lanes';
import { longTest } from '../../support/long-run';

const pagesOf = useBacklogs();

longTest('a claim reads no more pages after its handler has run 3,000 times', async () => {
  // A long name fills the index sooner.
  const { first, later } = await pagesOf(handler('crm'.repeat(20)), 3_000);
  expect(later.claims).toBeLessThan(first.claims * 1.3);
});

it.each([
  ['a handler', handler('crm')],
  ['an ordered handler', orderedHandler],
])('beside a long transaction, a claim for %s reads no more pages after 1,500 deliveries', async (_, sender) => {
  const { first, later } = await pagesOf(sender, 1_500, 'a long transaction');
  expect(later.claims).toBeLessThan(first.claims * 1.3);
});

it('beside a long transaction, a claim in a lane without a floor locks without reading its dead rows again', async () => {
  // With one slot, each delivery has its own claim. Each further pass over the dead rows costs about 650 pages.
  const { later } = await pagesOf(handler('crm', { concurrency: 1 }), 501, 'a long transaction');
  expect(later.claims).toBeLessThan(2_600);
});

it('a delivery of a handler with 500 tenants costs at most 42 pages', async () => {
  const { first } = await pagesOf(handler('crm', { tenant: ({ orderId }) => Number(orderId) % 500 }), 1_000);
  expect(first.all).toBeLessThanOrEqual(42);
});
