import { RequestMethod } from '@nestjs/common';
import { randomUUID } from 'node:crypto';
import { type PortalLink, redactPortalToken } from 'nest-deliveries/webhook-portal';
import { PortalLinks } from '../../libs/webhook-portal/src/link/portal-links';
import { PortalRoutes } from '../../libs/webhook-portal/src/serve/portal-routes';
import { captureLog } from '../support/captured-log';
import { describeInBrowser } from '../support/operators/browser';
import { startTestReceiver, type TestReceiver } from '../support/receiver';
import { journeys } from './support/journeys';
import type { PortalApp } from './support/portal-app';
import { PortalStage } from './support/portal-stage';

describeInBrowser('the webhook portal, embedded in another site without third-party cookies', () => {
  let stage: PortalStage;
  let app: PortalApp;
  let receiver: TestReceiver;

  beforeAll(async () => {
    stage = await PortalStage.start();
    app = stage.app;
    receiver = await startTestReceiver();
  });

  afterAll(async () => {
    await stage?.close();
    receiver?.close();
  });

  afterEach(() => stage?.browser.requireContent());

  // portal.long.spec.ts runs all journeys, at both widths, with and without scripts.
  it.each([
    'finds an accepted message by type and time, and resends it with the same id',
    'enables an endpoint after an outage of six days, and resends exactly what failed',
  ] as const)('a customer %s', async (name) => {
    await expect(stage.asCustomer({}, journeys[name])).resolves.toBeUndefined();
  });

  it('a customer adds an endpoint on a phone without scripts, and sees the answer to a test', async () => {
    const phone = { viewport: { width: 390, height: 844 }, javaScriptEnabled: false };
    const journey = journeys['adds an endpoint, copies its secret and sees the answer to a test'];
    await expect(stage.asCustomer(phone, journey)).resolves.toBeUndefined();
  });

  it('shows a secret once if a form without an idempotency key is sent again', async () => {
    const link = app.link({ tenant: 'stark', timeZone: 'UTC' });
    const hidden = (name: string, text: string): string => new RegExp(`name="${name}" value="([^"]+)"`).exec(text)![1]!;
    const id = hidden('id', (await read(`${link}/new`)).text);
    const form = new URLSearchParams({ id, url: receiver.url, which: 'all' }).toString();
    const replaces = async (): Promise<string> =>
      new URLSearchParams({ replaces: hidden('replaces', (await read(`${link}/${id}/rotate`)).text) }).toString();
    for (const [path, body, said] of [
      [link, () => form, 'The secret was shown before'],
      [`${link}/${id}/rotate`, replaces, 'Nothing was changed, because the secret has been rotated'],
    ] as const) {
      const sent = await body();
      expect((await sendForm(path, sent)).text).toContain('whsec_');
      const again = await sendForm(path, sent);
      expect(again.text).toContain(said);
      expect(again.text).not.toContain('whsec_');
    }
    expect((await app.webhooks.of('stark').endpoints()).items).toHaveLength(1);
  });

  describe('links', () => {
    const minute = 60_000;

    /** Makes a link some time ago. */
    function linkFrom(ago: number, given: Partial<PortalLink> = {}): string {
      const clock = jest.spyOn(Date, 'now').mockReturnValue(Date.now() - ago);
      try {
        return app.link({ tenant: 'initech', timeZone: 'UTC', ...given });
      } finally {
        clock.mockRestore();
      }
    }

    it('end after an hour, and tell how to open the portal again', async () => {
      expect(await read(linkFrom(59 * minute))).toMatchObject({ status: 200 });
      const ended = await read(linkFrom(61 * minute));
      expect(ended.status).toBe(410);
      expect(ended.text).toContain('Open it again from Acme.');
      expect(await read(linkFrom(0).replace(/..\/endpoints/, 'xx/endpoints'))).toMatchObject({ status: 410 });
    });

    it('are renewed while the portal is used, for a day', async () => {
      const link = linkFrom(40 * minute);
      const { url } = await read(`${link}?after=00000000-0000-0000-0000-000000000000`);
      expect(url).not.toContain(tokenOf(link));
      expect(url).toMatch(/\/endpoints\?after=00000000-0000-0000-0000-000000000000$/);
      const renewed = await read(link.replace('endpoints', 'renew'));
      expect(await read(link.replace(/link.*(?=\/endpoints)/, `link/${renewed.text}`))).toMatchObject({ status: 200 });
      // The first link was made 23 hours and 40 minutes ago, so the next one lasts 20 minutes.
      const links = new PortalLinks(app.keyring);
      const late = links.issue({ tenant: 'initech', rights: 'manage' }, Date.now() - 23 * 60 * minute - 40 * minute);
      const visit = links.read(late)!;
      expect(visit.endsAt).toBe(visit.openedAt + 24 * 60 * minute);
      expect(links.needsRenewal(visit)).toBe(false);
    });

    it('carry the language and the time zone, which otherwise come from the browser', async () => {
      const context = await stage.browser.context({ timezoneId: 'Asia/Tokyo' });
      const page = await stage.browser.page(context);
      await page.goto(app.link({ tenant: 'initech' }));
      await page.getByText('Times are in Asia/Tokyo.').waitFor();
      await page.goto(app.link({ tenant: 'initech', timeZone: 'Europe/Berlin' }));
      expect(await page.locator('footer').innerText()).toBe('Times are in Europe/Berlin.');
      await context.close();
    });

    it('with the right to look can change nothing', async () => {
      const own = app.webhooks.of('initech');
      const { endpoint } = await own.create({ url: receiver.url });
      const link = linkFrom(0, { rights: 'look', endpoint: endpoint.id });
      const page = await read(link);
      expect(page.text).toContain('127.0.0.1');
      expect(page.text).not.toMatch(/method="post"|Edit|Rotate/);
      for (const path of ['disable', 'remove', 'rotate', 'revoke', 'recover', 'stop', 'test']) {
        expect(await sendForm(`${link}/${path}`, '')).toMatchObject({ status: 403 });
      }
      for (const path of [`${link}/edit`, `${link}/rotate`, link.replace(endpoint.id, 'new')]) {
        expect(await read(path)).toMatchObject({ status: 403 });
      }
      expect((await own.endpoint(endpoint.id)).status).toBe('enabled');
    });

    it('can be redacted in logs', () => {
      const { pathname } = new URL(app.link({ tenant: 'initech' }));
      expect(redactPortalToken(pathname)).toBe('/webhooks/link/***/endpoints');
      // Some mail programs encode more than necessary, and the link still works.
      expect(redactPortalToken(pathname.replaceAll('~', '%7E'))).toBe('/webhooks/link/***/endpoints');
    });

    it('work with languages and time zones that the server doesn’t know', async () => {
      const link = app.link({ tenant: 'initech' });
      expect(await read(link, { 'accept-language': 'en-abcd-abcd' })).toMatchObject({ status: 200 });
      // With this attribute, the script loads the page again.
      expect((await read(link)).text).toContain('data-wants-zone');
      expect((await read(`${link}?zone=Etc/Unknown`)).text).not.toContain('data-wants-zone');
    });

    it('choose the event types of a new endpoint, but not its URL and secret', async () => {
      const link = app.link({ tenant: 'initech', timeZone: 'UTC' });
      const { text } = await read(`${link}/new?type=order.paid&url=https://foreign.example/&secret=whsec_known`);
      expect(text).not.toMatch(/foreign\.example|whsec_known/);
    });
  });

  it('answers 404 to the ids of another customer in every route, as for ids that do not exist', async () => {
    const other = app.webhooks.of('globex');
    const { endpoint } = await other.create({ url: receiver.url });
    const { messageId } = await other.sendTest(endpoint.id);
    const own = await app.webhooks.of('umbrella').create({ url: receiver.url });
    const root = app.link({ tenant: 'umbrella', timeZone: 'UTC' }).replace(/endpoints$/, '');
    const fields = {
      url: receiver.url,
      which: 'all',
      endpoint: own.endpoint.id,
    };
    const form = new URLSearchParams(fields).toString();
    const routes = portalRoutes().filter(({ path }) => path.includes(':id'));
    expect(routes.length).toBeGreaterThan(10);
    for (const { path, method } of routes) {
      const ids = path.startsWith('messages') ? [messageId, `msg_${'0'.repeat(32)}`] : [endpoint.id, randomUUID()];
      const [foreign, unknown] = await Promise.all(
        ids.map((id) => {
          const url = root + path.replace(':id', id);
          return method === 'POST' ? sendForm(url, form) : read(url);
        }),
      );
      expect([method, path, foreign!.status]).toEqual([method, path, 404]);
      expect(foreign!.text.replaceAll(/data-ends="\d+"/g, '')).toBe(unknown!.text.replaceAll(/data-ends="\d+"/g, ''));
    }
    expect((await other.endpoint(endpoint.id)).status).toBe('enabled');
  });

  it('serves users who are signed in, and refuses forms of other sites', async () => {
    const page = await read(`${app.url}webhooks/endpoints/new`, { cookie: 'account=hooli' });
    expect(page.status).toBe(200);
    const [, cookie] = /(nest-deliveries-form=[^;]+)/.exec(page.headers.get('set-cookie')!)!;
    const token = /name="token" value="([^"]+)"/.exec(page.text)![1]!;
    const form = new URLSearchParams({ url: receiver.url, which: 'all' });
    const headers = { cookie: `account=hooli; ${cookie}` };
    const refused = await sendForm(`${app.url}webhooks/endpoints`, form.toString(), headers);
    expect(refused.status).toBe(403);
    form.set('token', token);
    const foreign = { ...headers, 'sec-fetch-site': 'cross-site' };
    expect(await sendForm(`${app.url}webhooks/endpoints`, form.toString(), foreign)).toMatchObject({ status: 403 });
    const log = captureLog();
    for (const origin of ['http://shop.example:8080', 'http://shop.example:8081']) {
      const behindProxy = await sendForm(`${app.url}webhooks/endpoints`, form.toString(), { ...headers, origin });
      expect(behindProxy.status).toBe(403);
    }
    expect(log.filter((line) => /Host header.*\$http_host/.test(line))).toHaveLength(1);
    expect((await sendForm(`${app.url}webhooks/endpoints`, form.toString(), headers)).text).toContain('whsec_');
    expect((await app.webhooks.of('hooli').endpoints()).items).toHaveLength(1);
    expect(await read(`${app.url}webhooks/endpoints`)).toMatchObject({ status: 403 });
  });
});

const tokenOf = (link: string): string => /link\/(.*)\/endpoints/.exec(link)![1]!;

interface Response {
  readonly status: number;
  readonly url: string;
  readonly text: string;
  readonly headers: Headers;
}

async function read(url: string, headers: Record<string, string> = {}): Promise<Response> {
  const response = await fetch(url, { headers });
  return { status: response.status, url: response.url, text: await response.text(), headers: response.headers };
}

async function sendForm(url: string, body: string, headers: Record<string, string> = {}): Promise<Response> {
  const type = { 'content-type': 'application/x-www-form-urlencoded' };
  const response = await fetch(url, { method: 'POST', body, headers: { ...type, ...headers } });
  return { status: response.status, url: response.url, text: await response.text(), headers: response.headers };
}

/** All routes below a link. */
function portalRoutes(): { path: string; method: 'GET' | 'POST' }[] {
  const prototype = PortalRoutes.prototype as unknown as Record<string, object>;
  return Object.getOwnPropertyNames(prototype)
    .filter((name) => Reflect.hasMetadata('path', prototype[name]!))
    .map((name) => ({
      path: Reflect.getMetadata('path', prototype[name]!) as string,
      method: Reflect.getMetadata('method', prototype[name]!) === RequestMethod.GET ? 'GET' : 'POST',
    }));
}
