import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { type AddressInfo, connect, createServer } from 'node:net';
import { text as readText } from 'node:stream/consumers';
import { deliveryEvent } from 'nest-deliveries';
import { ServedPage } from '../support/operators/served-page';
import { handlerOf } from '../support/handlers/handlers';
import { record, useApp } from '../support/fixture';
import { startTcpProxy, type TcpProxy } from '../support/tcp-proxy';
import { spawnTs } from '../support/ts-child';
import { until } from '../support/until';
import { dashboardOf, type DashboardProcess } from './dashboard-process';
import { runBin } from '../support/operators/commands';

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
const orderPaid = deliveryEvent<{ orderId: string; note: string }>('order_paid', { subject: ({ orderId }) => orderId });

/** Three failed deliveries of an application that has stopped. */
beforeAll(async () => {
  const crm = handlerOf(orderPaid, { name: 'crm', maxAttempts: 1 }, () => Promise.reject(new Error('down')));
  const app = await fixture.start([crm]);
  await record(app, ...['ord_1', 'ord_2', 'ord_3'].map((orderId) => orderPaid({ orderId, note: 'leave at the door' })));
  await fixture.reach(3, 'failed');
  await app.close();
});

interface Dashboard extends DashboardProcess {
  /** The address of the pages, without a slash at its end. */
  readonly root: string;
  /** The cookie that the link has set. */
  readonly cookie: string;
}

async function start(url: string, ...flags: string[]): Promise<Dashboard> {
  const args = ['dashboard', '--port', '0', ...flags];
  const child = spawnTs('libs/commands/src/bin.ts', { args, env: { DATABASE_URL: url }, stdio: 'pipe' });
  const running = fixture.keep(await dashboardOf(child));
  const { headers } = await send(running.link);
  const root = new URL(headers.location!, running.link).href.replace(/\/now$/, '');
  return { ...running, root, cookie: headers['set-cookie']![0]!.split(';')[0]! };
}

/** Sends a request with exactly these headers, which `fetch` doesn't allow. A form makes it a POST. */
async function send(url: string, headers: Record<string, string> = {}, form?: Record<string, string>) {
  const type = form && { 'content-type': 'application/x-www-form-urlencoded' };
  const sent = request(url, { method: form ? 'POST' : 'GET', headers: { ...type, ...headers }, agent: false });
  sent.end(form && new URLSearchParams(form).toString());
  const [answer] = (await once(sent, 'response')) as [IncomingMessage];
  return { status: answer.statusCode, headers: answer.headers, text: await readText(answer) };
}

/** The rows of all tables. */
async function storedRows(): Promise<unknown> {
  return database.query(`
    SELECT table_name, query_to_xml(format('SELECT * FROM deliveries.%I t ORDER BY t::text', table_name), false, false, '')::text
      FROM information_schema.tables WHERE table_schema = 'deliveries' ORDER BY 1`);
}

const formToken = 't'.repeat(43);
const formCookie = `nest-deliveries-form=${formToken}`;
const pauseForm = { token: formToken, channel: 'handlers', lane: 'crm' };

/** Starts a proxy to the database, and returns it with the URL that leads through it. */
async function startProxy(): Promise<TcpProxy & { url: string }> {
  const url = new URL(database.url);
  const started = await startTcpProxy({ host: url.hostname, port: Number(url.port) });
  url.host = `127.0.0.1:${started.port}`;
  // A server that trusts its clients ignores the password.
  url.password ||= 'open-sesame';
  return Object.assign(started, { url: url.href });
}

const proxy = fixture.share(async () => fixture.keep(await startProxy()));
const dashboard = fixture.share(() => start(database.url, '--actor', 'ada'));
const readOnly = fixture.share(() => start(proxy().url, '--read-only'));

it('turns the token of its link into a cookie that scripts can’t read, and removes it from the address', async () => {
  const { link } = dashboard();
  const { status, headers } = await send(link);

  expect(link).toMatch(/^http:\/\/127\.0\.0\.1:\d+\/\?token=[\w-]{43}$/);
  expect([status, headers.location]).toEqual([303, '/nest-deliveries/now']);
  expect(headers['set-cookie']).toEqual([expect.stringMatching(/; Path=\/nest-deliveries; HttpOnly; SameSite=Lax$/)]);
});

it('works beside a second dashboard in one browser, but doesn’t accept its token', async () => {
  const [one, other] = [dashboard(), readOnly()];
  const [name, otherName] = [one, other].map(({ cookie }) => cookie.split('=')[0]!);
  const both = { cookie: `${other.cookie}; ${one.cookie}` };

  expect(name).not.toBe(otherName);
  expect([(await send(`${one.root}/log`, both)).status, (await send(`${other.root}/log`, both)).status]).toEqual([
    200, 200,
  ]);
  expect((await send(`${one.root}/log`, { cookie: other.cookie.replace(otherName!, name!) })).status).toBe(403);
});

it('shows and changes nothing without the token', async () => {
  const { root, link, cookie } = dashboard();
  const before = await storedRows();
  const wrongCookies = [formCookie, `${formCookie}; ${cookie.slice(0, -1)}`, `${formCookie}; ${cookie.slice(0, -1)}é`];

  for (const headers of wrongCookies.map((each) => ({ cookie: each }))) {
    const answers = [
      await send(link.slice(0, -1), headers),
      await send(`${root}/now`, headers),
      await send(`${root.toUpperCase()}/search?q=ord_1&token=`, headers),
      await send(`${root}/api/deliveries`, headers),
      await send(`${root}/pause`, headers, pauseForm),
    ];
    for (const answer of answers) {
      expect(answer).toMatchObject({ status: 403, text: expect.stringMatching(/^Open the link that [^\n]+\n$/) });
      expect(answer.headers['set-cookie']).toBeUndefined();
    }
  }
  expect(await storedRows()).toEqual(before);
});

it('shows and changes nothing with another Host, even with the token', async () => {
  const { root, link, cookie } = dashboard();
  const { port } = new URL(link);
  const before = await storedRows();

  for (const host of [
    `shop.example:${port}`,
    `localhost.example:${port}`,
    '127.0.0.1.example',
    'localhost:1@shop.example',
  ]) {
    const headers = { host, cookie: `${cookie}; ${formCookie}`, 'x-forwarded-host': `127.0.0.1:${port}` };
    const answers = [
      await send(link, headers),
      await send(`${root}/now`, headers),
      await send(`${root}/pause`, headers, pauseForm),
    ];
    for (const answer of answers) {
      expect(answer).toMatchObject({
        status: 403,
        text: expect.stringMatching(/^This dashboard answers only at [^\n]+\n$/),
      });
    }
  }
  expect(await storedRows()).toEqual(before);
  expect((await send(`${root}/now`, { host: `localhost:${port}`, cookie })).status).toBe(200);
});

it('opens through a tunnel from another local port, and accepts its forms', async () => {
  const link = new URL(dashboard().link);
  const tunnel = fixture.keep(await startTcpProxy({ host: link.hostname, port: Number(link.port) }));
  link.port = String(tunnel.port);

  const { status, headers } = await send(link.href);
  expect(status).toBe(303);
  const cookie = headers['set-cookie']![0]!.split(';')[0]!;
  // Two servers behind two tunnels may both listen on 4747.
  expect(cookie.split('=')[0]).not.toMatch(new RegExp(`-${new URL(dashboard().link).port}$`));
  expect((await send(`${link.origin}${headers.location}`, { cookie })).status).toBe(200);
  const fromPage = { origin: link.origin, cookie: `${cookie}; ${formCookie}` };
  expect((await send(`${link.origin}/nest-deliveries/resume`, fromPage, pauseForm)).status).toBe(303);
});

it('names the right that its role lacks for a button, or the read-only connection', async () => {
  const role = `reader_${randomBytes(4).toString('hex')}`;
  await database.query(`CREATE ROLE ${role} LOGIN PASSWORD 'test' IN ROLE pg_read_all_data`);
  fixture.onCleanup(() => database.query(`DROP ROLE ${role}`));
  const url = Object.assign(new URL(database.url), { username: role, password: 'test' }).href;
  const { root, cookie, close } = await start(url);
  const [{ id }] = await fixture.rows();
  const before = await storedRows();
  const forms = { pause: pauseForm, retry: { id }, cancel: { id }, begin: { kind: 'retry', status: 'failed' } };
  const press = (action: string, fields: object) =>
    send(`${root}/${action}`, { cookie: `${cookie}; ${formCookie}` }, { ...fields, token: formToken });

  for (const [action, fields] of Object.entries(forms)) {
    const { status, text } = await press(action, fields);
    expect([action, status]).toEqual([action, 403]);
    expect(text).toMatch(/The database role lacks a right.*permission denied for \w+ \w+.*--read-only/s);
  }

  await database.query(`ALTER ROLE ${role} SET default_transaction_read_only = on`);
  await database.query('SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE usename = $1', [role]);
  await until('it has reconnected', async () => (await send(`${root}/log`, { cookie })).status === 200);
  expect(await press('pause', pauseForm)).toMatchObject({
    status: 503,
    text: expect.stringContaining('The database is read-only'),
  });
  expect(await storedRows()).toEqual(before);
  await close();
});

it('refuses the form of another origin, also of another local port, which shares its cookies', async () => {
  const { root, cookie } = dashboard();
  const before = await storedRows();
  const origins: Record<string, string>[] = [
    { origin: 'https://shop.example', 'sec-fetch-site': 'cross-site' },
    { origin: 'http://127.0.0.1:1', 'sec-fetch-site': 'same-site' },
    { origin: 'http://127.0.0.1:1' },
  ];

  for (const origin of origins) {
    const headers = { ...origin, cookie: `${cookie}; ${formCookie}` };
    expect((await send(`${root}/pause`, headers, pauseForm)).status).toBe(403);
  }
  expect(await storedRows()).toEqual(before);
});

it('shows payloads with --read-only, and changes nothing', async () => {
  const { root, cookie } = readOnly();
  const [{ id }] = await fixture.rows();
  const before = await storedRows();

  for (const path of [
    'now',
    'handlers',
    'messages',
    'failures',
    'receivers',
    'processes',
    'log',
    'search?q=ord_1',
    `messages/${id}`,
  ]) {
    const { status, html } = await ServedPage.open(`${root}/${path}`, cookie);
    expect([path, status, html.includes('method="post"')]).toEqual([path, 200, false]);
  }
  expect((await ServedPage.open(`${root}/messages/${id}`, cookie)).text).toContain('leave at the door');
  const refused = await send(`${root}/pause`, { cookie: `${cookie}; ${formCookie}` }, pauseForm);
  expect(refused).toMatchObject({ status: 403, text: expect.stringContaining('you may only look') });
  expect(await storedRows()).toEqual(before);
});

it('says that it can’t search for what needs the application’s keys', async () => {
  const { root, cookie } = dashboard();

  for (const text of ['ada@example.com', 'hooks.example.com']) {
    const page = await ServedPage.open(`${root}/search?q=${text}`, cookie);
    expect(page.text).toContain('This dashboard doesn’t have the application’s keys');
    expect(page.text).not.toContain('first recipient');
  }
});

it('names the database without its password, and ends at Ctrl-C while a page waits for a frozen database', async () => {
  const { root, cookie, link, close } = readOnly();
  const name = `${database.name} on ${new URL(proxy().url).host}`;
  const { html } = await ServedPage.open(`${root}/log`, cookie);
  expect(html).toContain(`<bdi>${name} (read-only)</bdi>`);
  expect(html).not.toContain(`:${new URL(proxy().url).password}`);
  const silent = connect(Number(new URL(link).port), '127.0.0.1').on('error', () => undefined);
  await once(silent, 'connect');
  proxy().freeze();
  const waiting = send(`${root}/now`, { cookie }).catch((error: NodeJS.ErrnoException) => error.code);
  // The server has read the waiting request once it has answered a later one.
  await send(link);

  expect(await close()).toEqual({
    code: 0,
    signal: null,
    stdout:
      `The dashboard of ${name} is at\n\n  ${link}\n\n` +
      'Anyone with this link can see payloads, but can change nothing.\nPress Ctrl-C to stop.\n',
    stderr: '',
  });
  expect(await waiting).toBe('ECONNRESET');
});

it('carries out changes under --actor, and never counts as a process of the application', async () => {
  const { root, cookie, close } = dashboard();
  const processes = (): Promise<unknown> => database.query('SELECT * FROM deliveries.delivery_processes');
  const before = await processes();

  expect((await send(`${root}/pause`, { cookie: `${cookie}; ${formCookie}` }, pauseForm)).status).toBe(303);
  const confirm = await ServedPage.open(`${root}/confirm?kind=retry&status=failed`, cookie);
  await confirm.click(/<button name="over"[^>]*>(.*?)<\/button>/s.exec(confirm.html)![1]!.trim());
  await until('the bulk retry has begun', async () => (await fixture.rows(`status = 'pending'`)).length > 0);

  const log = await ServedPage.open(`${root}/log`, cookie);
  expect(log.text.match(/\bada\b/g)!.length).toBeGreaterThanOrEqual(2);
  expect(await close()).toMatchObject({ code: 0, stderr: '' });
  expect(await processes()).toEqual(before);
});

describe('says in one line why it can’t start', () => {
  const refusal = async (url: string, ...flags: string[]): Promise<[number | null, string]> => {
    const { code, stdout, stderr } = await runBin(['dashboard', ...flags], { DATABASE_URL: url });
    return [code, stdout + stderr];
  };

  it('with a taken port', async () => {
    const server = fixture.keep(createServer().listen(0, '127.0.0.1'));
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;

    expect(await refusal(database.url, '--port', String(port))).toEqual([
      1,
      `nest-deliveries: Port ${port} is already in use: choose another with --port, or a free one with --port 0.\n`,
    ]);
  });

  it('without tables, which it doesn’t create', async () => {
    expect(await refusal(database.url, '--schema', 'other')).toEqual([
      1,
      expect.stringMatching(/^nest-deliveries: Schema "other" has no tables of nest-deliveries\. .*migrate"\.\n$/),
    ]);
    expect(await database.query(`SELECT FROM pg_namespace WHERE nspname = 'other'`)).toEqual([]);
  });

  it('with an unreachable database', async () => {
    const closed = await startProxy();
    await closed.close();

    expect(await refusal(closed.url)).toEqual([
      1,
      expect.stringMatching(/^nest-deliveries: PostgreSQL cannot be reached: .*ECONNREFUSED.*\n$/),
    ]);
  });

  it.each([
    ['--port', '65536', 'port must be from 0 to 65535'],
    ['--port', '80.5', 'port must be from 0 to 65535'],
    ['--port', '', 'port must be from 0 to 65535'],
    ['--actor', '', 'actor must be the name of the user'],
  ])('with %s "%s"', async (flag, value, rule) => {
    expect(await refusal(database.url, flag, value)).toEqual([
      2,
      expect.stringMatching(`^nest-deliveries: .*${rule}.*\n$`),
    ]);
  });
});
