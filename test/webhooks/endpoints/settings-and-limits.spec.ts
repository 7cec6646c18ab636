import { DeliveryCleaner } from 'nest-deliveries';
import { EndpointChannel, type NewEndpoint, WebhookKeyring } from 'nest-deliveries/webhooks';
import { v7 } from 'uuid';
import { readOptions } from '../../../libs/webhooks/src/webhooks.options';
import { useApp } from '../../support/fixture';
import { SenderApp } from '../../support/webhooks/sender-app';
import { newKeyring } from '../../support/webhooks/webhooks-app';

const { database, keep } = useApp({ database: 'shared' });
const url = 'https://hooks.example.com/in';
const dayMs = 86_400_000;
let sender: SenderApp;

// Without the test mode, the rules for ports apply. The application has no workers, so it sends nothing.
beforeAll(async () => (sender = keep(await SenderApp.start(database.url, { webhooks: { http: {} } }))));

async function create(given: Partial<NewEndpoint> = {}, tenant = v7()) {
  const own = sender.webhooks.of(tenant);
  return { own, ...(await own.create({ url, ...given })).endpoint };
}
const fields = (count: number) => Object.fromEntries(Array.from({ length: count }, (_, n) => [`x-${n}`, 'a']));

describe('a new endpoint', () => {
  it.each<[string, Partial<NewEndpoint>, Partial<NewEndpoint>]>([
    ['a URL on port 8443', { url: 'https://example.com:8443/' }, { url: 'https://example.com:8080/' }],
    ['a description of 200 characters', { description: 'x'.repeat(200) }, { description: 'x'.repeat(201) }],
    ['an emoji, but not half of one', { description: '😀' }, { description: '\ud83d' }],
    ['20 fields of metadata', { metadata: fields(20) }, { metadata: fields(21) }],
    ['2 KiB of metadata', { metadata: { a: 'x'.repeat(2_040) } }, { metadata: { a: 'x'.repeat(2_041) } }],
    ['metadata without NUL', { metadata: { a: '\u0001' } }, { metadata: { a: '\0' } }],
    ['metadata with whole emojis', { metadata: { a: '😀' } }, { metadata: { a: '\ude00' } }],
    ['20 headers', { headers: fields(20) }, { headers: fields(21) }],
    ['4 KiB of headers', { headers: { a: 'x'.repeat(4_095) } }, { headers: { a: 'x'.repeat(4_096) } }],
    ['a header once, in any case', { headers: { 'X-A': '1', 'X-B': '2' } }, { headers: { 'X-A': '1', 'x-a': '2' } }],
    ['as little as 0.1 per second', { perSecond: 0.1 }, { perSecond: 0.099 }],
    ['as much as 1,000 per second', { perSecond: 1_000 }, { perSecond: 1_001 }],
    ['100 subscriptions', { eventTypes: Array(100).fill('order.*') }, { eventTypes: Array(101).fill('order.*') }],
    ['at least one scheme', { schemes: ['ed25519'] }, { schemes: [] }],
    ['an idempotency key of 255 characters', { idempotencyKey: 'k'.repeat(255) }, { idempotencyKey: 'k'.repeat(256) }],
  ])('can have %s', async (_, allowed, refused) => {
    await create(allowed);
    await expect(create(refused)).rejects.toMatchObject({ code: 'WEBHOOK_INPUT', field: Object.keys(refused)[0] });
  });

  it.each([
    ['url', ` <${url}#>\u200b\n`, url],
    ['url', 'https://MU\u0308NCHEN.example/In', 'https://münchen.example/In'],
    ['description', ' Billing\n', 'Billing'],
    ['eventTypes', ' * ', '*'],
    ['eventTypes', ['Order.Paid ', 'order.paid'], ['order.paid']],
    ['schemes', ['Standard', 'standard'], ['standard']],
  ])('has its %s cleaned: %j', async (field, given, stored) => {
    expect(await create({ [field]: given })).toMatchObject({ [field]: stored });
  });

  it('has its headers cleaned of invisible characters', async () => {
    expect((await create({ headers: { '\u200bX-Key ': 'a\u200b\n' } })).headerNames).toEqual(['X-Key']);
  });

  it.each([
    ['empty', [' ']],
    ['not-https', ['http://example.com/']],
    ['malformed', ['https://[/', 5]],
    ['too-long', [url.padEnd(2_049, 'x')]],
    ['character', [`${url} x`]],
    ['fragment', [`${url}#x`]],
    ['credentials', ['https://a:b@example.com/']],
    ['port', ['https://example.com:0/', 'https://example.com:80/']],
    ['host', ['https://example.com./', 'https://ex%61mple.com/', 'https://a..example.com/']],
    ['private', ['https://intranet/', 'https://10.0.0.1/']],
  ])('is refused with the reason %s for its URL', async (reason, urls) => {
    for (const given of urls) {
      await expect(create({ url: given as string })).rejects.toMatchObject({ field: 'url', reason });
    }
  });

  it('on this machine is referred to 127.0.0.1, but only in test mode', async () => {
    const testing = keep(await SenderApp.start(database.url, { webhooks: { http: { testMode: true } } }));
    for (const [local, reason] of [
      ['http://localhost:4000/in', 'private'],
      ['https://shop.LOCALHOST/in', 'private'],
      ['http://receiver:4000/in', 'private'],
      ['http://0.0.0.0:4000/in', 'not-https'],
      ['http://host.docker.internal/in', 'not-https'],
    ] as const) {
      const inTestMode = testing.webhooks.of('acme').create({ url: local });
      await expect(inTestMode).rejects.toMatchObject({ reason, message: expect.stringContaining('127.0.0.1') });
      await expect(create({ url: local })).rejects.toMatchObject({
        reason,
        message: expect.not.stringContaining('127'),
      });
    }
  });

  it('can’t have headers that we, proxies or browsers set', async () => {
    const prefixed = ['Webhook-A', 'Rullst-A', 'Content-Type', 'X-Forwarded-For', 'Sec-Fetch-Site'];
    for (const header of [...prefixed, 'Cookie', 'Forwarded', 'User-Agent', 'Accept-Encoding', 'Host']) {
      const refusal = { reason: 'header-reserved', header };
      await expect(create({ headers: { [header]: 'a' } })).rejects.toMatchObject(refusal);
    }
    await create({ headers: { 'X-Webhook-Token': 'a', 'X-Cookie': 'a', 'Cookie-Name': 'a' } });
    await expect(create({ headers: { 'X Key': 'a' } })).rejects.toMatchObject({ reason: 'header-name' });
    await expect(create({ headers: { 'X-Key': 'ü' } })).rejects.toMatchObject({ reason: 'header-value' });
  });
});

it('the values of headers don’t follow an endpoint to another port', async () => {
  const { own, id } = await create({ headers: { 'X-Key': 'a' } });
  await expect(own.update(id, { url: 'https://hooks.example.com:8443/in' })).rejects.toThrow('given again');
});

it('an old secret stays valid for a day by default, and for up to 30 days', async () => {
  const { own, id } = await create();
  const daysLeft = async () => ((await own.endpoint(id)).oldSecretsExpireAt!.getTime() - Date.now()) / dayMs;
  await own.rotateSecret(id);
  expect(await daysLeft()).toBeCloseTo(1, 1);
  await own.rotateSecret(id, { overlap: '30d' });
  expect(await daysLeft()).toBeCloseTo(30, 1);
  await expect(own.rotateSecret(id, { overlap: 30 * dayMs + 1 })).rejects.toMatchObject({ field: 'overlap' });
});

it('a tenant has up to 128 characters, and a search up to 1,000', async () => {
  await sender.webhooks.of('!~'.repeat(64)).messages({ search: 'x'.repeat(1_000) });
  expect(() => sender.webhooks.of('x'.repeat(129))).toThrow('tenant');
  await expect(sender.webhooks.of('a').messages({ search: 'x'.repeat(1_001) })).rejects.toThrow('search');
});

it.each([
  [30, 'changes', 'disable'],
  [60, 'resends', 'countFailed'],
] as const)('a customer can make %i %s a minute', async (perMinute, action, method) => {
  const { own, id } = await create();
  const call = () => sender.webhooks.of(own.tenant, { limited: true })[method](id);
  await call();
  await database.query(`UPDATE deliveries.webhook_paces SET next_at = now() + interval '1 h'`);
  await expect(call()).rejects.toThrow(new RegExp(`${action}: ${perMinute} a minute`));
});

it('endpoints are listed a hundred at a time', async () => {
  const { own } = await create();
  await database.query(
    `INSERT INTO deliveries.webhook_endpoints (id, tenant, event_types, schemes, sealed, created_at)
     SELECT gen_random_uuid(), tenant, event_types, schemes, sealed, now()
       FROM deliveries.webhook_endpoints, generate_series(1, 100) WHERE tenant = $1`,
    [own.tenant],
  );
  const first = await own.endpoints();
  const second = await own.endpoints(first.next);
  expect([first.items.length, second.items.length, second.next]).toEqual([100, 1, undefined]);
});

it('clean-up keeps messages for 30 days, and idempotency keys for one', async () => {
  const [expired, kept] = [30.1, 29.9].map((days) => v7({ msecs: Math.floor(Date.now() - days * dayMs) }));
  await database.query(`
    INSERT INTO deliveries.webhook_messages (tenant, id, type, deliveries, body)
      VALUES ('old', '${expired}', 'a', '{}', 'x'), ('old', '${kept}', 'a', '{}', 'x');
    INSERT INTO deliveries.webhook_paces (id, next_at)
      VALUES ('old 25', now() - interval '25 h'), ('old 23', now() - interval '23 h')`);
  await sender.app.get(DeliveryCleaner).runOnce();
  const left = await database.query(`SELECT id::text FROM deliveries.webhook_messages WHERE tenant = 'old'
    UNION ALL SELECT id FROM deliveries.webhook_paces WHERE id LIKE 'old %'`);
  expect(left).toEqual([{ id: kept }, { id: 'old 23' }]);
});

it.each([
  [500, 40_000],
  [50_000, 3_600_000],
])('a recovery spreads %i waiting and as many failed messages over %i ms', async (count, over) => {
  const { own, id } = await create();
  const preview = jest.spyOn(sender.operations, 'preview').mockResolvedValue({ count } as never);
  const begin = jest.spyOn(sender.operations, 'begin').mockResolvedValue({ id: v7() } as never);
  await own.recover(id);
  const options = begin.mock.calls.map((call) => call[2]);
  for (const spy of [preview, begin]) spy.mockRestore();
  expect(options).toMatchObject([{ over }, { over }]);
});

it('operators find an endpoint by its host, its URL or a parent domain, and by its name', async () => {
  const { id: lane } = await create({ url: 'https://in.shop.example:8443/a', description: 'ERP' }, 'ada');
  await create({ description: 'ERP' }, 'ada');
  const describer = sender.app.get(EndpointChannel).forOperators;
  const find = async (...texts: string[]) => Promise.all(texts.map((text) => describer.findByHost!(text, 5)));
  const exact = [{ lane, isExact: true }];
  expect(await find('IN.shop.example', 'http://in.shop.example:8443/b')).toEqual([exact, exact]);
  expect(await find('shop.example/a')).toEqual([[{ lane, isExact: false }]]);
  expect(await find('hop.example', 'in.shop.example:444', 'example')).toEqual([[], [], []]);
  expect(await describer.findReceivers!(`ada: ERP (${lane.slice(-6)})`, 5)).toEqual(exact);
});

it.each([
  ['maxPerTenant', [1, 1_000], [0, 1_001]],
  ['maxMessageSize', [1_024, 16_777_216], [1_023, 16_777_217]],
  ['keep', ['1d', '3650d'], [dayMs - 1, '3651d']],
  ['disableAfter', ['5d'], [5 * dayMs - 1]],
  ['ports', [[1, 65_535]], [[0], [65_536]]],
])('the option endpoints.%s takes %j, but not %j', (name, allowed, refused) => {
  const read = (value: unknown) => readOptions({ keyring: newKeyring(), eventTypes: {}, endpoints: { [name]: value } });
  for (const value of allowed) read(value);
  for (const value of refused) expect(() => read(value)).toThrow(name);
});

it('a keyring has up to eight keys with different ids, in either base64 alphabet and in quotes', () => {
  const bytes = Buffer.alloc(32, 0xfb);
  const from = (ids: string) => WebhookKeyring.from(`"${ids.replaceAll(/\w/g, `$&:${bytes.toString('base64url')} `)}"`);
  expect(from('abcdefgh').primary.bytes()).toEqual(bytes);
  expect(() => from('abcdefghi')).toThrow('8 keys');
  expect(() => from('aa')).toThrow('different ids');
});
