import { useApp } from '../support/fixture';
import type { SenderApp } from '../support/webhooks/sender-app';
import { noNames, open, Seen, startWithPortal } from '../support/webhooks/portal-visitor';
import { firstInCi } from '../support/long-run';
import { platforms } from '../support/http-platforms';

const { database, keep } = useApp({ database: 'shared' });
let sender: SenderApp;
let tenants = 0;

beforeAll(async () => {
  // The rules of production. No name resolves, so nothing can be sent.
  sender = keep(await startWithPortal(database.url, { webhooks: { http: { resolver: noNames } } }));
});

const url = 'https://hooks.example.com/in';

async function add(fields: Record<string, string>) {
  const tenant = `form-${(tenants += 1)}`;
  const form = await open(sender, { tenant }, 'endpoints/new');
  const page = await form.press('Add endpoint', { url, which: 'all', ...fields });
  return { page, endpoint: (await sender.webhooks.of(tenant).endpoints()).items[0] };
}

it.each(platforms.filter((platform) => platform !== 'express'))(
  'a link, a form and its result work on %s',
  async (platform) => {
    const other = keep(await startWithPortal(database.url, { platform, webhooks: { http: { resolver: noNames } } }));
    const form = await open(other, { tenant: platform }, 'endpoints/new');
    const page = await form.press('Add endpoint', { url, which: 'all' });
    expect([page.status, page.html]).toEqual([200, expect.stringContaining('whsec_')]);
    expect((await other.webhooks.of(platform).endpoints()).items).toMatchObject([{ url }]);
    expect((await Seen.at(form.url.replace(/points\/new$/, ''))).text).toContain('hooks.example.com');
    expect((await Seen.at(form.url.replace(/(?<=\/link\/.{9}).*/, ''))).text).toContain('This link is incomplete');
  },
);

describe('the form of an endpoint', () => {
  it.each([
    [{ headers: "-H 'X-Api-Key: 123'" }, { headerNames: [expect.stringMatching(/^x-api-key$/i)] }],
    [{ headers: 'X-Api-Key : 123' }, { headerNames: [expect.stringMatching(/^x-api-key$/i)] }],
    [{ headers: "'X-Api-Key: 123'\r\n" }, { headerNames: [expect.stringMatching(/^x-api-key$/i)] }],
    [{ url: ` "${url}\u200b" ` }, { url }],
    [{ url: 'https://MÜLLER.example.com/in' }, { url: 'https://müller.example.com/in' }],
    [{ url: 'https://hooks.example.com:8443/in\n' }, { url: 'https://hooks.example.com:8443/in' }],
    [{ perSecond: ' 2.5 ' }, { perSecond: 2.5 }],
    [{ perSecond: '0.1' }, { perSecond: expect.closeTo(0.1) }],
    [{ perSecond: '1000', secret: ' ' }, { perSecond: 1_000 }],
  ])('cleans %j', async (fields, saved) => {
    expect((await add(fields)).endpoint).toMatchObject(saved);
  });

  it.each([
    ['url', 'https://ada:secret@hooks.example.com/in', 'Remove the user name and password'],
    ['url', `${url}#top`, 'Remove the # and what follows it'],
    ['url', 'http://hooks.example.com/in', 'must begin with https://'],
    ['url', 'https://hooks.example.com/my hooks', 'contains a space'],
    ['url', 'https://hooks.example.com:8080/in', 'must use port 443 or 8443'],
    ['url', 'https://localhost/in', 'can’t be reached from the internet'],
    ['url', `${url}${'n'.repeat(2_048)}`, 'longer than 2,048 characters'],
    ['headers', '\nX-Shop: 1\nBearer 123', 'Line 3 is not a header'],
    ['headers', 'X-Shop: 1\nx-shop: 2', 'x-shop is there twice'],
    ['headers', 'Webhook-Id: 1', 'Webhook-Id can’t be set'],
    ['headers', 'X-Shop: 東京', 'The value of X-Shop may only contain ASCII'],
    ['perSecond', '1,5', 'without a comma'],
    ['perSecond', '1001', 'must be'],
    ['headers', `X-Shop: ${'1'.repeat(5_000)}`, 'At most 20 headers'],
    ['secret', 'hunter2', 'whsec_'],
  ])('comes back filled in, with the cause at %s: case %#', async (name, value, cause) => {
    const { page, endpoint } = await add({ description: 'My "shop"', ordered: 'on', [name]: value });
    expect([page.status, endpoint]).toEqual([400, undefined]);
    expect(page.error(name)).toContain(cause);
    expect([page.value(name), page.value('description')]).toEqual([value, 'My "shop"']);
    expect(page.html).toMatch(/name="ordered" value="on" checked/);
  });

  it('keeps the hidden value of a header that is saved unchanged', async () => {
    const tenant = 'hidden-value';
    const { endpoint } = await sender.webhooks.of(tenant).create({ url, headers: { 'X-Key': '1' } });
    const form = await open(sender, { tenant }, `endpoints/${endpoint.id}/edit`);
    const saved = await form.press('Save', { url, which: 'all', headers: form.value('headers') });
    expect([saved.status, saved.text]).toEqual([200, expect.stringContaining('Headers: X-Key')]);
  });
});

describe('addresses and filters', () => {
  const tenant = 'filters';
  let id: string;
  let message: string;
  const visit = (path: string) => open(sender, { tenant, timeZone: 'Europe/Berlin' }, path);

  beforeAll(async () => {
    id = (await sender.webhooks.of(tenant).create({ url })).endpoint.id;
    [message] = (await sender.publish(tenant, 'order.paid', 1)) as [string];
  });

  it('are not cached, indexed, framed or passed on to other sites', async () => {
    expect(Object.fromEntries((await visit('endpoints')).headers)).toMatchObject({
      'cache-control': 'no-store',
      'referrer-policy': 'same-origin',
      'x-content-type-options': 'nosniff',
      'x-robots-tag': 'noindex',
      'content-security-policy': expect.stringMatching(
        /^default-src 'none'(; [a-z-]+ 'self'){5}; base-uri 'none'; frame-ancestors 'none'$/,
      ),
    });
  });

  it('warn of at most three unknown parameters', async () => {
    const { text } = await visit('messages?zone=UTC&a&b&c&d');
    expect(text.match(/(?<=unknown parameter )\w+/g)).toEqual(['a', 'b', 'c']);
  });

  it('take ids in any spelling', async () => {
    const paths = [
      `endpoints/${id.toUpperCase()}`,
      `endpoints/%22${id}%22%20/edit`,
      `messages/${message.slice(4).toUpperCase()}`,
    ];
    for (const path of paths) expect([path, (await visit(path)).status]).toEqual([path, 200]);
    expect((await visit(`messages?endpoint=${id.toUpperCase()}`)).rows('Messages')).toHaveLength(1);
  });

  it.each(['type=Order.Paid', 'type=&state=&from=&before=', 'state=Pending', 'q=order.paid', 'utm_source=slack'])(
    'find the message with %s',
    async (query) => {
      const page = await visit(`messages?${query}`);
      expect(page.rows('Messages')).toHaveLength(1);
      expect(page.text).not.toContain('unknown');
    },
  );

  it.each([
    ['type=order.payed', 200, 'Did you mean order.paid?'],
    ['state=faild', 400, 'There is no faild to choose. Did you mean failed?'],
    ['serch=ord_1', 200, 'unknown parameter serch, which was ignored. Did you mean search?'],
    ['from=2026-02-31', 400, 'that month has 28 days'],
    ['until=0026-12-26', 400, 'must have the whole year'],
    ['endpoint=nope', 400, 'There is no nope to choose.'],
    [`type=${'x'.repeat(128)}`, 200, 'No message matches.'],
    [`type=${'x'.repeat(129)}`, 400, 'to choose.'],
  ])('name the mistake in %s', async (query, status, cause) => {
    const page = await visit(`messages?${query}&search=order.paid`);
    expect([page.status, page.text, page.value('search')]).toEqual([
      status,
      expect.stringContaining(cause),
      'order.paid',
    ]);
  });

  it('export nothing with a mistake in the filter, and name it', async () => {
    expect((await visit('messages.csv?state=faild')).text).toContain('Did you mean failed?');
    expect((await visit('messages.csv?serch=ord_1')).text).toContain('Did you mean search?');
  });

  it.each([
    ['2020-12-26', '2020-12-26T00:00'],
    ['2020-12-26 01:33 UTC', '2020-12-26T02:33'],
    ['2020-12-26 01:33:07.123456+00', '2020-12-26T02:33'],
  ])('read the time %s in the visitor’s zone', async (from, shown) => {
    const page = await visit(`endpoints/${id}/missed?from=${encodeURIComponent(from)}`);
    expect([page.status, page.value('from')]).toEqual([200, shown]);
  });

  it.each([
    ['2026-02-31T10:00', 'from', 'that month has 28 days'],
    ['0026-12-26T10:00', 'from', 'must have the whole year'],
    ['2026-12-27T10:00', 'until', 'It must be later than From.'],
  ])('keep the time %s in its field, and name the cause', async (from, name, cause) => {
    const page = await visit(`endpoints/${id}/missed?from=${from}&until=2026-12-26T10:00`);
    expect([page.status, page.value('from'), page.value('until')]).toEqual([400, from, '2026-12-26T10:00']);
    expect(page.error(name)).toContain(cause);
  });

  it('never answer garbage with a 500', async () => {
    const garbage = [
      '%00',
      '%ED%A0%80',
      '%E2%80%AE',
      '%0D%0A',
      '__proto__',
      '-1',
      '1e999',
      '9999-12-31',
      '1000-01-01',
      'x'.repeat(3_000),
    ];
    const pages = {
      messages: ['search', 'type', 'endpoint', 'state', 'from', 'until', 'before'],
      'messages.csv': ['search', 'from'],
      endpoints: ['after'],
      'endpoints/new': ['type'],
      [`endpoints/${id}`]: ['period', 'before', 'sent', 'failed'],
      [`endpoints/${id}/missed`]: ['from', 'until', 'state', 'before'],
      [`messages/${message}`]: ['pending'],
    };
    // CI sends NUL to each parameter, and all values to one text, one time and one cursor.
    const getsAllInCi = /^messages (search|before)$|missed from$/;
    const garbageFor = (parameter: string) => (getsAllInCi.test(parameter) ? garbage : firstInCi(garbage));
    const paths = Object.entries(pages).flatMap(([path, names]) =>
      names.flatMap((name) => garbageFor(`${path} ${name}`).map((value) => `${path}?${name}=${value}`)),
    );
    const broken: string[] = [];
    for (const path of paths) if ((await visit(path)).status >= 500) broken.push(path);
    expect(broken).toEqual([]);
  });

  it('never answer garbage in a form with a 500', async () => {
    const forms = {
      endpoints: ['id', 'once', 'url', 'description', 'headers', 'perSecond', 'secret'],
      'endpoints/:id/test': ['type', 'once'],
      'endpoints/:id/rotate': ['replaces', 'old', 'once'],
      'endpoints/:id': ['shown', 'headers'],
      'endpoints/:id/enable': ['message'],
      'endpoints/:id/revoke': ['current'],
      'endpoints/:id/recover': ['once', 'from', 'state', 'listed', 'asOf'],
      'endpoints/:id/stop': ['startedAt'],
      'messages/:message/resend': ['endpoint'],
      'messages/:message/skip': ['endpoint'],
    };
    const broken: string[] = [];
    for (const [at, value] of firstInCi(['\0', '\u202e\r\n', '__proto__', '1e999', 'x'.repeat(5_000)]).entries()) {
      // Each tenant has a limit of changes per minute.
      const own = { tenant: `garbage-${at}` };
      const { endpoint } = await sender.webhooks.of(own.tenant).create({ url });
      const [sent] = await sender.publish(own.tenant, 'order.paid', 1);
      for (const [route, names] of Object.entries(forms)) {
        const path = route.replace(':id', endpoint.id).replace(':message', sent!);
        for (const name of names) {
          const body = new URLSearchParams({ url, which: 'all', [name]: value });
          if ((await open(sender, own, path, { method: 'POST', body })).status >= 500) {
            broken.push(`${route} ${name} ${at}`);
          }
        }
      }
    }
    expect(broken).toEqual([]);
  });
});
