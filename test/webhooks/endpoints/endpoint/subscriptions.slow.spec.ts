import { randomBytes } from 'node:crypto';
import { WebhookPortal, WebhookPortalModule } from 'nest-deliveries/webhook-portal';
import { WebhookKeyring } from 'nest-deliveries/webhooks';
import { useApp } from '../../../support/fixture';
import type { TestReceiver } from '../../../support/receiver';
import { catalogOf, SenderApp } from '../../../support/webhooks/sender-app';

const keys = `k1:${randomBytes(32).toString('base64')}`;
const types = ['order.paid', 'order.item.added', 'orders.listed', 'order', 'user.created'];
const many = Array.from({ length: 150 }, (_, n) => `kind.number${n}`);

const { database, keep } = useApp({ database: 'shared' });
let sender: SenderApp;

const start = () =>
  SenderApp.start(database.url, {
    webhooks: { keyring: WebhookKeyring.from(keys), eventTypes: catalogOf(...types, ...many) },
    deliveries: { imports: [WebhookPortalModule.forRoot({ name: 'Acme', baseUrl: 'http://localhost' })] },
  });

beforeAll(async () => {
  sender = keep(await start());
});

const typesAt = ({ arrivals }: TestReceiver) =>
  arrivals.map(({ body }) => JSON.parse(String(body)).type as string).sort();

it.each([
  [['order.*'], ['order.item.added', 'order.paid']],
  [
    ['order.item.*', 'user.created'],
    ['order.item.added', 'user.created'],
  ],
  [
    ['order.*', 'order.item.*'],
    ['order.item.added', 'order.paid'],
  ],
])('an endpoint that subscribes to %j gets %j, once each', async (eventTypes, expected) => {
  const { own, id, receiver, publish } = await sender.customer({ eventTypes });
  for (const type of types) await publish(type);
  await sender.tester.drain();
  expect(typesAt(receiver)).toEqual(expected);
  expect((await own.endpoint(id)).eventTypes).toEqual(eventTypes);
});

it("an endpoint that subscribes to all events is returned with the string '*', not with a list", async () => {
  const { own, id } = await sender.customer({ eventTypes: '*' });
  expect((await own.endpoint(id)).eventTypes).toBe('*');
  expect((await own.update(id, { eventTypes: ['*'] })).eventTypes).toBe('*');
});

it('a pattern that is replaced by one of its types no longer matches the others', async () => {
  const { own, id, receiver, publish } = await sender.customer({ eventTypes: ['order.*'] });
  expect((await own.update(id, { eventTypes: ['order.paid'] })).eventTypes).toEqual(['order.paid']);
  for (const type of types) await publish(type);
  await sender.tester.drain();
  expect(typesAt(receiver)).toEqual(['order.paid']);
});

it.each([
  [['ordr.*'], '"ordr.*" matches none'],
  [['*.paid'], 'patterns that end with .* ("*.paid" is not)'],
  [['order*'], 'patterns that end with .* ("order*" is not)'],
  [[undefined], 'one of these is not'],
  [Array.from({ length: 2_000 }, () => 'order.paid'), 'a list of at most 160 entries'],
])('refuses a subscription with the cause (%#)', async (eventTypes, cause) => {
  await expect(sender.customer({ eventTypes: eventTypes as string[] })).rejects.toMatchObject({
    field: 'eventTypes',
    message: expect.stringContaining(cause),
  });
});

describe('the portal', () => {
  async function pageOf(tenant: string, path: string) {
    const link = sender.app.get(WebhookPortal).link({ tenant, timeZone: 'UTC' });
    return `${await sender.app.getUrl()}${new URL(link).pathname}/${path}`;
  }

  const save = async (tenant: string, id: string, url: string, eventTypes: readonly string[]) =>
    fetch(await pageOf(tenant, id), {
      method: 'POST',
      redirect: 'manual',
      body: new URLSearchParams([
        ['url', url],
        ['which', 'some'],
        ...eventTypes.map((type): [string, string] => ['eventTypes', type]),
      ]),
    });

  it('offers a pattern for each group, and keeps one that was chosen through the API', async () => {
    const { tenant, own, id, receiver } = await sender.customer({ eventTypes: ['order.item.*'] });
    const form = await (await fetch(await pageOf(tenant, `${id}/edit`))).text();
    const boxes = [...form.matchAll(/name="eventTypes"\s+value="([^"]+\*)"\s*(checked)?/g)];
    expect(boxes.map(([, value, checked]) => [value, checked !== undefined])).toEqual([
      ['order.*', false],
      ['order.item.*', true],
      ['orders.*', false],
      ['user.*', false],
      ['kind.*', false],
    ]);
    expect((await save(tenant, id, receiver.url, ['order.item.*', 'user.*', 'user.created'])).status).toBe(303);
    expect((await own.endpoint(id)).eventTypes).toEqual(['order.item.*', 'user.*']);
  });

  it('saves 150 event types, and asks for one only if none is chosen', async () => {
    const { tenant, own, id, receiver } = await sender.customer({ eventTypes: many.slice(0, 101) });
    expect((await save(tenant, id, receiver.url, many)).status).toBe(303);
    expect((await own.endpoint(id)).eventTypes).toEqual(many);
    expect(await (await save(tenant, id, receiver.url, [])).text()).toContain('Choose at least one event.');
    expect(await (await save(tenant, id, receiver.url, ['gone'])).text()).toContain('It must be in the catalogue');
  });
});
