import { randomBytes, randomUUID } from 'node:crypto';
import type { NewEndpoint } from 'nest-deliveries/webhooks';
import { Webhook } from 'standardwebhooks';
import { DataSource } from 'typeorm';
import { until } from '../../../support/until';
import {
  acme,
  bodiesAt,
  type FormatMessage,
  hmac,
  logged,
  publishMessage,
  useFormats,
  useSharedSender,
  withAttempt,
} from './support';

type Unsigned = Pick<FormatMessage, 'data' | 'endpoint' | 'createdAt'>;

class Meddling {
  readonly prefix = 'v1';
  filter(message: Unsigned) {
    Object.assign(message.data, { n: 'changed' });
    Object.assign(message.endpoint.metadata, { v: 'changed' });
    message.createdAt.setTime(0);
    return true;
  }
  body({ data, endpoint, createdAt }: Unsigned) {
    return JSON.stringify([this.prefix, data, endpoint.metadata, createdAt.getTime() > 0]);
  }
}

const watchedHeaders = jest.fn(() => ({}));
const overridingHeaders = ({ attempt, test }: FormatMessage) => ({
  'content-TYPE': 'application/x-www-form-urlencoded',
  'USER-AGENT': 'Acme/1',
  'x-api-key': 'ours',
  'X-Attempt': attempt,
  'X-Test': test ? 'yes' : undefined,
});
/** One test gives this format its headers. */
const growing = { body: acme.body };

const { start } = useFormats();
const shared = useSharedSender({
  formats: {
    acme,
    plain: { body: acme.body },
    signed: { headers: acme.headers },
    watched: { body: acme.body, headers: watchedHeaders },
    echo: { body: (message) => JSON.stringify(message) },
    meddling: new Meddling(),
    own: { headers: overridingHeaders },
    token: { headers: ({ secret }) => ({ 'X-Secret': secret }) },
    growing,
  },
});
const withoutFormats = useSharedSender({});

describe('the body', () => {
  it('is the one of the format in a send, a test and the log of messages', async () => {
    const sender = shared();
    const { own, id, tenant, receiver } = await sender.customer({ format: 'acme' });

    const message = await publishMessage(sender, tenant, { data: { total: 42, note: 'Grüße 🎁' } });
    await sender.tester.drain();
    const test = await own.sendTest(id, 'order.refunded');
    await sender.tester.drain();

    const sent = [
      '{"event":"order.paid","payload":{"total":42,"note":"Grüße 🎁"}}',
      '{"event":"order.refunded","payload":{"n":1}}',
    ];
    expect(bodiesAt(receiver)).toEqual(sent);
    expect([(await own.message(message)).body, (await own.message(test.messageId)).body]).toEqual(sent);
  });

  it('is shown for any endpoint in an application without formats, also a removed one', async () => {
    const sender = withoutFormats();
    const { own, id, publish } = await sender.customer();
    const message = await publish();
    await own.remove(id);

    expect((await own.message(message, { endpoint: id })).body).toMatch(/^\{"type":"order.paid"/);
  });

  it('is signed by Standard Webhooks if the format has no headers', async () => {
    const sender = shared();
    const { own, id, secret, receiver, publish } = await sender.customer({ format: 'plain' });

    await publish();
    await sender.tester.drain();

    const { body, headers } = receiver.arrivals[0]!;
    expect(new Webhook(secret).verify(body.toString(), headers)).toEqual({ event: 'order.paid', payload: { n: 0 } });
    expect(await own.endpoint(id)).toMatchObject({ format: 'plain', schemes: ['standard'] });
  });

  it('is the usual envelope if the format has no body', async () => {
    const sender = shared();
    const { receiver, publish } = await sender.customer({ format: 'signed' });

    await publish();
    await sender.tester.drain();

    expect(JSON.parse(bodiesAt(receiver)[0]!)).toEqual({
      type: 'order.paid',
      timestamp: expect.any(String),
      data: { n: 0 },
    });
  });

  it.each([
    ['other JSON', () => '[ {"shop": "a"} ]'],
    ['the usual envelope', () => JSON.stringify({ type: 'order.paid', timestamp: new Date(), data: { shop: 'a' } })],
  ])('is sent unchanged if it was published as bytes of %s, and data is its parsed JSON', async (_, make) => {
    const sender = shared();
    const { own, tenant, receiver } = await sender.customer({ format: 'watched' });
    const body = make();

    const id = await publishMessage(sender, tenant, { body: Buffer.from(body) });
    await sender.tester.drain();

    expect(bodiesAt(receiver)).toEqual([body]);
    expect(watchedHeaders).toHaveBeenLastCalledWith(expect.objectContaining({ id, body, data: JSON.parse(body) }));
    expect((await own.message(id)).body).toBe(body);
  });

  it('is formatted if it is too large for the batch that reads endpoints', async () => {
    const sender = shared();
    const { tenant, receiver } = await sender.customer({ format: 'acme', metadata: { shop: 'a' } });
    const text = 'x'.repeat(100_000);

    await publishMessage(sender, tenant, { data: { shop: 'b', text } });
    await publishMessage(sender, tenant, { data: { shop: 'a', text } });
    await sender.tester.drain();

    expect(bodiesAt(receiver)).toEqual([JSON.stringify({ event: 'order.paid', payload: { shop: 'a', text } })]);
  });

  it('stays the same in a retry, and follows a changed URL or metadata', async () => {
    const sender = shared();
    const { own, id, tenant, receiver, publish } = await sender.customer({ format: 'echo', metadata: { v: '1' } });
    receiver.answer(() => 500);

    const message = await publish();
    await sender.tester.drain();
    await sender.tester.clock.advance('1m');
    await sender.tester.drain();
    await own.update(id, { url: `${receiver.url}/2`, metadata: { v: '2' } });
    await sender.tester.drain();

    const [first, retry, changed] = bodiesAt(receiver);
    expect(JSON.parse(first!)).toEqual({
      id: message,
      tenant,
      type: 'order.paid',
      createdAt: (await own.message(message)).createdAt.toISOString(),
      test: false,
      data: { n: 0 },
      endpoint: { id, url: receiver.url, metadata: { v: '1' } },
    });
    expect(retry).toBe(first);
    expect(JSON.parse(changed!).endpoint).toEqual({ id, url: `${receiver.url}/2`, metadata: { v: '2' } });
  });

  it('is that of the given endpoint in `message`, and by default that of the first', async () => {
    const sender = shared();
    const { own, id, receiver, publish } = await sender.customer({ format: 'acme' });
    const { endpoint: standard } = await own.create({ url: receiver.url });
    const message = await publish();

    expect((await own.message(message)).body).toMatch(/^\{"event":/);
    expect((await own.message(message, { endpoint: id })).body).toMatch(/^\{"event":/);
    expect((await own.message(message, { endpoint: standard.id })).body).toMatch(/^\{"type":/);
    const { id: foreign } = await sender.customer({ format: 'acme' });
    await expect(own.message(message, { endpoint: foreign })).rejects.toMatchObject({ code: 'WEBHOOK_NOT_FOUND' });
  });

  it('is the standard one in `message` if the message has no endpoint any more', async () => {
    const sender = shared();
    const { own, id, publish } = await sender.customer({ format: 'acme' });
    const message = await publish();
    await own.remove(id);

    expect(await own.message(message)).toMatchObject({ endpoints: [], body: expect.stringMatching(/^\{"type":/) });
  });

  it('is reported after the start if it differs between two calls', async () => {
    const errors = logged('error');
    const dated = { body: () => JSON.stringify({ at: Math.floor(Date.now() / 1_000) }) };
    await start({ formats: { acme, dated } });

    await until('the check has run', () => errors.length > 0);

    expect(errors).toEqual([expect.stringMatching(/formats\.dated\.body.*order\.paid.*createdAt/s)]);
  });
});

it('each function gets its own copy of the message, and a method gets its object', async () => {
  const sender = shared();
  const { receiver, publish } = await sender.customer({ format: 'meddling', metadata: { v: '1' } });

  await publish();
  await sender.tester.drain();

  expect(bodiesAt(receiver)).toEqual(['["v1",{"n":0},{"v":"1"},true]']);
});

describe('the headers', () => {
  it('replace our signatures and legacyHeaders', async () => {
    const sender = await start({ formats: { acme }, legacyHeaders: () => ({ 'X-Legacy': '1' }) });
    const { own, id, receiver, publish } = await sender.customer({ format: 'acme' });

    await publish();
    await sender.tester.drain();

    const names = Object.keys(receiver.arrivals[0]!.headers).filter((name) => /^(x|webhook)-/.test(name));
    expect(names).toEqual(['x-acme-signature']);
    expect(receiver.arrivals[0]!.headers['content-type']).toBe('application/json');
    expect((await own.endpoint(id)).schemes).toEqual([]);
  });

  it("override the customer's, Content-Type and User-Agent in any case, with numbers as text", async () => {
    const sender = shared();
    const customer = await sender.customer({ format: 'own', headers: { 'X-Api-Key': 'theirs', 'X-Team': 'a' } });
    customer.receiver.answer(() => 500);

    await customer.publish();
    await sender.tester.drain();
    await sender.tester.clock.advance('1m');
    await sender.tester.drain();
    await customer.own.sendTest(customer.id);
    await sender.tester.drain();

    const [first, retry, test] = customer.receiver.arrivals.map((arrival) => arrival.headers);
    expect(first).toMatchObject({
      'content-type': 'application/x-www-form-urlencoded',
      'user-agent': 'Acme/1',
      'x-api-key': 'ours',
      'x-team': 'a',
      'x-attempt': '1',
    });
    expect([first!['x-test'], retry!['x-attempt'], test!['x-test']]).toEqual([undefined, '2', 'yes']);
  });

  it('have no values in the details of a failed attempt', async () => {
    const sender = shared();
    const { own, receiver, publish } = await sender.customer({ format: 'token', secret: 'the-customers-secret' });
    receiver.answer(() => 500);

    const id = await publish();
    await sender.tester.drain();

    const message = await withAttempt(own, id);
    expect(message.endpoints[0]!.attempts[0]!.requestHeaders).toContainEqual({ name: 'X-Secret', value: undefined });
    expect(JSON.stringify(message)).not.toContain('the-customers-secret');
  });

  it('come beside our signature if the format had none when the endpoint was created', async () => {
    const sender = shared();
    const { secret, receiver, publish } = await sender.customer({ format: 'growing' });

    Object.assign(growing, { headers: acme.headers });
    await publish();
    await sender.tester.drain();

    const { body, headers } = receiver.arrivals[0]!;
    expect(headers['x-acme-signature']).toBe(hmac(secret, body));
    expect(() => new Webhook(secret).verify(body.toString(), headers)).not.toThrow();
  });
});

describe('a secret of a format with headers', () => {
  it('signs as the text that was imported or shown', async () => {
    const sender = shared();
    const imported = [`whsec_${randomBytes(32).toString('hex')}`, randomUUID(), ' pass wörd\n', '', 'x'.repeat(1_024)];

    for (const given of [...imported, undefined]) {
      const { secret, receiver, publish } = await sender.customer({ format: 'acme', secret: given });
      await publish();
      await sender.tester.drain();

      const { body, headers } = receiver.arrivals[0]!;
      expect(secret).toBe(given ?? /^whsec_.{44}$/.exec(secret)?.[0]);
      expect(headers['x-acme-signature']).toBe(hmac(secret, body));
    }
  });

  it('keeps signing until its overlap ends or is revoked', async () => {
    const sender = shared();
    const { own, id, receiver, publish } = await sender.customer({ format: 'acme', secret: 'first' });
    const signer = async (...secrets: string[]) => {
      await publish();
      await sender.tester.drain();
      const { body, headers } = receiver.arrivals.at(-1)!;
      return secrets.find((secret) => headers['x-acme-signature'] === hmac(secret, body));
    };

    expect(await own.rotateSecret(id, { secret: 'second' })).toEqual({ secret: 'second' });
    expect(await signer('first', 'second')).toBe('first');
    await own.revokeOldSecrets(id);
    expect(await signer('first', 'second')).toBe('second');
    const { secret: third } = await own.rotateSecret(id, { overlap: 300 });
    await until('the overlap has ended', async () => (await signer('second', third!)) === third);
  });

  it('is refused if it is no text, too long, or too short for a customer', async () => {
    const sender = await start({ formats: { acme }, defaultFormat: 'acme' });
    const { url } = await sender.receiver();
    const [own, limited] = [sender.webhooks.of('a'), sender.webhooks.of('a', { limited: true })];
    const refusal = { name: 'WebhookInputError', field: 'secret' };

    for (const secret of ['x'.repeat(1_025), null, 42, Buffer.from('x'), 'half \ud83c']) {
      await expect(own.create({ url, secret } as never)).rejects.toMatchObject(refusal);
    }
    await expect(limited.create({ url, secret: 'x'.repeat(15) })).rejects.toMatchObject(refusal);
    const { endpoint } = await limited.create({ url, secret: 'x'.repeat(16) });
    await expect(limited.rotateSecret(endpoint.id, { secret: '' })).rejects.toMatchObject(refusal);
    expect((await own.endpoint(endpoint.id)).secretId).toBe(endpoint.secretId);
  });
});

describe('a secret without a format', () => {
  it('can be chosen at a rotation, and a repeat with another secret is another rotation', async () => {
    const sender = withoutFormats();
    const { own, id, receiver, publish } = await sender.customer();
    const [one, two] = [1, 2].map(() => `whsec_${randomBytes(32).toString('base64')}`);

    await own.rotateSecret(id, { secret: one, idempotencyKey: 'k' });
    const { secretId } = await own.endpoint(id);
    expect(await own.rotateSecret(id, { secret: one, idempotencyKey: 'k' })).toEqual({ secret: one });
    expect((await own.endpoint(id)).secretId).toBe(secretId);
    expect(await own.rotateSecret(id, { secret: two, idempotencyKey: 'k' })).toEqual({ secret: two });
    await publish();
    await sender.tester.drain();

    const { body, headers } = receiver.arrivals[0]!;
    expect(() => new Webhook(two!).verify(body.toString(), headers)).not.toThrow();
  });

  it('is refused in another form, with a pointer to formats that customers do not get', async () => {
    const sender = withoutFormats();
    const given = { url: (await sender.receiver()).url, secret: randomUUID() };

    await expect(sender.webhooks.of('a').create(given)).rejects.toThrow(/whsec_.*endpoints\.formats/);
    await expect(sender.webhooks.of('a', { limited: true }).create(given)).rejects.toThrow(/75 bytes\. Nothing/);
  });

  it('gets one warning if it looks like hexadecimal text, which would sign with other bytes', async () => {
    const sender = withoutFormats();
    const warnings = logged('warn');

    await sender.customer({ secret: `whsec_${randomBytes(32).toString('base64')}` });
    expect(warnings).toEqual([]);
    await sender.customer({ secret: `whsec_${'ab12'.repeat(16)}` });
    await sender.customer({ secret: `whsec_${'cd34'.repeat(16)}` });

    expect(warnings).toEqual([expect.stringMatching(/hexadecimal.*endpoints\.formats/s)]);
    expect(warnings[0]).not.toContain('ab12');
  });
});

describe('the format of an endpoint', () => {
  it('is defaultFormat unless the call names another one, or null', async () => {
    const sender = await start({ formats: { acme, other: {} }, defaultFormat: 'acme' });
    const formatOf = async (given: Partial<NewEndpoint>) => {
      const { own, id } = await sender.customer(given);
      return (await own.endpoint(id)).format;
    };

    expect(await formatOf({})).toBe('acme');
    expect(await formatOf({ format: 'other' })).toBe('other');
    expect(await formatOf({ format: null })).toBeUndefined();
  });

  it('is refused in an application without formats', async () => {
    const own = withoutFormats().webhooks.of('acme');

    await expect(own.create({ url: 'http://127.0.0.1/', format: 'json' })).rejects.toMatchObject({ field: 'format' });

    expect((await own.endpoints()).items).toEqual([]);
  });

  it('is refused if it is unknown, or has headers beside schemes', async () => {
    const sender = shared();

    await expect(sender.customer({ format: 'acne' })).rejects.toMatchObject({
      field: 'format',
      message: expect.stringContaining('did you mean "acme"'),
    });
    await expect(sender.customer({ format: 'constructor' })).rejects.toMatchObject({ field: 'format' });
    await expect(sender.customer({ format: 'acme', schemes: ['standard'] })).rejects.toMatchObject({
      field: 'schemes',
    });
  });

  it.each([
    [{ formats: { acme }, defaultFormat: 'acne' }, /endpoints\.defaultFormat.*"acne".*"acme"/],
    [{ defaultFormat: 'acme' }, /endpoints\.defaultFormat/],
    [{ formats: { acme: { header: acme.headers } } }, /formats\.acme.*"header".*"headers"/],
    [{ formats: { acme: { body: '{}' } } }, /formats\.acme\.body must be a function/],
    [{ formats: { acme: acme.body } }, /formats\.acme/],
    [{ disableAfter: '4d' }, /endpoints\.disableAfter/],
    [{ disableAfter: '3651d' }, /endpoints\.disableAfter/],
  ])('stops the start with the options %j', async (endpoints, message) => {
    await expect(start(endpoints as never)).rejects.toThrow(message);
  });

  it.each([
    ['secret', 'another-secret', /rotateSecret/],
    ['format', null, /another endpoint/],
    ['schemes', ['ed25519'], /another endpoint/],
    ['disabled', true, /disable\(id\)/],
    ['status', 'disabled', /disable\(id\)/],
  ])('is not changed at all by an update with another %s, which is refused', async (field, value, advice) => {
    const { own, id } = await shared().customer({ format: 'acme' });
    const before = await own.update(id, {});
    expect(await own.update(id, before as never)).toEqual(before);

    const error = await own.update(id, { description: 'New', [field]: value }).catch((thrown: Error) => thrown);

    expect(error).toMatchObject({ field, message: expect.stringMatching(advice) });
    expect(JSON.stringify(error)).not.toContain('another-secret');
    expect(await own.update(id, {})).toEqual(before);
  });
});

it.each([
  ['order.payed', /"order\.payed" is not; the nearest is "order\.paid"/],
  ['order.Partly Refunded', /"order\.Partly Refunded" is not; the nearest is "order\.refunded"/],
  [undefined, /undefined is not/],
])('publish names the unknown type %s', async (type, message) => {
  const sender = shared();

  const published = sender.app
    .get(DataSource)
    .transaction((tx) => sender.webhooks.publish(tx, { tenant: 'a', type: type!, data: {} }));

  await expect(published).rejects.toThrow(message);
});

describe('a new endpoint with a field that switches it on or off', () => {
  const create = (tenant: string, fields: object) =>
    shared()
      .webhooks.of(tenant)
      .create({ url: 'http://127.0.0.1/', ...fields });

  it.each([
    ['disabled', true],
    ['enabled', false],
    ['active', 0],
    ['isActive', 'false'],
    ['status', 'paused'],
  ])('is refused with %s: %j', async (field, value) => {
    const tenant = randomUUID();

    await expect(create(tenant, { [field]: value })).rejects.toMatchObject({
      field,
      message: expect.stringContaining('disable(id)'),
    });

    expect((await shared().webhooks.of(tenant).endpoints()).items).toEqual([]);
  });

  it('is created if each such field says that it is on', async () => {
    const { endpoint } = await create(randomUUID(), { disabled: false, enabled: true, active: 1, status: 'enabled' });

    expect(endpoint.status).toBe('enabled');
  });
});

describe('a secret that a format sends as a header', () => {
  const token = { headers: ({ secret }: { secret: string }) => ({ 'X-Token': secret }) };
  const withToken = useSharedSender({ formats: { token, acme }, defaultFormat: 'token' });

  it('arrives with its umlauts, as fetch sends them', async () => {
    const sender = withToken();
    const { receiver, publish } = await sender.customer({ secret: 'Schlüssel für alle' });

    await fetch(receiver.url, { method: 'POST', headers: { 'X-Token': 'Schlüssel für alle' } });
    await publish();
    await sender.tester.drain();

    expect(receiver.arrivals.map(({ headers }) => headers['x-token'])).toEqual(Array(2).fill('Schlüssel für alle'));
  });

  it.each(['5 € a month', 'ключ', 'two\nlines', '🔑'])(
    'is refused on entry if it is %j, unless it only signs',
    async (secret) => {
      const sender = withToken();
      const { own, id, receiver } = await sender.customer();
      const refusal = { field: 'secret', message: expect.stringContaining('sent in a header') };

      await expect(own.create({ url: receiver.url, secret })).rejects.toMatchObject(refusal);
      await expect(own.rotateSecret(id, { secret })).rejects.toMatchObject(refusal);
      expect((await own.create({ url: receiver.url, secret, format: 'acme' })).secrets).toEqual({ secret });
    },
  );
});
