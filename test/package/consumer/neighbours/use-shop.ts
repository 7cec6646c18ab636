// What customers, senders and operators do with the package's routes. No neighbour may change the results.
import { ServedPage } from '../../../support/operators/served-page';
import { until } from '../../../support/until';
import { Seen } from '../../../support/webhooks/portal-visitor';
import { type Customer, type RunningShop, tokenOf } from './running-shop';

const customers: readonly Customer[] = ['ada', 'bob'];

const bodiesAt = (shop: RunningShop, receiver: Customer | 'crm'): string[] =>
  shop.receivers[receiver].arrivals.map(({ body }) => body.toString());

/** Returns the URLs of the endpoints that the webhook API lists for a customer. */
async function listEndpoints(shop: RunningShop, customer: Customer): Promise<string[]> {
  const { json } = await shop.call(customer, shop.urlOf('api/webhooks/endpoints'));
  return json.items.map(({ url }: { url: string }) => url);
}

/** Each customer adds an endpoint with the webhook API. */
async function addEndpoints(shop: RunningShop): Promise<void> {
  for (const customer of customers) {
    const endpoint = { url: shop.receivers[customer].url, eventTypes: ['*'] };
    expect(await shop.call(customer, shop.urlOf('api/webhooks/endpoints'), endpoint)).toMatchObject({ status: 201 });
  }
}

async function useWebhookApi(shop: RunningShop): Promise<void> {
  expect(await listEndpoints(shop, 'ada')).toEqual([]);
  await addEndpoints(shop);
  for (const customer of customers) expect(await listEndpoints(shop, customer)).toEqual([shop.receivers[customer].url]);

  const endpoints = shop.urlOf('api/webhooks/endpoints');
  expect(await shop.call('ada', endpoints, { url: 'no URL' })).toMatchObject({ status: 400 });
  expect((await fetch(endpoints)).status).toBe(401);
}

/** Webhooks arrive at `@VerifyWebhook` and the inbox. Handlers run, and each customer gets a webhook. */
async function receiveWebhooks(shop: RunningShop): Promise<void> {
  const payments = shop.ownUrlOf('hooks/payments');
  const inbox = shop.urlOf('hooks/billing');
  const aboveParserLimit = 'x'.repeat(150_000);
  const otherSecret = `whsec_${Buffer.alloc(32).toString('base64')}`;
  const statuses = [
    await shop.sendWebhook(payments, { orderId: 'order-of-ada', customer: 'ada' }),
    await shop.sendWebhook(payments, { orderId: 'order-of-bob', customer: 'bob', note: aboveParserLimit }),
    await shop.sendWebhook(inbox, { type: 'invoice.paid', orderId: 'order-of-ada', note: aboveParserLimit }),
    await shop.sendWebhook(payments, { orderId: 'forged', customer: 'ada' }, otherSecret),
    await shop.sendWebhook(inbox, { type: 'invoice.paid', orderId: 'forged' }, otherSecret),
  ];
  expect(statuses).toEqual([204, 204, 200, 401, 401]);

  const succeeded = `SELECT FROM deliveries.deliveries WHERE status = 'succeeded'`;
  await until('the deliveries have succeeded', async () => (await shop.database.query(succeeded)).length === 5);
  expect(bodiesAt(shop, 'crm').toSorted()).toEqual(['billed order-of-ada', 'paid order-of-ada', 'paid order-of-bob']);
  for (const customer of customers) {
    expect(bodiesAt(shop, customer)).toEqual([expect.stringContaining(`order-of-${customer}`)]);
  }
}

/** One operator may see payloads and another may not. The first cancels a delivery on the dashboard. */
async function operate(shop: RunningShop): Promise<void> {
  const api = shop.urlOf('admin/deliveries/api');
  const listWaiting = async (): Promise<{ id: string }[]> =>
    (await shop.call('grace', `${api}/deliveries?status=pending`)).json.deliveries;
  const [first, second] = await listWaiting();
  const readAs = async (operator: string): Promise<string> =>
    JSON.stringify((await shop.call(operator, `${api}/deliveries/${first!.id}`)).json);
  expect(await readAs('grace')).toContain('order-of-');
  expect(await readAs('linus')).toContain(first!.id);
  expect(await readAs('linus')).not.toContain('order-of-');
  expect((await fetch(`${api}/deliveries`)).status).toBe(401);

  const signIn = await ServedPage.open(shop.urlOf(`admin/deliveries/sign-in?back=messages/${first!.id}`), 'theme=dark');
  const page = await signIn.click('Open the dashboard', { access: tokenOf('grace') });
  expect((await page.click('Cancel')).text).toContain('Cancelled');
  await expectStyleSheet(page);

  expect(await listWaiting()).toMatchObject([{ id: second!.id }]);
  expect(await shop.call('linus', `${api}/deliveries/${second!.id}/cancel`, {})).toMatchObject({ status: 200 });
  expect(await listWaiting()).toEqual([]);
}

/** Each customer sees only their own endpoint on the portal, and sends a test to it. */
async function usePortal(shop: RunningShop): Promise<void> {
  for (const customer of customers) {
    const list = await Seen.at(shop.portalOf(customer));
    const shown = customers.filter((each) => list.text.includes(new URL(shop.receivers[each].url).host));
    expect(shown).toEqual([customer]);
    await expectStyleSheet(list);

    const link = /href="([^"]*endpoints\/[\da-f-]{36})"/.exec((await list.reload()).html)![1]!;
    const endpoint = await Seen.at(new URL(link, list.url));
    expect(await endpoint.press('Send test')).toMatchObject({ status: 200 });
    await until('the test has arrived', () => bodiesAt(shop, customer).length === 2);
  }
}

async function expectStyleSheet({ html, url }: { readonly html: string; readonly url: string }): Promise<void> {
  const response = await fetch(new URL(/href="([^"]+\.css)"/.exec(html)![1]!, url));
  expect(await response.text()).toContain(':root');
}

async function checkHealth(shop: RunningShop): Promise<void> {
  const { status, json } = await shop.call('monitor', shop.ownUrlOf('health'));
  expect([status, json.data ?? json]).toMatchObject([200, { info: { deliveries: { status: 'up' } } }]);
}

export async function useShop(shop: RunningShop): Promise<void> {
  await useWebhookApi(shop);
  await receiveWebhooks(shop);
  await operate(shop);
  await usePortal(shop);
  await checkHealth(shop);
}
