import { endpoint, handler, orderedHandler, useBacklogs } from './support/busy-lanes';

const pagesOf = useBacklogs();

it('a handler needs at most 48 pages per event after 40,000 others', async () => {
  expect((await pagesOf(handler('crm'), 40_000)).later.all).toBeLessThanOrEqual(48);
});

it('beside a long transaction, it needs at most 96 after 10,000', async () => {
  expect((await pagesOf(handler('crm'), 10_000, 'a long transaction')).later.all).toBeLessThanOrEqual(96);
});

it.each([
  ['an ordered handler', orderedHandler],
  ['an endpoint', endpoint],
])('beside a long transaction, a claim for %s reads no more pages after 10,000 deliveries', async (_, sender) => {
  const { first, later } = await pagesOf(sender, 10_000, 'a long transaction');
  expect(later.claims).toBeLessThan(first.claims * 1.3);
});
