import type { ChildProcess } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import type { Page } from 'playwright-core';
import { freePort } from '../../../src/free-port';
import { seriousFindings } from '../../support/operators/axe';
import { describeInBrowser, TestBrowser } from '../../support/operators/browser';
import { endOf, spawnTs } from '../../support/ts-child';
import { until } from '../../support/until';

// Set TEST_SCREENSHOTS=1 to also see each page at two widths, in light and dark mode.
const screenshots = join(__dirname, '../../admin/browser/screenshots');

describeInBrowser('a visitor of the account service, after npm start', () => {
  let folder: string;
  let child: ChildProcess;
  let ended: ReturnType<typeof endOf>;
  let url: string;
  let browser: TestBrowser;
  let page: Page;

  beforeAll(async () => {
    // A new folder, since the data is kept in the working directory.
    folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-visit-'));
    symlinkSync(resolve('templates'), join(folder, 'templates'));
    // The links in emails need the port in advance.
    const env = { DATABASE_URL: undefined, NODE_ENV: undefined, PORT: String(await freePort(13_000)) };
    child = spawnTs('src/main.ts', { cwd: folder, env });
    ended = endOf(child);
    let output = '';
    child.stdout!.on('data', (text: Buffer) => (output += String(text)));
    browser = await TestBrowser.launch();
    url = await until('it has started', () => /Open (http:\S+)\n/.exec(output)?.[1], 150_000);
    page = await browser.page(await browser.context({ reducedMotion: 'reduce' }));
  });

  afterAll(async () => {
    await browser?.close();
    child.kill('SIGTERM');
    await ended;
    rmSync(folder, { recursive: true, force: true });
  });

  afterEach(() => browser.requireContent());

  const follow = (name: string) => page.getByRole('link', { name, exact: true }).first().click();
  const press = (name: string) => page.getByRole('button', { name, exact: true }).click();
  const see = (text: string) => page.getByText(text, { exact: true }).first().waitFor();
  /** The links to the emails, without the welcome, which may arrive before or after the first verification. */
  const emailLinks = () => page.locator('#emails a').filter({ hasNotText: 'Welcome' });
  const emails = () => emailLinks().allTextContents();

  /** Waits for the page with this heading, and checks that it fits on a phone. */
  async function arriveAt(heading: string, name: string): Promise<void> {
    await page.getByRole('heading', { name: heading, level: 1 }).waitFor();
    await page.waitForLoadState();
    const looks = [
      [390, 'dark'],
      [390, 'light'],
      [1100, 'dark'],
      [1100, 'light'],
    ] as const;
    for (const [width, colorScheme] of looks.slice(0, process.env.TEST_SCREENSHOTS ? 4 : 1)) {
      await page.setViewportSize({ width, height: 600 });
      await page.emulateMedia({ colorScheme });
      const overflow = await page.evaluate<number>('document.documentElement.scrollWidth - innerWidth');
      expect([name, Math.max(0, overflow)]).toEqual([name, 0]);
      if (process.env.TEST_SCREENSHOTS) {
        await page.screenshot({ path: join(screenshots, `visit-${name}-${width}-${colorScheme}.png`), fullPage: true });
      }
    }
  }

  async function signUp(handle: string, email: string): Promise<void> {
    await page.getByLabel('Handle').fill(handle);
    await page.getByLabel('Email address').fill(email);
    await press('Create the account');
  }

  it('verifies and recovers an account, unsubscribes, signs out, and finds it all in the story', async () => {
    await page.goto(url);
    await arriveAt('A simulated marketplace', 'shop');
    await follow('Try an account');
    await arriveAt('Create an account', 'sign-up');
    await signUp('ada', 'Robin@example.com');
    await see('The handle ada is taken.');
    await arriveAt('Create an account', 'sign-up-refused');
    expect(await page.getByLabel('Email address').inputValue()).toBe('Robin@example.com');
    expect(await seriousFindings(page)).toEqual([]);
    await signUp(' Robin ', 'Robin@example.com');

    await emailLinks().waitFor();
    await arriveAt('The account robin', 'account-new');
    await follow('Verify your address');
    await arriveAt('Verify your address', 'email');
    await follow('Verify this address');
    await page.waitForURL('**/verify?*');
    const verificationLink = page.url();
    await arriveAt('Verify your address', 'verify');
    await press('Verify the address');
    await see('Verified');

    await press('Send a recovery link');
    await follow('Recover your account');
    await page.locator('.button a').click();
    await page.waitForURL('**/recover?*');
    await arriveAt('Recover your account', 'recover');
    await page.getByLabel('Name of the new passkey').fill('<b>Tablet</b>');
    await press('Add the passkey');
    await arriveAt('Your account is recovered', 'recovered');
    await see('The passkey “<b>Tablet</b>” was added, and all sessions have ended.');
    await follow('Go to your account');
    await see('Signed out');
    await follow('Your account was recovered');
    await follow('See it in your inbox');
    await arriveAt('The inbox of robin', 'notification');
    await page.goBack();
    await follow('Undo it with another passkey');
    await arriveAt('Undo the recovery', 'undo');
    await press('Sign in with the older passkey and undo');
    await follow('Go to your account');
    await see('A recovery was undone');

    await press('Send an announcement');
    await follow('Maintenance on Sunday');
    await follow('Unsubscribe');
    await arriveAt('Announcements by email', 'unsubscribe');
    await press('Unsubscribe');
    await arriveAt('You are unsubscribed', 'unsubscribed');
    await follow('Go to your account');
    await see('Unsubscribed');
    await Promise.all([page.waitForEvent('load'), press('Send an announcement')]);
    await follow('your inbox');
    await arriveAt('The inbox of robin', 'inbox');
    expect(await page.getByRole('heading', { name: 'Maintenance on Sunday' }).count()).toBe(2);
    await follow('Go to your account');

    await press('Sign out');
    await see('Signed out');
    // Each partner gets a token for the session that the recovery ended, and one for the current one.
    const tokens = page.locator('#tokens li');
    await tokens.nth(3).waitFor();
    await tokens.first().locator('summary').click();
    await arriveAt('The account robin', 'account-done');
    expect(await seriousFindings(page)).toEqual([]);
    const claims = (await tokens.locator('pre').allTextContents()).map((text) => JSON.parse(text));
    expect(claims.map(({ aud }) => aud as string).toSorted()).toEqual(['acme', 'acme', 'initech', 'initech']);
    expect(new Set(claims.map(({ sid }) => sid)).size).toBe(2);
    expect(await emails()).toEqual([
      'Maintenance on Sunday',
      'A recovery was undone',
      'Your account was recovered',
      'Recover your account',
      'Verify your address',
    ]);

    await see('Welcome to the shop');
    await follow('See its story in the dashboard');
    // Six emails and four logout tokens.
    await see('10 deliveries: 10 succeeded.');
    await arriveAt(`The story of “${claims[0].sub}”`, 'story');
    expect(await page.getByRole('list', { name: 'Story' }).textContent()).toMatch(
      /address_added[^]*Queued email[^]*recovery_started[^]*account_recovered[^]*recovery_undone[^]*Maintenance on Sunday[^]*session_revoked/,
    );

    await page.goto(verificationLink);
    await arriveAt('Your address is verified', 'used-link');
  });

  it('verifies an account of the API from the mailbox, with the newest of two links', async () => {
    const body = JSON.stringify({ handle: 'sam', email: 'sam@example.com' });
    await fetch(`${url}/accounts`, { method: 'POST', headers: { 'content-type': 'application/json' }, body });
    const email = page.getByRole('listitem').filter({ hasText: 'sam@example.com' }).getByRole('link');
    await until('the email has arrived', async () => {
      await page.goto(`${url}/shop/mail`);
      return email.isVisible();
    });
    await email.click();
    await follow('Verify this address');
    await press('Sign in as sam and verify');
    await arriveAt('The account sam', 'account-sam');
    await see('Verified');

    await press('Create another account');
    await press('Create the account');
    await emailLinks().waitFor();
    await press('Send a new link');
    await emailLinks().nth(1).click();
    await follow('Verify this address');
    await see('This link was used or replaced by a newer one.');
    await follow('Go to your account');
    await follow('Verify your address');
    await follow('Verify this address');
    await press('Verify the address');
    await see('Verified');
    expect(await emails()).toEqual(['Verify your address', 'Verify your address']);
  });

  it.each([
    ['GET', '/account'],
    ['POST', '/account'],
    ['POST', '/account/sign-in'],
    ['POST', '/account/announcement'],
    ['POST', '/verify'],
    ['GET', '/inbox'],
    ['POST', '/recoveries/00000000-0000-4000-8000-000000000000/undo'],
  ])('refuses %s %s through a foreign name or a proxy, and from another site', async (method, path) => {
    const statusWith = (headers: Record<string, string>) =>
      new Promise((done) =>
        request(url + path, { method, headers }, (response) => done(response.resume().statusCode)).end(),
      );
    const foreign = [
      { host: 'rebound.example' },
      { 'x-forwarded-for': '203.0.113.7' },
      { 'sec-fetch-site': 'cross-site' },
    ];
    expect(await Promise.all(foreign.map((headers) => statusWith(headers as never)))).toEqual([403, 403, 403]);
  });
});
