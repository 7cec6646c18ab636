import { type DeliveryHandlerOptions, postponed } from 'nest-deliveries';
import { until } from '../../../support/until';
import { bug, handler, type Order } from './application';
import { Turnstile, useSite } from './site';

const site = useSite();

/** The first orders fail for four minutes. One of the others succeeds, and the rest get the outcome of `later`. */
async function outage(failing: number, options: Partial<DeliveryHandlerOptions<Order>>, later: () => unknown) {
  let calls = 0;
  const before = (order: number) => (order < failing ? bug() : calls++ > 0 && later());
  await site.deploy([handler({ name: 'crm', globalConcurrency: 2, ...options }, before)]);
  await site.sell(failing);
  await site.pass(4);
}

async function sellAfterOutage(count: number) {
  site.stalled = ['crm'];
  await site.sell(count);
  await until('one has succeeded', async () => (await site.app.operations.count({ status: 'succeeded' })).count === 1);
  await until('its outage has ended', async () => {
    await site.catchUp();
    return (await site.database.query('SELECT FROM deliveries.delivery_outages')).length === 1;
  });
}

const offers = async () => (await site.problems()).filter(({ kind }) => kind === 'answers_again');

it.each([
  ['without a key', {}],
  ['with a key', { orderingKey: ({ order }: Order) => String(order) }],
])('does not offer to run deliveries %s that only wait for their turn', async (_, options) => {
  const gate = new Turnstile();
  await outage(2, { ...options, maxAttempts: 2 }, gate.enter);
  await sellAfterOutage(14);
  const found = await offers();
  gate.allow(Infinity);
  expect(found).toEqual([]);
});

it('does not offer to run deliveries that have postponed themselves', async () => {
  await outage(2, { maxAttempts: 2 }, () => postponed('10m', { onlyThis: true }));
  await sellAfterOutage(14);
  site.stalled = [];
  await site.catchUp();
  expect(await offers()).toEqual([]);
});

it('counts and selects the retries, without the deliveries that only wait for their turn', async () => {
  const gate = new Turnstile();
  await outage(3, { retry: ['3m', '12h'] }, gate.enter);
  await sellAfterOutage(14);
  const [offer] = await offers();
  const selected = await site.app.operations.count(offer!.messages!);
  gate.allow(Infinity);
  expect([offer!.waiting, selected.count]).toEqual([3, 3]);
});

it('counts the deliveries behind a retry in its key', async () => {
  const gate = new Turnstile();
  const orderingKey = ({ order }: Order) => String(order > 12 ? order - 13 : order);
  await outage(3, { retry: ['3m', '12h'], orderingKey }, gate.enter);
  await sellAfterOutage(12);
  const found = await offers();
  gate.allow(Infinity);
  expect(found).toMatchObject([{ waiting: 3 + 2 }]);
});
