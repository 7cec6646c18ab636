import { Client } from 'pg';
import { handlerOf, orderPaid } from '../support/handlers/handlers';
import { useApp } from '../support/fixture';
import { ModulesContainer } from '@nestjs/core';
import { until } from '../support/until';
import { startDashboardApp, type DashboardApp } from '../support/operators/dashboard-app';
import { isLongRun } from '../support/long-run';
import { platforms } from '../support/http-platforms';

const unknown = '0193abcd-0000-7000-8000-000000000001';

/** Every route of the dashboard, requested without permission. `{id}` is a failed delivery. */
const routes = [
  ['GET', ''],
  ['GET', 'now'],
  ['GET', 'handlers'],
  ['GET', 'handler?name=crm'],
  ['GET', 'messages?status=failed'],
  ['GET', 'messages/{id}'],
  ['GET', 'receiver?channel=letters'],
  ['GET', 'receivers'],
  ['GET', 'failures'],
  ['GET', 'processes'],
  ['GET', 'schedules'],
  ['GET', 'replay?handler=crm'],
  ['GET', 'run-again?id={id}'],
  ['GET', 'confirm?kind=cancel&status=failed'],
  ['GET', 'log'],
  ['GET', 'search?q={id}'],
  ['GET', 'sign-in'],
  ['GET', 'assets/{script}'],
  ['POST', 'cancel'],
] as const;

const actions = [
  'send-now',
  'begin',
  'retry-group',
  'selected',
  'run-now',
  'run-schedule',
  'unschedule',
  'stop',
  'restore',
  'begin-replay',
  'stop-replay',
  'run-again',
  'retry',
  'cancel',
  'pause',
  'resume',
];

const token = 't'.repeat(43);
const fields = {
  token,
  kind: 'cancel',
  status: 'failed',
  channel: 'letters',
  for: '2h',
  act: 'cancel',
  operation: unknown,
};

// All platforms, because requests and responses go through Nest's adapters.
describe.each(platforms)('the routes on %s', (platform) => {
  const prefix = platform === 'express' ? 'v1/ops' : undefined;
  const { database, keep } = useApp({ database: 'shared' });
  let app: DashboardApp;
  let id: string;
  let script: string;
  /** CI tries each row on Express, and the first and last two on the others. */
  const onPlatform = <Row>(rows: readonly Row[]): readonly Row[] =>
    isLongRun || platform === 'express' ? rows : [...rows.slice(0, 2), ...rows.slice(-2)];

  beforeAll(async () => {
    app = await startDashboardApp(database.url, {
      platform,
      prefix,
      providers: [handlerOf(orderPaid, { name: 'crm' })],
    });
    keep(app);
    await until('the handler is known', async () => (await app.operations.processes()).length);
    app.letters.manners.set('Ada', '410');
    [id] = (await app.record('letters', [{ payload: { text: 'a secret' }, recipient: 'a person' }])) as [string];
    await until('it failed', async () => (await app.operations.show(id)).status === 'failed');
    const page = await (await ask('GET', 'now', { cookie: 'operator=anna' })).text();
    script = /assets\/(dashboard-[0-9a-f]+\.js)/.exec(page)![1]!;
  });

  const address = (path: string): string =>
    path === '' ? app.url.slice(0, -1) : app.url + path.replace('{id}', id).replace('{script}', script);

  const ask = (method: string, path: string, headers: Record<string, string> = {}): Promise<Response> =>
    fetch(address(path), {
      method,
      headers,
      redirect: 'manual',
      ...(method === 'POST' ? { body: new URLSearchParams({ ...fields, id }) } : {}),
    });

  /** All data that a request could have changed. */
  const facts = (): Promise<unknown[]> =>
    database.query(`
      SELECT (SELECT jsonb_agg(to_jsonb(d) ORDER BY d.id) FROM deliveries.deliveries d) AS deliveries,
             (SELECT jsonb_agg(to_jsonb(e) ORDER BY e.id) FROM deliveries.events e) AS events,
             (SELECT jsonb_agg(to_jsonb(p)) FROM deliveries.delivery_pauses p) AS pauses`);

  it.each(onPlatform(routes))('%s %s requires the permission of the guard', async (method, path) => {
    const before = await facts();
    for (const headers of [undefined, { cookie: `nest-deliveries-form=${token}`, 'sec-fetch-site': 'same-origin' }]) {
      const answer = await ask(method, path, headers);
      expect(answer.status).toBe(403);
      expect(answer.headers.get('cache-control')).toBe('no-store');
      expect(await answer.text()).not.toMatch(/Ada|letters|dashboard/);
    }
    expect(await facts()).toEqual(before);
  });

  it('shows the first line while other parts of the page take too long', async () => {
    const holder = new Client({ connectionString: database.url });
    await holder.connect();
    await holder.query('BEGIN; LOCK TABLE deliveries.delivery_operations');
    const page = await ask('GET', 'now', { cookie: 'operator=anna' });
    await holder.end();
    expect(page.status).toBe(200);
    expect(await page.text()).toMatch(/ failed.* and needs? a decision/);
  });

  it('these are all routes of the dashboard', () => {
    const prototype = [...app.nest.get(ModulesContainer).values()]
      .flatMap((module) => [...module.controllers.values()])
      .map(({ metatype }) => metatype as { prototype: object })
      .find((controller) => Reflect.getMetadata('path', controller) === 'admin/deliveries')!.prototype;
    const inherited = Object.getPrototypeOf(prototype) as Record<string, object>;
    const declared = Object.getOwnPropertyNames(inherited).flatMap((name) => {
      const path = Reflect.getMetadata('path', inherited[name]!) as string | undefined;
      return path === undefined
        ? []
        : [`${Reflect.getMetadata('method', inherited[name]!)} ${path.replace(/^\/$/, '')}`];
    });
    const tried = routes.map(
      ([method, path]) =>
        `${method === 'GET' ? 0 : 1} ${path
          .replace(/\?.*/, '')
          .replace('{id}', ':id')
          .replace('{script}', ':name')
          .replace(/^cancel$/, ':action')}`,
    );
    expect(tried.toSorted()).toEqual(declared.toSorted());
  });

  const mine = { cookie: `operator=anna; nest-deliveries-form=${token}` };

  it.each(onPlatform(actions))('%s rejects forms of other sites', async (path) => {
    const before = await facts();
    for (const headers of [
      { ...mine, 'sec-fetch-site': 'cross-site' },
      { ...mine, 'sec-fetch-site': 'same-site' },
      { ...mine, origin: 'http://evil.example' },
      { ...mine, origin: 'null' },
      { cookie: 'operator=anna', 'sec-fetch-site': 'same-origin' },
      { cookie: `operator=anna; nest-deliveries-form=${'u'.repeat(43)}`, 'sec-fetch-site': 'same-origin' },
    ]) {
      const answer = await ask('POST', path, headers);
      expect([headers, answer.status]).toEqual([headers, 403]);
      expect(await answer.text()).toMatch(/Nothing was (done|changed)/);
    }
    expect(await facts()).toEqual(before);
  });

  it.each(onPlatform(['pause']))('%s names the Host header if a proxy may have cut its port', async (path) => {
    const behindProxy = await ask('POST', path, { ...mine, origin: 'http://127.0.0.1:8080' });
    expect(await behindProxy.text()).toMatch(/Host header.*\$http_host/);
    const foreign = await ask('POST', path, { cookie: 'operator=anna', 'sec-fetch-site': 'cross-site' });
    expect(await foreign.text()).not.toContain('Host header');
    // The browser has held its cookie back, and a new one would outdate the forms of its open tabs.
    expect(foreign.headers.getSetCookie()).toEqual([]);
  });

  it.each(onPlatform(routes.filter(([method]) => method === 'GET')))(
    '%s %s can’t be cached by others or shown in a frame',
    async (method, path) => {
      const { status, headers } = await ask(method, path, { cookie: 'operator=anna' });
      expect(status).toBe(/^$|^search|^sign-in/.test(path) ? 303 : 200);
      const isAsset = path.startsWith('assets');
      expect(headers.get('cache-control')).toBe(isAsset ? 'private, max-age=31536000, immutable' : 'no-store');
      expect(headers.get('content-security-policy')).toMatch(
        /^default-src 'none'; script-src 'self'; style-src 'self';.*frame-ancestors 'none'/,
      );
      expect(headers.get('content-security-policy')).not.toMatch(/unsafe/);
      expect(headers.get('x-content-type-options')).toBe('nosniff');
      expect([headers.get('x-frame-options'), headers.get('x-robots-tag')]).toEqual(['DENY', 'noindex']);
      for (const policy of ['referrer', 'cross-origin-opener', 'cross-origin-resource']) {
        expect(headers.get(`${policy}-policy`)).toBe('same-origin');
      }
    },
  );

  it('redirects from its base path to the first page, with and without a trailing slash', async () => {
    const bare = await fetch(app.url.slice(0, -1), { headers: { cookie: 'operator=anna' } });
    expect([bare.url, bare.status]).toEqual([`${app.url}now`, 200]);
    expect((await ask('GET', 'now/', { cookie: 'operator=anna' })).status).toBe(platform === 'fastify' ? 404 : 200);
  });

  it('shows payloads and recipients only to users who may see them', async () => {
    const seen = async (operator: string): Promise<boolean[]> => {
      const text = await (await ask('GET', 'messages/{id}', { cookie: `operator=${operator}` })).text();
      return ['a secret', 'a person'].map((secret) => text.includes(secret));
    };
    expect([await seen('anna'), await seen('grace')]).toEqual([
      [false, false],
      [true, true],
    ]);
  });

  it.each<[string, number]>([
    [`messages/${unknown}`, 404],
    ['messages/nonsense', 404],
    ['messages?stauts=failed', 400],
    ['messages?status=lost', 400],
    ['messages?after=nonsense', 400],
    ['messages?from=soon', 400],
    ['now?window=1y', 400],
    ['receivers?limit=1001', 400],
    ['log?typ=nonsense', 400],
    ['assets/dashboard.js', 404],
  ])('%s returns %d and a page with an explanation', async (path, status) => {
    const answer = await ask('GET', path, { cookie: 'operator=anna' });
    expect(answer.status).toBe(status);
    expect(await answer.text()).not.toMatch(/^\{|node_modules|\n {4}at /);
  });

  const submit = (path: string, form: Record<string, string>): Promise<Response> =>
    fetch(address(path), {
      method: 'POST',
      headers: { ...mine, 'sec-fetch-site': 'same-origin' },
      body: new URLSearchParams({ token, ...form }),
    });

  it.each<[string, Record<string, string>, number]>([
    ['delete', {}, 400],
    ['begin', { kind: 'delete', status: 'failed' }, 400],
    ['begin', { kind: 'cancel', chanel: 'letters' }, 400],
    // Express parses it as an object. Without the channel, all failed deliveries would match.
    ['begin', { kind: 'cancel', status: 'failed', 'channel[x]': 'letters' }, 400],
    ['pause', { channel: 'letters', for: 'ever' }, 400],
    ['cancel', { id: unknown }, 404],
  ])('a form to %s with %p changes nothing', async (path, form, status) => {
    const before = await facts();
    expect((await submit(path, form)).status).toBe(status);
    expect(await facts()).toEqual(before);
  });

  it('a form returns to its page, which can be reloaded, and says once what was done', async () => {
    const answer = await fetch(address('pause'), {
      method: 'POST',
      headers: { ...mine, 'sec-fetch-site': 'same-origin' },
      body: new URLSearchParams({ token, channel: 'letters', for: '2h', back: 'messages?status=failed' }),
      redirect: 'manual',
    });
    expect([answer.status, answer.headers.get('location')]).toEqual([303, './messages?status=failed']);
    expect(await app.operations.pauses()).toMatchObject([{ channel: 'letters', actor: 'anna' }]);
    const notice = answer.headers.getSetCookie().find((cookie) => cookie.startsWith('nest-deliveries-notice='))!;
    expect(notice).toMatch(/; HttpOnly; SameSite=Strict; Max-Age=60$/);
    const cookie = `operator=anna; ${notice.split(';')[0]}`;
    const page = await ask('GET', 'messages?status=failed', { cookie });
    expect(await page.text()).toContain('Paused until');
    expect(page.headers.getSetCookie().join()).toMatch(/nest-deliveries-notice=;.*Max-Age=0/);
    const elsewhere = await submit('resume', { channel: 'letters', back: '//evil.example' });
    expect(elsewhere.url).toBe(`${app.url}now`);
  });

  it.each(['messages/\0', 'search?q=請求書', 'log?a\r\nb: c'])(
    'a form that names the page %j returns to the first one',
    async (back) => {
      const answer = await submit('resume', { channel: 'letters', back });
      expect([answer.status, answer.url]).toEqual([200, `${app.url}now`]);
    },
  );
});
