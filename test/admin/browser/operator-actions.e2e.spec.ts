import { deliveryEvent } from 'nest-deliveries';
import type { BrowserContext, Locator, Page } from 'playwright-core';
import { DataSource } from 'typeorm';
import { record, useApp } from '../../support/fixture';
import { handlerOf } from '../../support/handlers/handlers';
import { gate, until } from '../../support/until';
import { describeInBrowser, TestBrowser } from '../../support/operators/browser';
import { pressLiveControls, probeLiveUpdates } from '../../support/operators/live-controls';
import { startDashboardApp, type DashboardApp } from '../../support/operators/dashboard-app';

describeInBrowser('what an operator does', () => {
  let app: DashboardApp;
  let browser: TestBrowser;
  let anna: BrowserContext;
  let page: Page;
  let exportEnd = gate();
  const exportAsked = deliveryEvent<object>('export_asked');
  const exporter = handlerOf(exportAsked, { name: 'export', sendTimeout: '1m' }, async (_, { delivery }) => {
    await app.operations.setOutput(delivery, { percent: 28 });
    await exportEnd.passed;
    await app.operations.setOutput(delivery, { percent: 100, file: 'orders.csv' });
  });

  const { database } = useApp({
    database: 'shared',
    async tearDown() {
      exportEnd.open();
      await browser?.close();
      await app?.close();
    },
  });

  beforeAll(async () => {
    [app, browser] = await Promise.all([
      startDashboardApp(database.url, { providers: [exporter] }),
      TestBrowser.launch(),
    ]);
  });

  beforeEach(async () => {
    await database.truncate('deliveries.deliveries, deliveries.events, deliveries.delivery_pauses');
    for (const channel of [app.letters, app.parcels]) {
      channel.sent.length = 0;
      channel.manners.clear();
    }
    anna = await operator('anna');
    page = await browser.page(anna);
  });

  afterEach(async () => {
    await anna.close();
    browser.requireContent();
  });

  async function operator(name: string, options: Parameters<TestBrowser['context']>[0] = {}): Promise<BrowserContext> {
    const context = await browser.context({ timezoneId: 'UTC', ...options });
    await context.addCookies([
      { name: 'operator', value: name, url: app.url },
      // As after an earlier visit. On the first one, times name their zone until the page refreshes.
      { name: 'nest-deliveries-zone', value: 'UTC', url: app.url },
    ]);
    return context;
  }

  const ended = (ids: readonly string[], status: string): Promise<unknown> =>
    until(`all of them ${status}`, async () => {
      const sql = 'SELECT FROM deliveries.deliveries WHERE id = ANY ($1) AND status = $2';
      return (await database.query(sql, [ids, status])).length === ids.length;
    });

  /** Records messages that are refused. */
  async function failing(destinations: readonly string[]): Promise<string[]> {
    for (const destination of destinations) app.letters.manners.set(destination, '410');
    const ids = await app.record(
      'letters',
      destinations.map((destination) => ({ destination })),
    );
    await ended(ids, 'failed');
    return ids;
  }

  /** Simulates a return to the tab, which refreshes the page at once. */
  const lookAgain = (): Promise<unknown> => page.evaluate(`document.dispatchEvent(new Event('visibilitychange'))`);

  const button = (name: string | RegExp, within: Page | Locator = page): Locator =>
    within.getByRole('button', { name });
  const link = (name: string | RegExp, within: Page | Locator = page): Locator => within.getByRole('link', { name });
  const shows = (text: string | RegExp): Promise<void> => page.getByText(text).first().waitFor();

  it('sees why a message failed, and sends it again', async () => {
    const [id] = await failing(['Grace', 'Alan']);
    await page.goto(`${app.url}messages?status=failed`);
    await page.getByRole('heading', { name: '2 failed deliveries' }).waitFor();
    await link('letters_written', page.getByRole('row').filter({ hasText: 'Grace' })).click();
    await page.getByRole('heading', { name: 'Grace did not receive this delivery' }).waitFor();
    await shows('Recorded because of letters_written, by ada');
    await shows('Answered 410');
    // Anna may not see payloads.
    await shows('You may not see the content.');
    app.letters.manners.clear();
    await button('Retry now').click();
    await ended([id!], 'succeeded');
    await lookAgain();
    await page.getByRole('heading', { name: /^Grace received this delivery/ }).waitFor();
    await shows('anna retried it');
    await link('Log').click();
    await link('Retried a delivery').click();
    await page.waitForURL(new RegExp(id!));
    expect(app.letters.sent.filter((sent) => sent.id === id).map(({ attempt }) => attempt)).toEqual([1, 2]);
  });

  it('sees which message blocks an ordered one, and releases it', async () => {
    app.parcels.manners.set('first', '410');
    const ids = await app.record('parcels', [
      { destination: 'first', orderingKey: 'customer 7' },
      { destination: 'second', orderingKey: 'customer 7' },
    ]);
    await ended([ids[0]!], 'failed');
    await page.goto(`${app.url}messages/${ids[1]}`);
    await page.getByRole('heading', { name: 'This delivery waits for an earlier one' }).waitFor();
    await shows('That one has the same key, customer 7, and failed (410).');
    app.parcels.manners.clear();
    await button('Retry the earlier one').click();
    await ended(ids, 'succeeded');
    await lookAgain();
    await page.getByRole('heading', { name: /^second received this delivery/ }).waitFor();
    expect(app.parcels.sent.map(({ destination }) => destination)).toEqual(['first', 'first', 'second']);
  });

  it('keeps ticked rows in place while new messages arrive', async () => {
    await failing(['one', 'two', 'three']);
    await page.goto(`${app.url}messages?status=failed`);
    await page.getByRole('checkbox', { name: 'Select letters_written to two' }).check();
    // The last cell has an age, which changes.
    const cells = page.locator('[data-row] > td:not(:last-child)');
    const rows = await cells.allTextContents();
    await failing(['four', 'five']);
    await lookAgain();
    await link('2 new').waitFor();
    expect(await cells.allTextContents()).toEqual(rows);
    expect(await page.getByRole('checkbox', { checked: true }).count()).toBe(1);
    await shows('1 selected');
    await link('2 new').click();
    await page.getByRole('heading', { name: '5 failed deliveries' }).waitFor();
  });

  /** Starts an export, and opens its page as a user who may see the output. */
  async function openRunningExport(): Promise<string> {
    exportEnd = gate();
    await record(app.nest, exportAsked({}));
    const [job] = (await app.operations.list({ handler: 'export' })).deliveries;
    await until('it has an output', async () => Boolean((await app.operations.show(job!.id)).output));
    await anna.addCookies([{ name: 'operator', value: 'grace', url: app.url }]);
    await page.goto(`${app.url}messages/${job!.id}`);
    return job!.id;
  }

  it('sees the output of a job go on after a click into it', async () => {
    const id = await openRunningExport();
    const output = page.getByRole('group', { name: 'Output' });
    await output.click();
    exportEnd.open();
    await ended([id], 'succeeded');
    await lookAgain();
    await page.getByRole('heading', { name: /^export succeeded/ }).waitFor();
    expect(await page.getByRole('progressbar').getAttribute('value')).toBe('100');
    expect(await page.locator(':focus').innerText()).toContain('orders.csv');
  });

  it('loses no press and no focus while the page updates', async () => {
    await probeLiveUpdates(page);
    await openRunningExport();
    const onDelivery = await pressLiveControls(page.mainFrame());
    exportEnd.open();
    await failing(['Grace']);
    await page.goto(`${app.url}failures`);
    const onFailures = await pressLiveControls(page.mainFrame());

    expect([...onDelivery.pressed, ...onFailures.pressed]).toEqual(expect.arrayContaining(['Cancel', 'Retry 1']));
    expect([...onDelivery.lost, ...onFailures.lost]).toEqual([]);
  });

  it('cancels a running job, and reads that it may have finished', async () => {
    await openRunningExport();
    await button('Cancel').click();
    await page.getByRole('heading', { name: /^This delivery was cancelled/ }).waitFor();
    exportEnd.open();
    expect(await page.locator('.timeline').innerText()).toMatch(
      /Cancelled after running for .*\. It may have finished\n/,
    );
  });

  it('cannot start a replay whose fields were changed after its preview', async () => {
    exportEnd.open();
    await record(app.nest, exportAsked({}));
    const { deliveries } = await app.operations.list({ handler: 'export' });
    await ended([deliveries[0]!.id], 'succeeded');
    await page.goto(`${app.url}replay?handler=export&again=true&preview=true`);
    expect(await button(/^Replay/).count()).toBe(3);
    await page.getByLabel('Subject', { exact: true }).fill('order 7');
    expect(await button(/^Replay/).count()).toBe(0);
  });

  it('sees the attempts of a row change with its status', async () => {
    const [id] = await failing(['Grace']);
    await page.goto(`${app.url}messages`);
    app.letters.manners.clear();
    await app.operations.retry(id!, { actor: 'bob' });
    await ended([id!], 'succeeded');
    await lookAgain();
    const row = page.locator('[data-row]');
    await row.getByText('Succeeded').waitFor();
    expect((await row.getByRole('cell').allTextContents()).map((text) => text.trim())).toContain('2');
  });

  it('sends exactly the ticked messages again', async () => {
    const ids = await failing(['one', 'two', 'three', 'four', 'five']);
    app.letters.manners.clear();
    await page.goto(`${app.url}messages?status=failed`);
    for (const name of ['one', 'three', 'four']) {
      await page.getByRole('checkbox', { name: `Select letters_written to ${name}` }).check();
    }
    await button('Send now').click();
    await ended([ids[0]!, ids[2]!, ids[3]!], 'succeeded');
    await page.getByText('3 deliveries retried.').waitFor();
    await ended([ids[1]!, ids[4]!], 'failed');
    expect(await page.getByRole('heading', { level: 1 }).textContent()).toMatch(/failed/);
  });

  it('selects a time by dragging across the chart, or with the keyboard', async () => {
    await database.query(`INSERT INTO deliveries.delivery_counts (channel, lane, at, succeeded, retried, failed, took_ms)
      SELECT 'letters', '', date_trunc('minute', now()) - n * interval '1 min', 10, 0, CASE WHEN n = 30 THEN 2 ELSE 0 END, 10
        FROM generate_series(5, 50) n ON CONFLICT DO NOTHING`);
    await until('the chart has them', async () =>
      (await app.operations.chart()).buckets.some(({ failed }) => failed > 0),
    );
    await page.goto(`${app.url}now`);
    const bars = page.locator('[data-chart] a');
    const hrefs = await bars.evaluateAll((all) => all.map((bar) => bar.getAttribute('href') ?? ''));
    const bad = hrefs.findIndex((href) => href.includes('status=failed'));
    const timeOf = (bar: number, end: 'from' | 'until'): string | null =>
      new URL(`${hrefs[bar]}`, app.url).searchParams.get(end);
    await page.locator('[data-chart]').scrollIntoViewIfNeeded();
    const { x, y, width } = (await page.locator('[data-chart]').boundingBox())!;
    const middle = (bar: number): number => x + (width * (bar + 0.5)) / hrefs.length;
    await page.mouse.move(middle(bad - 3), y + 20);
    await page.mouse.down();
    await page.mouse.move(middle(bad + 4), y + 20, { steps: 4 });
    await page.mouse.up();
    await page.waitForURL(/messages/);
    const query = Object.fromEntries(new URL(page.url()).searchParams);
    expect(query).toEqual({ status: 'failed', from: timeOf(bad - 3, 'from'), until: timeOf(bad + 4, 'until') });

    await page.goto(`${app.url}now`);
    await bars.last().focus();
    for (const key of ['ArrowLeft', 'Shift+ArrowLeft', 'Shift+ArrowLeft', 'Enter']) await page.keyboard.press(key);
    await page.waitForURL(/messages/);
    const { searchParams } = new URL(page.url());
    expect(new Date(searchParams.get('until')!).getTime() - new Date(searchParams.get('from')!).getTime()).toBe(
      180_000,
    );
  });

  it('opens the dashboard while the application has used up its connections', async () => {
    const source = app.nest.get(DataSource);
    const runners = Array.from({ length: 10 }, () => source.createQueryRunner());
    await Promise.all(runners.map((runner) => runner.connect()));
    let isFree = false;
    const next = source.query('SELECT 1').then(() => (isFree = true));
    await page.goto(`${app.url}now`);
    await page.getByRole('heading', { name: 'Channels' }).waitFor();
    expect(isFree).toBe(false);
    await Promise.all(runners.map((runner) => runner.release()));
    await next;
  });

  it('pauses and resumes a channel', async () => {
    const [id] = await failing(['Ada']);
    await app.operations.pause({ channel: 'letters' }, { actor: 'bob' });
    await app.operations.retry(id!, { actor: 'bob' });
    await page.goto(`${app.url}messages/${id}`);
    await page.getByRole('heading', { name: 'This delivery waits, because letters is paused' }).waitFor();
    app.letters.manners.clear();
    await button('Resume letters').click();
    await page.getByRole('status').filter({ hasText: 'Resumed.' }).waitFor();
    await ended([id!], 'succeeded');
    expect(await app.operations.pauses()).toEqual([]);
  });

  it('gets pages without buttons if the user may only look', async () => {
    const [id] = await failing(['Ada']);
    const guest = await operator('guest');
    page = await browser.page(guest);
    for (const path of ['now', 'messages?status=failed', `messages/${id}`, 'log']) {
      await page.goto(app.url + path);
      expect(await page.getByRole('main').getByRole('button').count()).toBe(0);
      expect(await page.locator('form[method=post]').count()).toBe(0);
    }
    await guest.close();
  });

  it('does all of this with hostile texts, which are shown as they are', async () => {
    const image = '<img src=x onerror=window.__x=1>';
    const [id] = await app.record('letters', [
      {
        destination: image,
        lane: '"><svg onload=window.__x=2>',
        payload: { text: '</pre><script>window.__x=3</script>' },
      },
    ]);
    await ended([id!], 'succeeded');
    const grace = await operator('grace');
    page = await browser.page(grace);
    const attack = encodeURIComponent(image);
    for (const path of [
      'messages',
      `messages/${id}`,
      `messages?destination=${attack}`,
      `messages?${attack}=1`,
      `search?q=${attack}`,
      'now',
    ]) {
      await page.goto(app.url + path);
      expect(await page.evaluate(`'__x' in globalThis`)).toBe(false);
      const protocols = await page.evaluate<string[]>(`[...document.links].map(({ protocol }) => protocol)`);
      expect(new Set(protocols)).toEqual(new Set(['http:']));
    }
    await page.goto(`${app.url}messages/${id}`);
    await shows(/<script>window.__x=3<\/script>/);
    await grace.close();
  });

  it('resumes a paused channel on the page of one of its receivers, which promises no attempt until then', async () => {
    await app.operations.pause({ channel: 'letters' }, { actor: 'anna' });
    const ids = await app.record('letters', [{ destination: 'Ada', lane: 'paused with its channel' }]);
    await page.goto(`${app.url}receiver?channel=letters&lane=paused with its channel`);
    expect(await page.locator('main').innerText()).not.toMatch(/next attempt|Try one now/);
    await page.getByRole('button', { name: 'Resume all of letters' }).click();
    await ended(ids, 'succeeded');
  });

  it('learns that more receivers may be failing than the page of a channel lists', async () => {
    await database.query(
      `INSERT INTO deliveries.delivery_receivers (channel, lane, failing_since) SELECT 'crowd', n, now() FROM generate_series(1, 80) n`,
    );
    await page.goto(`${app.url}receiver?channel=crowd`);
    await shows('At least 50 receivers are failing.');
    await link('All receivers').click();
    await link('Failing').click();
    await page.waitForURL(/failing/);
    expect(await page.locator('h1').innerText()).toBe('80 failing receivers of crowd');
  });

  it('learns that the application’s rate limit keeps a page from refreshing', async () => {
    await page.goto(`${app.url}now`);
    await page.route('**/now', (route) => route.fulfill({ status: 429, json: { message: 'Too Many Requests' } }));
    await lookAgain();
    await shows(/Not updated since/);
    expect(await page.getByText(/Not updated since/).innerText()).toMatch(/limits the rate of requests/);
    await page.unroute('**/now');
  });

  it('sees since when a page is out of date', async () => {
    await page.goto(`${app.url}now`);
    await anna.clearCookies();
    await lookAgain();
    await shows(/Not updated since \d\d:\d\d/);
    await anna.addCookies([{ name: 'operator', value: 'anna', url: app.url }]);
    await lookAgain();
    await page.getByText(/Not updated since/).waitFor({ state: 'hidden' });
    expect(await page.getByRole('heading', { level: 1 }).count()).toBe(1);
  });
});
