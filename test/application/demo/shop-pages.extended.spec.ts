import { join } from 'node:path';
import type { BrowserContext, Page } from 'playwright-core';
import { OrdersService } from '../../../src/orders/orders.service';
import { MailServer } from '../../../src/shop/mail-server';
import { checkForms } from '../../support/forms/check-forms';
import { isLongRun, longTest } from '../../support/long-run';
import { seriousFindings } from '../../support/operators/axe';
import { describeInBrowser, TestBrowser } from '../../support/operators/browser';
import { pressLiveControls, probeLiveUpdates } from '../../support/operators/live-controls';
import { gate, until } from '../../support/until';
import { shopSite } from './support/shop-site';
import { RunningShop } from './support/running-shop';

// Set TEST_SCREENSHOTS=1 to see the pages on a phone in dark mode, and on a desktop.
const screenshots = join(__dirname, '../../admin/browser/screenshots');

let shop: RunningShop;

beforeAll(async () => {
  shop = await RunningShop.start();
});

afterAll(() => shop?.close());

const count = async (from: string): Promise<number> =>
  (await shop.database.query<{ count: number }>(`SELECT count(*)::integer FROM ${from}`))[0]!.count;

describeInBrowser('a visitor of the shop', () => {
  let browser: TestBrowser;
  let contexts: BrowserContext[] = [];
  let page: Page;

  async function newBrowser(): Promise<Page> {
    const viewport = { width: 390, height: 700 };
    contexts.push(await browser.context({ baseURL: shop.url, viewport, colorScheme: 'dark', reducedMotion: 'reduce' }));
    return browser.page(contexts.at(-1)!);
  }

  beforeAll(async () => {
    browser = await TestBrowser.launch();
  });

  beforeEach(async () => {
    page = await newBrowser();
  });

  afterEach(async () => {
    for (const context of contexts) await context.close();
    contexts = [];
    browser.requireContent();
  });

  afterAll(() => browser?.close());

  const button = (name: string, on = page) => on.getByRole('button', { name, exact: true });
  const press = (name: string, on = page) => Promise.all([on.waitForEvent('load'), button(name, on).click()]);
  const follow = (name: string, on = page) =>
    Promise.all([on.waitForEvent('load'), on.getByRole('link', { name, exact: true }).first().click()]);
  const textOf = async (on = page) => (await on.textContent('main'))!.replaceAll(/\s+/g, ' ');

  /** Checks that the page fits on a phone and is accessible. CI checks the latter for an account and an order. */
  async function inspect(name: string, on = page): Promise<void> {
    expect([name, await on.evaluate('document.documentElement.scrollWidth - innerWidth')]).toEqual([name, 0]);
    if (!isLongRun && !process.env.TEST_SCREENSHOTS && !['address-taken', 'one-order'].includes(name)) return;
    expect(await seriousFindings(on)).toEqual([]);
    if (!process.env.TEST_SCREENSHOTS) return;
    await on.screenshot({ path: join(screenshots, `shop-${name}-390.png`), fullPage: true });
    await on.setViewportSize({ width: 1100, height: 700 });
    await on.emulateMedia({ colorScheme: 'light' });
    expect(await seriousFindings(on)).toEqual([]);
    await on.screenshot({ path: join(screenshots, `shop-${name}-1100.png`), fullPage: true });
    await on.setViewportSize({ width: 390, height: 700 });
    await on.emulateMedia({ colorScheme: 'dark' });
  }

  /** Clicks twice, and lets the first request finish although the browser has dropped it, as on a slow connection. */
  async function pressTwice(name: string): Promise<void> {
    await page.route(
      () => true,
      async (route) => {
        const request = route.request();
        const headers = await request.allHeaders();
        const first = { method: 'POST', headers, body: request.postData(), redirect: 'manual' } as const;
        await (await fetch(request.url(), first)).arrayBuffer();
        await route.continue();
      },
      { times: 1 },
    );
    await press(name);
  }

  async function signUp(handle: string, email = `${handle}@example.com`, on = page): Promise<void> {
    await on.goto('/account');
    await on.getByLabel('Handle').fill(handle);
    await on.getByLabel('Email address').fill(email);
    await press('Create the account', on);
  }

  /** Opens the newest email with this subject from the account's page, and returns the URL of one of its links. */
  async function linkIn(subject: string, selector = '.button a', on = page): Promise<string> {
    await shop.settle();
    await on.goto('/account');
    await follow(subject, on);
    return (await on.locator(selector).getAttribute('href'))!;
  }

  async function signUpAndVerify(handle: string): Promise<void> {
    await signUp(handle);
    await page.goto(await linkIn('Verify your address'));
    await press('Verify the address');
  }

  /** Recovers the verified account of this browser, and returns the link that undoes it. */
  async function recover(): Promise<string> {
    await press('Send a recovery link');
    await page.goto(await linkIn('Recover your account'));
    await press('Add the passkey');
    return linkIn('Your account was recovered', 'a:text("Undo it")');
  }

  const sessionsOf = (handle: string) =>
    count(`sessions s JOIN accounts a ON a.id = s.account_id WHERE a.handle = '${handle}'`);

  it('reports no failure after two clicks on Create, Verify, Add the passkey and Undo', async () => {
    await page.goto('/account');
    await page.getByLabel('Handle').fill('twice');
    await pressTwice('Create the account');
    expect(await textOf()).toContain('The account twice');

    const verification = await linkIn('Verify your address');
    await page.goto(verification);
    await pressTwice('Verify the address');
    expect(await textOf()).toMatch(/The account twice.*Verified/);

    await press('Send a recovery link');
    const recovery = await linkIn('Recover your account');
    await page.goto(recovery);
    await pressTwice('Add the passkey');
    expect(await textOf()).toContain('Your account is recovered');

    const undo = await linkIn('Your account was recovered', 'a:text("Undo it")');
    await page.goto(undo);
    await pressTwice('Sign in with the older passkey and undo');
    expect(await textOf()).toContain('The recovery is undone');
    await follow('Go to your account');
    expect(await textOf()).toMatch(/2\. Recover the account Undone.*Signed in/);
    expect(await sessionsOf('twice')).toBe(1);

    for (const [name, link] of Object.entries({ verification, recovery, undo })) {
      await page.goto(link);
      expect([name, await page.locator('form').count()]).toEqual([name, 0]);
      await inspect(`used-${name}`);
    }
  });

  it('ignores the second click of a double click, which may hit the next page', async () => {
    await signUp('hasty');
    await press('Sign out');
    const { x, y } = (await button('Sign in again').scrollIntoViewIfNeeded(),
    await button('Sign in again').boundingBox())!;
    await page.mouse.move(x + 5, y + 5);
    await page.mouse.down({ clickCount: 2 });
    await page.mouse.up({ clickCount: 2 });
    await page.goto('/account');
    expect(await sessionsOf('hasty')).toBe(0);
  });

  it('gets no session from a used undo link, in another browser', async () => {
    await signUpAndVerify('undone');
    const undo = await recover();
    const other = await newBrowser();
    await other.goto(undo);
    await page.goto(undo);
    await press('Sign in with the older passkey and undo');

    await press('Sign in with the older passkey and undo', other);

    expect(await other.context().cookies()).toEqual([]);
    expect(await sessionsOf('undone')).toBe(1);
  });

  it('gets no session from an expired verification link, in another browser', async () => {
    await signUp('late');
    const other = await newBrowser();
    const link = await linkIn('Verify your address');
    await other.goto(link);
    await shop.database.query(`UPDATE addresses SET link_expires_at = now() WHERE email = 'late@example.com'`);

    await press('Sign in as late and verify', other);

    expect(await other.context().cookies()).toEqual([]);
    expect(await sessionsOf('late')).toBe(1);
    await other.goto(link);
    expect(await textOf(other)).toContain('This link has expired.');
  });

  it("sees none of another account's emails at the same address, and can choose another address", async () => {
    await signUpAndVerify('owner');
    await press('Send a recovery link');
    const other = await newBrowser();
    await signUp('newcomer', 'Owner@example.com', other);
    await shop.settle();
    await other.reload();

    expect((await other.locator('#emails a').allTextContents()).toSorted()).toEqual([
      'Verify your address',
      'Welcome to the shop',
    ]);
    expect(await textOf(other)).toContain('Another account has verified Owner@example.com');
    await inspect('address-taken', other);

    await other.getByLabel('Another address').fill('newcomer@example.com');
    await press('Change the address', other);
    await other.goto(await linkIn('Verify your address', '.button a', other));
    await press('Verify the address', other);
    expect(await textOf(other)).toContain("newcomer@example.com now gets the account's emails.");
  });

  it("changes nothing from an old tab about another account, whose announcement opens that account's inbox", async () => {
    await signUpAndVerify('first');
    await press('Send an announcement');
    const announcement = await linkIn('Maintenance on Sunday');
    await page.goto('/account');
    const tab = await browser.page(page.context());
    await tab.goto('/account');
    await press('Create another account', tab);
    await signUp('second', undefined, tab);

    await press('Sign out');

    expect(await sessionsOf('second')).toBe(1);
    expect(await textOf()).toContain('This browser now uses the account second');
    await inspect('other-account');
    await page.goto(announcement);
    expect(await textOf()).toMatch(/The inbox of first.*Maintenance on Sunday/);
  });

  it('has no inbox after signing out', async () => {
    await signUp('gone');
    await press('Sign out');
    await follow('Inbox');
    expect(await textOf()).toContain('You are signed out');
  });

  const see = (pattern: RegExp) => until(`the page says ${pattern}`, async () => pattern.test(await textOf()), 20_000);

  /** Places orders of the customer Ada, and returns the number of the first. */
  async function placeOrders(item: string, store: string, length = 1): Promise<number> {
    const [ada] = await shop.database.query<{ id: string }>(`SELECT id FROM accounts WHERE handle = 'ada'`);
    const orders = Array.from({ length }, () => ({ accountId: ada!.id, item, store }));
    return (await shop.get(OrdersService).place(orders))[0]!.number;
  }

  it('gets a verification link while the emails about orders wait', async () => {
    const stall = gate();
    shop.get(MailServer).onMail((to) => (to.endsWith('@customers.example') ? stall.passed : undefined));
    try {
      await placeOrders('a lamp', 'acme', 5);
      await signUp('hurried');
      await page.locator('#emails').getByText('Verify your address').waitFor({ timeout: 20_000 });
      expect(
        await count(`deliveries.deliveries WHERE channel = 'order_email' AND status = 'pending'`),
      ).toBeGreaterThanOrEqual(5);
    } finally {
      stall.open();
    }
  });

  it('sees that the emails to a refused address have failed, until another address works', async () => {
    await signUp('dotted', 'a..b@example.com');
    await see(/The verification link was not sent, because the mail server has refused it \(501\)/);
    await see(/The welcome email was not sent/);
    await page.reload();
    expect(await textOf()).not.toContain('Open the email to');
    await inspect('refused-address');

    await page.getByLabel('Another address').fill('dotted@example.com');
    await press('Change the address');
    expect(await textOf()).toContain('Open the email to dotted@example.com');
  });

  it('gets an essential announcement after unsubscribing, and subscribes again only when signed in', async () => {
    await signUpAndVerify('quiet');
    await press('Send an announcement');
    await page.goto(await linkIn('Maintenance on Sunday', 'a:text("Unsubscribe")'));
    expect(await textOf()).toContain('essential');
    await press('Unsubscribe');
    expect(await textOf()).toContain('essential');
    await follow('Go to your account');
    await press('Send an essential one');
    await page.locator('#emails').getByText('Our terms change').waitFor();
    await inspect('essential');

    const tab = await browser.page(page.context());
    await tab.goto('/account');
    await press('Sign out', tab);
    expect(await button('Subscribe again', tab).count()).toBe(0);
    await press('Subscribe again');
    expect(await textOf()).toContain('Your session has ended');
    expect(await count(`accounts WHERE handle = 'quiet' AND NOT announcements_by_email`)).toBe(1);
  });

  it('is signed out of the old account when creating another', async () => {
    await signUp('former');
    await press('Create another account');
    expect(await sessionsOf('former')).toBe(0);
  });

  it('cannot name a passkey with spaces alone, and loses the spaces around a name', async () => {
    await signUpAndVerify('spacious');
    await press('Send a recovery link');
    const link = await linkIn('Recover your account');
    const recoverWith = async (passkey: string) => {
      const body = new URLSearchParams({ token: new URL(link).searchParams.get('token')!, passkey });
      return (await fetch(`${shop.url}/recover`, { method: 'POST', body })).status;
    };
    expect([await recoverWith('   '), await recoverWith('\u00a0'), await recoverWith(' Tablet ')]).toEqual([
      400, 400, 200,
    ]);
    expect(await count(`passkeys WHERE name = 'Tablet'`)).toBe(1);
  });

  it('reads a footer that promises nothing for failing stores, and that has the current database', async () => {
    await page.goto('/');
    expect(await page.textContent('footer')).not.toContain('they all arrive');
    await page.evaluate(`document.querySelector('#database').textContent = 'DATABASE_URL=old'`);
    await page.locator('footer').getByText(shop.database.url).waitFor({ timeout: 20_000 });
  });

  it('keeps the link to an order under a press, while new orders arrive', async () => {
    await page.goto('/');
    await page.locator('#orders a').first().hover();
    await page.mouse.down();
    const pressed = await page.locator('#orders a:active').textContent();
    const newer = await placeOrders('a lamp', 'acme');
    await page.evaluate(
      `new Promise((done) => updates.addEventListener('message', ({ data }) => data.includes('ord_${newer}') && done()))`,
    );
    await page.mouse.up();
    await page.waitForURL(/shop\/orders/);
    expect(await page.textContent('h1')).toContain(pressed);
  });

  it('loses no press and no focus while the page updates', async () => {
    await probeLiveUpdates(page);
    await page.goto('/');
    const { pressed, lost } = await pressLiveControls(page.mainFrame(), '#acts, #complaint');
    expect([pressed, lost]).toEqual([expect.arrayContaining(['Place one order']), []]);
  });

  it('keeps the focus on an order while newer ones arrive', async () => {
    await page.goto('/');
    await page.locator('#orders a').first().focus();
    const focused = await page.locator(':focus').textContent();
    await page.getByRole('link', { name: `ord_${await placeOrders('a lamp', 'acme')}` }).waitFor({ timeout: 20_000 });
    expect(await page.locator(':focus').textContent()).toBe(focused);
    expect(await page.getByRole('link', { name: focused!, exact: true }).count()).toBe(1);
  });

  it("sees on an order's page why its invoice is missing, and why its webhook waits", async () => {
    await page.goto(`/shop/orders/${await placeOrders('a gift card', 'hooli')}`);
    await see(/Invoice Failed.*TypeError.*Webhook to hooli Waiting The store is down, and answers 503/);
    expect(await page.getByRole('link', { name: 'See it in the dashboard' }).getAttribute('href')).toMatch(
      /\/messages\//,
    );
    await inspect('broken-order');
  });

  it('places one order, sees its invoice and points, and finds its email', async () => {
    await page.goto('/');
    await pressTwice('Place one order');
    await see(/Invoice Written .*including 20 % tax.*Loyalty points Added \w+ now has [\d,]+0 points/);
    const [, number] = /ord_(\d+)/.exec(await textOf())!;
    await see(/Email Sent/);
    await inspect('one-order');
    await follow('Find it in the mailbox');
    expect(await page.locator('main li a').allTextContents()).toEqual([expect.stringContaining(`Order ${number}:`)]);

    await signUp('long', `${'a'.repeat(60)}@${'b'.repeat(60)}.example`);
    await shop.settle();
    await page.goto('/shop/mail');
    await inspect('mailbox');
    await page.getByRole('searchbox').fill('BBBB.example');
    await press('Search');
    expect(await textOf()).toContain('2 emails');
    expect(await page.locator('main li').count()).toBe(2);
  });

  it('chooses the time of a report, which is local unless another zone is entered', async () => {
    await page.goto('/shop/reports');
    const form = page.getByRole('form', { name: 'Report for Hooli' });
    expect(await form.getByLabel('Time zone').inputValue()).toBe(Intl.DateTimeFormat().resolvedOptions().timeZone);
    await form.getByLabel('Time', { exact: true }).fill('07:05');
    await Promise.all([page.waitForEvent('load'), form.getByRole('button', { name: 'Save' }).click()]);
    expect(await form.textContent()).toMatch(/is due on .* 07:05/);
    await inspect('reports');
    await press('Stop');
    expect(await form.textContent()).toContain('Its owner gets no report.');
  });

  it('finds an export again', async () => {
    await page.goto('/shop/exports');
    await pressTwice('Start the export');
    const url = page.url();
    await press('Cancel');
    await page.goto('/shop/exports');
    await inspect('exports');
    expect(await page.locator('main li').count()).toBe(1);
    await page.locator('main li a').click();
    await page.waitForURL(url);
  });

  it.each([
    ['/nothing', '/'],
    ['/shop/mail/999999', '/shop/mail'],
    ['/shop/mail/x', '/shop/mail'],
    ['/shop/exports/x', '/shop/exports'],
    ['/shop/orders/999999', '/'],
    ['/shop/webhooks?store=x', '/'],
    ['/inbox/cut', '/account'],
    ['/recover?token=cut', '/account'],
  ])('gets a page at %s that leads to %s', async (path, wayOn) => {
    expect((await page.goto(path))!.status()).toBe(404);
    expect(await page.locator('main a').getAttribute('href')).toBe(wayOn);
  });

  it('finds the orders of a rush, the broken stores, the mailbox and a true complaint after a restart', async () => {
    await signUpAndVerify('patient');
    const undo = await recover();
    await page.goto('/');
    await press('Bring Hooli back');
    await press('Break Acme');
    const complaint = (await page.textContent('#complaint a'))!.replace('ord_', '');
    expect(await count(`orders WHERE number = ${complaint} AND item = 'a gift card'`)).toBe(1);
    // Without `checkout`, the simulated customers place no orders. Without `invoice`, no further one fails.
    for (const lane of ['checkout', 'invoice', 'rush']) {
      await shop.operations.pause({ channel: 'handlers', lane }, { actor: 'test' });
    }
    await press('Place 100 orders');
    expect(await textOf()).toContain('100 wait to be placed');
    await page.goto('about:blank');

    let ordersBefore = 0;
    await shop.restart(async () => {
      ordersBefore = await count('orders');
      // As after a fix of the bug and a retry.
      await shop.database.query(
        `UPDATE deliveries.deliveries SET status = 'succeeded' WHERE lane = 'invoice' AND status = 'failed'`,
      );
    });
    await shop.operations.resume({ channel: 'handlers', lane: 'rush' }, { actor: 'test' });

    const waitingBatches = `deliveries.deliveries WHERE lane = 'rush' AND status = 'pending'`;
    await until('the rush has ended', async () => (await count(waitingBatches)) === 0, 90_000);
    expect(await count('orders')).toBe(ordersBefore + 100);
    await page.goto('/');
    const story = (await page.getByRole('link', { name: 'Follow the rush' }).getAttribute('href'))!;
    const subject = story.split('=')[1]!;
    expect(await shop.operations.count({ subject, handler: 'invoice' })).toMatchObject({ count: 100 });
    await page.goto(story);
    expect(await textOf()).toMatch(/Deliveries of the events with this subject: [\d,]+ pending, [\d,]+ succeeded/);
    await inspect('rush');
    await page.goto('/');
    const seen = {
      hasComplaint: (await textOf()).includes('A customer writes'),
      buttons: await page.getByRole('button', { name: /Hooli|Acme/ }).allTextContents(),
    };
    await page.goto('/account');
    const account = await textOf();
    expect(seen).toEqual({ hasComplaint: false, buttons: ['Break Hooli', 'Bring Acme back'] });
    expect(account).toMatch(/Your account was recovered.*Acme received one/);
    expect(await linkIn('Your account was recovered', 'a:text("Undo it")')).toBe(undo);

    await page.goto('/shop/mail?q=ORDER');
    const total = Number(/(\d+) emails found/.exec(await textOf())![1]);
    let listed = await page.locator('main li').count();
    while (await page.getByRole('link', { name: 'Older emails' }).isVisible()) {
      await follow('Older emails');
      listed += await page.locator('main li').count();
    }
    expect([listed, total > 100]).toEqual([total, true]);
  });
});

it('names an issuer that this server serves', async () => {
  const discovery = await (await fetch(`${shop.url}/.well-known/openid-configuration`)).json();
  expect(discovery).toMatchObject({ issuer: shop.url, jwks_uri: `${shop.url}/.well-known/jwks.json` });
});

// CI has the double clicks and the old tab above.
longTest('lets every form be sent twice, and after each form of its page in another tab', async () => {
  const { forms, faults } = await checkForms(await shopSite(shop));
  expect(faults).toEqual([]);
  expect(forms.length).toBeGreaterThan(20);
});
