import { type CanActivate, type ExecutionContext, type INestApplication, Module } from '@nestjs/common';
import { APP_GUARD } from '@nestjs/core';
import { compileDeliveriesApp } from '../../support/deliveries-app';
import { useApp } from '../../support/fixture';
import { describeInBrowser, TestBrowser } from '../../support/operators/browser';
import { createHttpApp, type Platform, platforms } from '../../support/http-platforms';

/** Accepts only what API clients send. */
class BearerGuard implements CanActivate {
  canActivate(context: ExecutionContext): boolean {
    const request = context.switchToHttp().getRequest<{ headers: { authorization?: string }; user?: string }>();
    request.user = 'anna';
    return request.headers.authorization === 'Bearer abc.def-1';
  }
}

/** The guard is global, so that it also runs before those of the dashboard. */
@Module({ providers: [{ provide: APP_GUARD, useClass: BearerGuard }] })
class GuardedModule {}

describeInBrowser('an application whose guards accept only bearer tokens', () => {
  let browser: TestBrowser;
  const opened: INestApplication[] = [];

  const { database } = useApp({
    database: 'shared',
    async tearDown() {
      await browser?.close();
      await Promise.all(opened.map((app) => app.close()));
    },
  });

  beforeAll(async () => {
    browser = await TestBrowser.launch();
  });
  afterEach(() => browser.requireContent());

  async function serve(platform: Platform): Promise<string> {
    const module = await compileDeliveriesApp(database.url, [], {
      imports: [GuardedModule],
      admin: { guards: [BearerGuard], isOperator: () => true, signInPage: true },
    });
    const app: INestApplication = createHttpApp(module, platform, { forceCloseConnections: true });
    opened.push(app);
    app.setGlobalPrefix('v1');
    await app.listen(0, '127.0.0.1');
    return `${(await app.getUrl()).replace('127.0.0.1', 'localhost')}/v1/admin/deliveries/`;
  }

  it('keeps the form of one tab valid when a link on another site opens a second one', async () => {
    const url = await serve('express');
    const context = await browser.context();
    const [first, second] = [await browser.page(context), await browser.page(context)];
    await first.goto(`${url}now`);
    const otherSite = url.replace('localhost', '127.0.0.1');
    await second.route(otherSite, (route) =>
      route.fulfill({ contentType: 'text/html', body: `<a href="${url}now">Alert</a>` }),
    );
    await second.goto(otherSite);
    await second.getByRole('link', { name: 'Alert' }).click();
    await second.getByLabel('Access token').waitFor();

    await first.getByLabel('Access token').fill('abc.def-1');
    await first.getByRole('button', { name: 'Open the dashboard' }).click();
    await first
      .getByText(/No deliveries yet|outdated/)
      .first()
      .waitFor();
    expect(first.url()).toBe(`${url}now`);
    await context.close();
  });

  it.each(platforms)('opens in a browser with a token, on %s', async (platform) => {
    const url = await serve(platform);
    const context = await browser.context();
    const page = await browser.page(context);
    await page.goto(`${url}messages?status=failed`);
    await page.getByLabel('Access token').fill('wrong');
    await page.getByRole('button', { name: 'Open the dashboard' }).click();
    await page.getByText('This token is not accepted.').waitFor();
    await page.getByLabel('Access token').fill('Bearer abc.def-1');
    await page.getByRole('button', { name: 'Open the dashboard' }).click();
    await page.getByRole('heading', { name: 'No failed deliveries' }).waitFor();
    expect(page.url()).toBe(`${url}messages?status=failed`);
    const [cookie] = (await context.cookies()).filter(({ name }) => name === 'nest-deliveries-access');
    expect(cookie).toMatchObject({ httpOnly: true, sameSite: 'Strict', path: '/v1/admin/deliveries', expires: -1 });

    // A front end that has a token opens the dashboard with a link.
    await context.clearCookies();
    await page.goto(`${url}sign-in#abc.def-1`);
    const confirm = page.getByRole('button', { name: 'Open the dashboard' });
    await confirm.and(page.locator(':focus')).waitFor();
    // Another site can open this link as well, so the user decides.
    expect(await context.cookies()).not.toContainEqual(expect.objectContaining({ name: 'nest-deliveries-access' }));
    expect(page.url()).toBe(`${url}sign-in`);
    await confirm.click();
    await page.getByRole('heading', { name: 'No deliveries yet' }).waitFor();
    expect(page.url()).toBe(`${url}now`);
    await page.getByRole('button', { name: 'Sign out' }).click();
    await page.getByLabel('Access token').waitFor();
    await page.goto(`${url}now`);
    await page.getByLabel('Access token').waitFor();
    await context.close();

    const start = await fetch(url.slice(0, -1), { headers: { accept: 'text/html' } });
    expect(start.url).toBe(`${url}sign-in?back=`);
    expect((await fetch(`${url}sign-in`, { headers: { cookie: 'nest-deliveries-zone=%ff' } })).status).toBe(200);

    // Programs get the guard's own answer.
    const answer = await fetch(`${url}now`);
    expect([answer.status, answer.headers.get('content-type')]).toEqual([403, expect.stringContaining('json')]);
    const foreign = await fetch(`${url}sign-in`, {
      method: 'POST',
      body: new URLSearchParams({ access: 'abc.def-1' }),
      headers: { 'sec-fetch-site': 'cross-site' },
    });
    expect([foreign.status, foreign.headers.getSetCookie().join()]).toEqual([
      401,
      expect.not.stringContaining('access'),
    ]);
    const behindProxy = await fetch(`${url}sign-in`, {
      method: 'POST',
      body: new URLSearchParams({ access: 'abc.def-1' }),
      headers: { origin: 'http://localhost:8080' },
    });
    expect(await behindProxy.text()).toContain('Host header');
  });
});
