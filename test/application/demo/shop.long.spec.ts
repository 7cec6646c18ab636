import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { request } from 'node:http';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { text as textIn } from 'node:stream/consumers';
import type { Page } from 'playwright-core';
import { readEnvironment } from '../../../src/configuration';
import { newSecrets } from '../../../src/secrets';
import { seriousFindings } from '../../support/operators/axe';
import { describeInBrowser, TestBrowser } from '../../support/operators/browser';
import { spawnTs } from '../../support/ts-child';
import { until } from '../../support/until';

it('there is no shop in production, without the test login, or with SHOP=off', () => {
  const production = { NODE_ENV: 'production', PUBLIC_URL: 'https://a.example', SECRETS: JSON.stringify(newSecrets()) };
  const environments = [{}, { SHOP: 'off' }, { TEST_LOGIN: 'off' }, production];
  expect(environments.map((each) => readEnvironment(each).wantsShop)).toEqual([true, false, false, false]);
  expect(() => readEnvironment({ SHOP: 'no' })).toThrow('SHOP must be off or unset; got "no".');
});

describeInBrowser('npm start', () => {
  let folder: string;
  let child: ChildProcess;
  let url: string;
  let browser: TestBrowser;
  let page: Page;
  let output = '';

  const textOf = async (id: string): Promise<string> =>
    (await page.textContent(`#${id}`))!.replaceAll(/\s+/g, ' ').trim();

  beforeAll(async () => {
    // A new folder, since the data is kept in the working directory.
    folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-shop-'));
    symlinkSync(resolve('templates'), join(folder, 'templates'));
    const env = { DATABASE_URL: undefined, NODE_ENV: undefined, PORT: '0' };
    child = spawnTs('src/main.ts', { cwd: folder, env, stdio: ['ignore', 'pipe', 'inherit', 'ipc'] });
    child.stdout!.on('data', (text: Buffer) => (output += String(text)));
    browser = await TestBrowser.launch();
    url = await until('it has started', () => /Open (http:\S+)\n[^]*Ctrl-C/.exec(output)?.[1], 60_000);
    page = await browser.page(await browser.context({ reducedMotion: 'reduce' }));
    await page.goto(url);
  }, 120_000);

  afterAll(async () => {
    await browser?.close();
    if (child.exitCode === null) child.kill('SIGKILL');
    rmSync(folder, { recursive: true, force: true });
  });

  afterEach(() => browser.requireContent());

  it('says what it is doing while it starts', () => {
    expect(output).toMatch(
      /^Database: .*\nStarting the database…\nLoading the application.*\nPreparing the tables…\nRegistering 305 stores…\nFilling in a day of orders…\n/,
    );
  });

  it('says first what it is', async () => {
    expect(await page.textContent('main > :first-child')).toBe('A simulated marketplace');
  });

  it('opens on a shop in which one store is down, and leads to the dashboard without signing in', async () => {
    expect(await textOf('situation')).toMatch(
      /^hooli has answered 503 since \d\d:\d\d [\d,]+ deliveries are safe and waiting/,
    );
    expect(await textOf('manner-Hooli')).toBe('answers 503');
    await page.click('text=Open the dashboard');
    await page.waitForURL('**/admin/deliveries/**');
    expect(await page.textContent('h1')).toContain('hooli has answered 503 since');
    await page.click('text=Try one now');
    await page.waitForSelector('text=hooli answered 503');
    await page.goto(url);
  });

  it('leads from an order to its messages, and from a store to its portal, which names the type that it rejects', async () => {
    const other = await browser.page(page.context());
    await other.goto(`${url}/admin/deliveries/search?q=ord_1001`);
    expect(await other.textContent('main')).toMatch(/order_placed[^]*order\.shipped/);
    await other.goto(url + (await page.getAttribute('a:text("Globex")', 'href')));
    expect(await other.textContent('main')).toContain('Answers 400 to order.refunded');
    await other.close();
  });

  it('leads from a complaint through the story of its order to the bug in a handler', async () => {
    const other = await browser.page(page.context());
    await other.goto(url + (await page.getAttribute('#complaint a', 'href')));
    const search = url + (await other.getByRole('link', { name: 'See its story' }).getAttribute('href'));
    const story = await until(
      'the invoice has failed, and the shop has apologized',
      async () => {
        await other.goto(search);
        const text = (await other.textContent('main'))!.replaceAll(/\s+/g, ' ');
        return /1 failed/.test(text) && /invoice-apology.*invoice_delayed/.test(text) && text;
      },
      40_000,
    );
    expect(story).toMatch(/checkout\.session\.completed.*stripe.*checkout.*order_placed.*order\.placed/);
    for (const name of ['order_email', 'loyalty', 'invoice', 'recommendations', 'acme: Warehouse']) {
      expect(story).toContain(name);
    }

    await other.getByRole('link', { name: 'invoice', exact: true }).click();
    await other.waitForURL('**/messages/*');
    const lines = readFileSync('src/shop/invoices.ts', 'utf8').split('\n');
    const line = lines.findIndex((each) => each.includes('taxes[item]')) + 1;
    const failure = await other.textContent('main');
    expect(failure).toContain("Cannot destructure property 'percent'");
    expect(failure).toContain(`writeInvoice (src/shop/invoices.ts:${line})`);
    expect(failure).toMatch(new RegExp(`Stack[^]*\\bat .*invoices\\.ts:${line}\\b`));
    expect(output).not.toContain('percent');
    await other.close();
  }, 60_000);

  it('delivers everything that waited when the store is back', async () => {
    await Promise.all([page.waitForEvent('load'), page.click('text=Bring Hooli back')]);
    await until('nothing waits for Hooli', async () => !/\d\d/.test(await textOf('waiting-Hooli')));
    await Promise.all([page.waitForEvent('load'), page.click('text=Break Acme')]);
    await until('Acme is down', async () => (await textOf('manner-Acme')) !== 'answers at once');
    expect(await textOf('manner-Acme')).toBe('answers 503');
  });

  it('fits on a phone, and has no serious accessibility problem', async () => {
    const context = await browser.context({
      viewport: { width: 390, height: 844 },
      colorScheme: 'dark',
      reducedMotion: 'reduce',
    });
    const phone = await browser.page(context);
    await phone.goto(url);
    expect(await phone.evaluate('document.documentElement.scrollWidth - innerWidth')).toBe(0);
    expect(await seriousFindings(phone)).toEqual([]);
    await context.close();
  });

  it('adds loyalty points for orders', async () => {
    const title = await until('a customer has points', async () => {
      const found = await page.locator('#orders b').last().getAttribute('title');
      return !found?.startsWith('0 ') && found;
    });
    expect(title).toMatch(/^[\d,]+0 loyalty points$/);
  });

  it('shows order confirmations in the mailbox', async () => {
    const mailbox = await browser.page(page.context());
    // Visits are random, and some cause other emails or none.
    const confirmation = mailbox.getByRole('link', { name: /^Order \d+/ }).first();
    await until('a confirmation has arrived', async () => {
      await mailbox.goto(`${url}/shop/mail`);
      return confirmation.isVisible();
    });
    await confirmation.click();
    await mailbox.waitForURL('**/shop/mail/*');
    expect(await mailbox.textContent('body')).toContain('Thank you for your order');
    await mailbox.close();
  });

  it('exports all orders with a progress bar, which the dashboard shows too, and cancels an export', async () => {
    const context = await browser.context({ viewport: { width: 1100, height: 700 } });
    const other = await browser.page(context);
    const look = async (name: string): Promise<void> => {
      for (const [width, colorScheme] of [
        [390, 'dark'],
        [1100, 'light'],
      ] as const) {
        await other.setViewportSize({ width, height: 700 });
        await other.emulateMedia({ colorScheme });
        if (process.env.TEST_SCREENSHOTS) {
          await other.screenshot({ path: `test/admin/browser/screenshots/${name}-${width}.png`, fullPage: true });
        }
        expect(await other.evaluate('document.documentElement.scrollWidth - innerWidth')).toBeLessThanOrEqual(0);
      }
      expect(await seriousFindings(other)).toEqual([]);
    };
    const percent = async () => Number(await other.getByRole('progressbar').getAttribute('value'));
    await other.goto(url);
    await other.click('text=Export the orders');
    await other.click('text=Start the export');
    const seen = new Set<number>();
    await until('the bar is full', async () => seen.add(await percent()).has(100), 90_000);
    expect(seen.size).toBeGreaterThan(3);
    const file = await fetch(url + (await other.getAttribute('text=Download', 'href')));
    const numbers = (await file.text())
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line).number);
    expect(await other.textContent('#text')).toBe(`${new Set(numbers).size.toLocaleString('en')} orders are exported.`);
    expect(numbers.length).toBe(new Set(numbers).size);
    await look('shop-export-done');

    await other.click('text=Export again');
    await until('it has begun', async () => (await other.textContent('#text'))!.startsWith('Exporting') && percent());
    await other.click('button:text("Cancel")');
    await other.waitForSelector('text=Cancelled after');
    const reached = await percent();
    expect((await fetch(`${other.url()}/orders.jsonl`)).status).toBe(404);
    await look('shop-export-cancelled');
    await other.click('text=See it in the dashboard');
    await other.waitForURL('**/messages/*');
    expect(await percent()).toBe(reached);
    await look('message-output');
    expect((await fetch(`${url}/shop/exports/latest`)).status).toBe(404);
    await context.close();
  }, 180_000);

  it('rejects requests through foreign names, proxies and pages of other sites', async () => {
    const statusOf = async (headers: Record<string, string>, method = 'GET', path = '/'): Promise<number> => {
      const sent = request(url + path, { method, headers }).end();
      const [response] = (await once(sent, 'response')) as [{ statusCode: number; resume(): void }];
      response.resume();
      return response.statusCode;
    };
    expect(await statusOf({})).toBe(200);
    expect(await statusOf({ host: 'rebound.example' })).toBe(403);
    expect(await statusOf({ 'x-forwarded-for': '203.0.113.7' })).toBe(403);
    expect(await statusOf({ 'x-real-ip': '203.0.113.7' })).toBe(403);
    const { host, port } = new URL(url);
    const nginx = connect(Number(port), '127.0.0.1').end(`GET / HTTP/1.0\r\nHost: ${host}\r\n\r\n`);
    expect(await textIn(nginx)).toMatch(/^HTTP\/1\.1 403 /);
    expect(await statusOf({ 'sec-fetch-site': 'cross-site' }, 'POST', '/shop/orders')).toBe(403);
    expect(await statusOf({ origin: 'http://localhost:1' }, 'POST', '/shop/orders')).toBe(403);
    expect(await statusOf({ 'sec-fetch-site': 'cross-site', 'sec-fetch-dest': 'document' })).toBe(200);
    expect(await statusOf({ host: 'rebound.example' }, 'GET', '/admin/deliveries')).toBe(401);
  });

  it('places many orders at once, and stops in the middle without an error', async () => {
    const newest = async (): Promise<number> => Number((await page.textContent('#orders a'))!.replace('ord_', ''));
    const before = await newest();
    await Promise.all([page.waitForEvent('load'), page.click('text=Place 1,000 orders')]);
    await until('a hundred are placed', async () => (await newest()) > before + 100);
    child.kill('SIGTERM');
    expect(await once(child, 'exit')).toEqual([0, null]);
  }, 60_000);
});
