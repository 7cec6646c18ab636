import { randomBytes } from 'node:crypto';
import { eventType, Webhooks, WebhooksModule } from 'nest-deliveries/webhooks';
import { Webhook as StandardWebhook } from 'standardwebhooks';
import { Webhook as SvixWebhook } from 'svix';
import { type Exported, move, withSvixHeaders } from '../../docs/fragments/svix';
import { createTestCa } from '../../support/certificates';
import { useApp } from '../../support/fixture';
import { until } from '../../support/until';
import { type Arrival, startTestReceiver, type TestReceiver } from '../../support/receiver';
import { newKeyring, startWebhooksApp, type WebhooksApp } from '../../support/webhooks/webhooks-app';

const eventTypes = {
  'invoice.paid': eventType<{ id: string }>({ description: 'An invoice was paid.', example: { id: 'in_1' } }),
  'invoice.sent': eventType<{ id: string }>({ description: 'An invoice was sent.', example: { id: 'in_1' } }),
};

const { database, keep } = useApp({ database: 'shared' });
let app: WebhooksApp;
let webhooks: Webhooks<typeof eventTypes>;
let receiver: TestReceiver;

beforeAll(async () => {
  const ca = await createTestCa();
  receiver = keep(await startTestReceiver(await ca.issue({ hosts: ['127.0.0.1'] })));
  // The options of the guide, with the test's certificate.
  const forRoot = jest.spyOn(WebhooksModule, 'forRoot');
  withSvixHeaders(newKeyring(), eventTypes);
  const [documented] = forRoot.mock.lastCall!;
  app = keep(await startWebhooksApp(database.url, { ...documented, http: { testMode: { ca: ca.certificate } } }));
  webhooks = app.module.get(Webhooks);
});

/** The code of a receiver that was written for Svix. It looks for Svix's own headers, and for the standard ones. */
const verifiers: Record<string, (secret: string, arrival: Arrival) => unknown> = {
  svix: (secret, { body, headers }) => new SvixWebhook(secret).verify(body, headers),
  'by name': (secret, { body, headers }) => {
    const own = Object.entries(headers).filter(([name]) => name.startsWith('svix-'));
    return new SvixWebhook(secret).verify(body, Object.fromEntries(own));
  },
  standardwebhooks: (secret, { body, headers }) => new StandardWebhook(secret).verify(body.toString(), headers),
};

it('endpoints move from Svix with their secrets, and receivers change nothing', async () => {
  // Svix accepts secrets of 24 to 75 bytes.
  const exported = [24, 32, 64, 75].map((length, index): Exported & { uid: string; secret: string } => ({
    uid: `customer-${index}`,
    application: index === 1 ? { id: 'customer-1' } : { id: `app_${index}`, uid: `customer-${index}` },
    endpoint: {
      id: `ep_${index}`,
      uid: 'main',
      url: `${receiver.url}/${index}`,
      filterTypes: index === 0 ? ['invoice.paid'] : null,
    },
    secret: `whsec_${randomBytes(length).toString('base64')}`,
  }));
  const silent = [{ disabled: true }, { channels: ['project-1'] }].map((more, index) => ({
    ...exported[2]!,
    endpoint: { ...exported[2]!.endpoint, id: `ep_silent_${index}`, ...more },
  }));
  for (let run = 0; run < 2; run += 1) await move(webhooks, [...exported, ...silent]);
  const { items } = await webhooks.of('customer-2').endpoints();
  expect(items.map(({ status }) => status).toSorted()).toEqual(['disabled', 'disabled', 'enabled']);
  const publish = (type: keyof typeof eventTypes): Promise<unknown> =>
    app.dataSource.transaction(async (tx) => {
      for (const { uid } of exported) await webhooks.publish(tx, { tenant: uid, type, data: { id: uid } });
    });
  await publish('invoice.sent');
  await publish('invoice.paid');
  await until('all have arrived', () => receiver.arrivals.length === 7);
  const dataOf = (message: unknown): string => (message as { data: { id: string } }).data.id;
  for (const { uid, secret } of exported) {
    const own = receiver.arrivals.filter(({ body }) => dataOf(JSON.parse(body.toString())) === uid);
    expect(own).toHaveLength(uid === 'customer-0' ? 1 : 2);
    for (const arrival of own) {
      for (const [name, verify] of Object.entries(verifiers)) {
        expect([name, dataOf(verify(secret, arrival))]).toEqual([name, uid]);
      }
    }
  }
});

it('the import reports endpoints with a refused URL or without their secret, and imports the others', async () => {
  const secret = `whsec_${randomBytes(32).toString('base64')}`;
  const exported = [
    { url: 'no address', secret },
    { url: receiver.url, secret: undefined },
    { url: receiver.url, secret: '' },
    { url: receiver.url, secret: null as never },
    { url: `${receiver.url}/good`, secret },
  ].map((row, index) => ({
    application: { id: 'customer-9' },
    endpoint: { id: `ep_mixed_${index}`, url: row.url },
    secret: row.secret,
    headers: null,
  }));

  const refused = await move(webhooks, exported);

  expect(refused).toEqual([0, 1, 2, 3].map((index) => expect.stringContaining(`ep_mixed_${index}: `)));
  expect((await webhooks.of('customer-9').endpoints()).items).toMatchObject([{ url: `${receiver.url}/good` }]);
});
