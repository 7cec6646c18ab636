import { WebhookPortalModule } from 'nest-deliveries/webhook-portal';
import { eventType } from 'nest-deliveries/webhooks';
import { until } from '../../../support/until';
import { open } from '../../../support/webhooks/portal-visitor';
import type { SenderApp } from '../../../support/webhooks/sender-app';
import { acme, hmac, logged, publishMessage, useFormats, useSharedSender } from './support';
import { rarePolls } from '../../../support/deliveries-app';
import { resetQueue } from '../../../support/database/reset-queue';

const formats = useFormats();

const eventTypes = {
  'order.paid': eventType<{ n: number }>({ description: 'Paid', example: { n: 1 }, schema: { title: 'OrderSchema' } }),
};

const options = {
  workers: true,
  webhooks: { eventTypes, api: { guards: [{ canActivate: () => true }], tenantOf: () => 'a' } },
  deliveries: {
    ...rarePolls,
    admin: { guards: [{ canActivate: () => true }], isOperator: () => true },
    imports: [WebhookPortalModule.forRoot({ name: 'Acme', baseUrl: 'http://localhost' })],
  },
};

const start = (format: typeof acme, more = {}) =>
  formats.start({ formats: { acme: format }, defaultFormat: 'acme', ...more }, options);
const shared = useSharedSender({ formats: { acme }, defaultFormat: 'acme' }, options);

afterEach(() => resetQueue(shared().app));

/** The parts of an OpenAPI operation that these tests read. */
interface Operation {
  readonly parameters: readonly { readonly name: string }[];
  readonly requestBody: { readonly content: Record<string, any> };
}

const operationOf = (sender: SenderApp) =>
  (sender.webhooks.openApi().webhooks['order.paid'] as { post: Operation }).post;

describe('the catalogue, OpenAPI and the page of events', () => {
  it('show the body and the names of the headers of the default format, without a schema', async () => {
    const sender = await start({ ...acme, headers: ({ secret }) => ({ 'X-Secret': secret, 'User-Agent': 'Acme' }) });

    const example = { event: 'order.paid', payload: { n: 1 } };
    expect(sender.webhooks.catalog).toMatchObject([{ example: { n: 1 }, exampleBody: JSON.stringify(example) }]);
    expect(operationOf(sender).requestBody.content).toEqual({ 'application/json': { example } });
    expect(operationOf(sender).parameters).toEqual([{ name: 'X-Secret', in: 'header', schema: { type: 'string' } }]);
    const { text } = await open(sender, { tenant: 'a' }, 'events');
    expect(text).toContain('{ "event": "order.paid", "payload": { "n": 1 } }');
    expect(text).toContain('Content-Type: application/json X-Secret: …');
    expect(text).not.toMatch(/timestamp|OrderSchema|example-secret/);
  });

  it('show a body that is no JSON with its content type', async () => {
    const headers = () => ({ 'content-type': 'application/x-www-form-urlencoded' });
    const sender = await start({ body: ({ data }) => `n=${data.n}&<b>`, headers });

    expect(operationOf(sender).requestBody.content).toEqual({
      'application/x-www-form-urlencoded': { example: 'n=1&<b>' },
    });
    expect((await open(sender, { tenant: 'a' }, 'events')).html).toContain('n=1&amp;&lt;b&gt;');
  });

  it('keep the envelope and its schema, or the standard headers, if the format has none of its own', async () => {
    const [signed, shaped] = [await start({ headers: acme.headers }), await start({ body: acme.body })];

    expect(signed.webhooks.catalog[0]).not.toHaveProperty('exampleBody');
    expect(operationOf(signed).requestBody.content['application/json'].schema.properties.data).toEqual({
      title: 'OrderSchema',
    });
    expect(operationOf(shaped).parameters.map(({ name }) => name)).toEqual([
      'webhook-id',
      'webhook-timestamp',
      'webhook-signature',
    ]);
  });

  it('only leave out the example if the format throws for it', async () => {
    const errors = logged('error');
    const sender = await start({ ...acme, body: ({ endpoint }) => endpoint.metadata.template!.trim() });

    expect(operationOf(sender)).toMatchObject({ summary: 'Paid', parameters: [{ name: 'X-Acme-Signature' }] });
    expect(operationOf(sender).requestBody.content).toEqual({ 'application/json': {} });
    const { text } = await open(sender, { tenant: 'a' }, 'events');
    expect(text).toContain('Paid');
    expect(text).not.toContain('Example');
    expect(errors).toEqual([]);
  });
});

describe('the portal', () => {
  it('creates an endpoint in the default format, with the secret as it was typed and no standard samples', async () => {
    const sender = shared();
    const receiver = await sender.receiver();
    const secret = 'sixteen or more characters ';
    const form = await open(sender, { tenant: 'a' }, 'endpoints/new');
    expect(form.text).toContain('any text of at least 16 characters');

    const refused = await form.press('Add endpoint', { url: receiver.url, which: 'all', secret: 'short' });
    const created = await form.press('Add endpoint', { url: receiver.url, which: 'all', secret });
    const tested = await (await created.follow('Continue')).press('Send test');

    expect(refused.error('secret')).toBe('It must be text of 16 to 1,024 characters.');
    expect(created.value('secret')).toBe(secret);
    expect(created.text).not.toContain('standardwebhooks');
    await until('the test is accepted', async () => (await tested.reload()).text.includes('accepted the test'));
    const { body, headers } = receiver.arrivals[0]!;
    expect([String(body), headers['x-acme-signature']]).toEqual([
      '{"event":"webhook.test","payload":{"test":true}}',
      hmac(secret, body),
    ]);
  });

  it('says that the old secret signs until the overlap ends, and offers to switch', async () => {
    const sender = shared();
    const { own, id, tenant } = await sender.customer();

    const rotated = await (await open(sender, { tenant }, `endpoints/${id}/rotate`)).press('Rotate secret');

    expect(rotated.text).toMatch(/The old secret signs until .+\. Accept both, or switch now\./);
    expect((await rotated.follow('Continue')).text).toContain('The old secret signs until');
    expect((await rotated.press('Switch now')).text).toContain('signed only with the current secret');
    expect((await own.endpoint(id)).oldSecretsExpireAt).toBeUndefined();
  });

  it('shows the body of one endpoint, and links to those of the others', async () => {
    const sender = shared();
    const { own, tenant, receiver } = await sender.customer({ description: 'Old' });
    const { endpoint } = await own.create({ url: receiver.url, description: 'New', format: null });
    const message = await publishMessage(sender, tenant, { data: { n: 7 } });

    const first = await open(sender, { tenant }, `messages/${message}`);
    expect(first.html).toContain(`messages/${message}?endpoint=${endpoint.id}`);
    const second = await open(sender, { tenant }, `messages/${message}?endpoint=${endpoint.id}`);
    await own.remove(endpoint.id);

    expect(first.text).toMatch(/As it is sent to Old\. Show it for New\..*"payload"/);
    expect(second.text).toMatch(/As it is sent to New\. Show it for Old\..*"timestamp"/);
    expect((await second.reload()).text).toContain('"payload"');
  });

  it('shows no field that the format left out, also after the endpoint was removed', async () => {
    const sender = await start({ ...acme, body: ({ data }) => JSON.stringify({ n: data.n }) });
    const { own, id, tenant, receiver } = await sender.customer();
    const message = await publishMessage(sender, tenant, { data: { n: 7, margin: 'internal' } });
    const raw = await publishMessage(sender, tenant, { body: Buffer.from('{"raw":true}') });
    await sender.tester.settled();
    const { endpoint: later } = await own.create({ url: receiver.url, format: null });

    const forLater = await open(sender, { tenant }, `messages/${message}?endpoint=${later.id}`);
    await own.remove(id);
    const removed = await open(sender, { tenant }, `messages/${message}`);

    expect(forLater.html).not.toContain('margin');
    expect(removed.html).not.toContain('margin');
    expect(removed.text).toContain('Accepted by an endpoint that was removed later.');
    const asCustomer = sender.webhooks.of(tenant, { limited: true });
    expect((await asCustomer.message(message)).body).toBeUndefined();
    expect((await own.message(message)).body).toContain('margin');
    expect((await asCustomer.message(raw)).body).toBe('{"raw":true}');
    expect((await open(sender, { tenant }, 'messages')).rows('Messages')[0]).toContain('Endpoint removed');
  });

  it('leaves adding endpoints to the application if canAddEndpoints is off', async () => {
    const portal = WebhookPortalModule.forRoot({ name: 'Acme', baseUrl: 'http://localhost', canAddEndpoints: false });
    const sender = await formats.start({}, { deliveries: { imports: [portal] } });
    const { own, id, tenant, receiver } = await sender.customer({ metadata: { shop: 'a' } });
    const fields = { url: receiver.url, which: 'all', description: 'Mine' };

    for (const path of ['endpoints', 'events']) {
      expect((await open(sender, { tenant }, path)).html).not.toContain('endpoints/new');
    }
    expect((await open(sender, { tenant: 'new' }, 'endpoints')).text).toContain('Endpoints that you add in Acme');
    expect((await open(sender, { tenant }, 'endpoints/new')).status).toBe(404);
    const posted = await open(sender, { tenant }, 'endpoints', { method: 'POST', body: new URLSearchParams(fields) });
    expect(posted.status).toBe(404);
    await (await open(sender, { tenant }, `endpoints/${id}/edit`)).press('Save', fields);
    expect((await own.endpoints()).items).toMatchObject([{ description: 'Mine', metadata: { shop: 'a' } }]);
  });

  it('refuses a secret that the format could not send as a header', async () => {
    const sender = await start({ headers: ({ secret }) => ({ 'X-Token': secret }) });
    const { url } = await sender.receiver();
    const form = await open(sender, { tenant: 'a' }, 'endpoints/new');

    const refused = await form.press('Add endpoint', { url, which: 'all', secret: 'sixteen characters for 5 €' });

    expect(refused.error('secret')).toContain('sent in a header');
  });

  it('tells the customer that a test of a broken format is not their fault', async () => {
    const sender = await start({ body: () => '' });
    const { id, tenant } = await sender.customer();
    logged('error');

    const tested = await (await open(sender, { tenant }, `endpoints/${id}`)).press('Send test');

    const page = await until('the page has the result', async () => {
      const again = await tested.reload();
      return !again.reloads && again;
    });
    expect(page.text).toContain('because of a problem at Acme. Your endpoint is not at fault.');
    expect((await page.follow('webhook.test')).text).toContain('The content can’t be shown at the moment.');
  });

  it('does not say that a resent message is on its way if the format filters it', async () => {
    const sender = shared();
    const { tenant } = await sender.customer({ metadata: { shop: 'a' } });
    const message = await publishMessage(sender, tenant, { data: { shop: 'b' } });
    await sender.tester.settled();

    const resent = await (await open(sender, { tenant }, `messages/${message}`)).press('Resend');
    await sender.tester.settled();

    expect((await resent.reload()).text).not.toContain('on its way');
  });

  it('names the days of disableAfter', async () => {
    const sender = await start(acme, { disableAfter: '30d' });
    const { id, tenant } = await sender.customer();
    await formats.database.query(
      "UPDATE deliveries.webhook_endpoints SET status = 'disabled', disabled_reason = 'failing', disabled_at = now()",
    );

    expect((await open(sender, { tenant }, `endpoints/${id}`)).text).toContain('Every attempt failed for 30 days');
  });
});

it('the JSON API uses the default format, takes a secret at a rotation, and shows the body of an endpoint', async () => {
  const sender = shared();
  const { url } = await sender.receiver();
  const call = async (path: string, body?: object) => {
    const init = body && {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    };
    const response = await fetch(`${await sender.app.getUrl()}/api/webhooks/${path}`, init);
    return (await response.json()) as { endpoint: { id: string }; body: string };
  };

  const { endpoint } = await call('endpoints', { url });
  const { endpoint: standard } = await sender.webhooks.of('a').create({ url, format: null });
  const message = await publishMessage(sender, 'a', { data: 1 });

  expect(endpoint).toMatchObject({ format: 'acme', schemes: [] });
  expect(await call('endpoints', { url, format: null })).toMatchObject({ statusCode: 400 });
  expect(await call(`endpoints/${endpoint.id}/rotate-secret`, { secret: 'x'.repeat(16) })).toEqual({
    secret: 'x'.repeat(16),
  });
  expect(await call(`messages/${message}?endpiont=${standard.id}`)).toMatchObject({ statusCode: 400 });
  expect((await call(`messages/${message}`)).body).toBe('{"event":"order.paid","payload":1}');
  expect((await call(`messages/${message}?endpoint=${standard.id}`)).body).toMatch(/^\{"type":/);
});

it('operators see the body that was sent', async () => {
  const sender = shared();
  const { tenant } = await sender.customer();
  await publishMessage(sender, tenant, { data: 1 });
  const { deliveries } = await sender.operations.list({ channel: 'webhooks' });

  const { body } = await sender.operations.show(deliveries[0]!.id);

  expect(body).toEqual({ text: '{"event":"order.paid","payload":1}', encoding: 'utf8' });
});

it('the list of receivers does not call an endpoint failing if its format fails', async () => {
  const sender = await start({ body: () => '' });
  const { publish } = await sender.customer();
  logged('error');

  await publish();

  const page = await until('the list has the endpoint', async () => {
    const html = await (await fetch(`${await sender.app.getUrl()}/admin/deliveries/receivers`)).text();
    return /format_failed|your format fails/.test(html) && html;
  });
  expect(page).toContain('your format fails since');
});
