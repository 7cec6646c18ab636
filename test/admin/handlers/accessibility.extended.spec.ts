import type { INestApplication } from '@nestjs/common';
import { deliveryEvent, DeliveryRecorder } from 'nest-deliveries';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { deliveryTimeBounds } from '../../../libs/monitoring/src';
import { useApp } from '../../support/fixture';
import { seriousFindings } from '../../support/operators/axe';
import { describeInBrowser, TestBrowser } from '../../support/operators/browser';
import { fillStates, serve, Shop } from './application';
import { longOnly } from '../../support/long-run';

// With WRITE_DOCS=1, it retakes the manual's pictures of the dashboard. Install the font Inter first.
const images = process.env.WRITE_DOCS ? join(__dirname, '../../../docs/images') : undefined;

/**
 * Stages an hour of counts for the charts. The handler `loyalty` gets six events a minute, fails for 20 minutes, and
 * works off its backlog in ten, the oldest first.
 */
const historySql = `
  WITH minute AS (
    SELECT date_trunc('minute', now()) - ago * interval '1 minute' AS at,
           greatest(0, least((42 - ago) * 6, (ago - 12) * 12)) + 4 + ago % 3 AS waiting,
           CASE WHEN ago > 42 OR ago <= 12 THEN 6 WHEN ago > 22 THEN 0 ELSE 18 END AS succeeded,
           CASE WHEN ago BETWEEN 23 AND 42 THEN 30 ELSE 0 END AS retried,
           width_bucket(CASE WHEN ago BETWEEN 13 AND 22 THEN (ago - 12) * 110000 ELSE 30 + ago % 2 * 30 END,
                        '{${deliveryTimeBounds.join()}}'::integer[]) AS step
      FROM generate_series(1, 60) AS ago
  ), outage AS (
    INSERT INTO deliveries.delivery_outages (channel, lane, since, until, error)
    SELECT 'handlers', 'loyalty', min(at), max(at) + interval '1 minute', '503' FROM minute WHERE retried > 0)
  INSERT INTO deliveries.delivery_counts AS c (channel, lane, at, waiting, succeeded, retried, took_ms, delivery_times)
  SELECT '*', '', at, jsonb_build_object('handlers', jsonb_build_object('', waiting)), 0, 0, 0, NULL FROM minute
  UNION ALL
  SELECT 'handlers', '', at, NULL, succeeded, retried, 0, array_fill(0, ARRAY[step]) || succeeded FROM minute
  UNION ALL
  SELECT 'handlers', 'loyalty', date_bin('10 minutes', at, 'epoch'), NULL, sum(succeeded), sum(retried),
         20 * sum(succeeded + retried), NULL
    FROM minute GROUP BY 3
  ON CONFLICT (channel, lane, at) DO UPDATE
     SET succeeded = c.succeeded + excluded.succeeded, took_ms = c.took_ms + excluded.took_ms`;

const reportDue = deliveryEvent<{ at: string }>('report_due');

/** Presses Tab until the control with this name has the focus, and checks that the focus is visible. */
async function tabTo(page: Page, name: string): Promise<void> {
  const focused = `((each) => each.ariaLabel ?? (each.labels?.[0] ?? each).textContent.trim())(document.activeElement)`;
  for (let left = 60; left > 0 && (await page.evaluate(focused)) !== name; left--) await page.keyboard.press('Tab');
  expect(await page.evaluate(`[${focused}, getComputedStyle(document.activeElement).outlineStyle]`)).toEqual([
    name,
    'solid',
  ]);
}

async function choose(page: Page, name: string): Promise<void> {
  await tabTo(page, name);
  await Promise.all([page.waitForEvent('load'), page.keyboard.press('Enter')]);
}

describeInBrowser('the pages of handlers', () => {
  let app: INestApplication;
  let url: string;
  let browser: TestBrowser;

  const { database } = useApp({
    database: 'shared',
    async tearDown() {
      await browser.close();
      await app.close();
    },
  });

  beforeAll(async () => {
    ({ app, url } = await serve(database, [Shop]));
    await fillStates(app, database);
    await database.query(historySql);
    browser = await TestBrowser.launch();
  });
  afterEach(() => browser.requireContent());

  it.each([
    [1280, 'light', 'now', 'dashboard.png'],
    ...longOnly([900, 'dark', 'handlers', null]),
    [390, 'dark', 'handlers', 'dashboard-phone.png'],
    [360, 'light', 'handler?name=daily-report', null],
  ] as const)('fit %d px in %s mode, and are accessible: %s', async (width, colorScheme, path, image) => {
    const context = await browser.context({
      viewport: { width, height: 1000 },
      deviceScaleFactor: images ? 2 : 1,
      colorScheme,
      timezoneId: 'UTC',
    });
    await context.addCookies([{ name: 'nest-deliveries-zone', value: 'UTC', url }]);
    const page = await browser.page(context);
    await page.goto(url + path);
    if (images && image) await page.screenshot({ path: join(images, image) });
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(width);
    expect(await seriousFindings(page)).toEqual([]);
    await context.close();
  });

  it('keep the name of each setting on one line on a phone', async () => {
    const page = await browser.page(await browser.context({ viewport: { width: 360, height: 1000 } }));
    await page.goto(`${url}handler?name=crm`);
    const lines = await page.evaluate<Record<string, number>>(
      `Object.fromEntries([...document.querySelectorAll('dt code')].map((each) => [each.textContent, each.getClientRects().length]))`,
    );
    expect(lines).toMatchObject({ globalConcurrency: 1 });
    expect(new Set(Object.values(lines))).toEqual(new Set([1]));
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(360);
  });

  it('keep the menu that removes a schedule with that schedule, while the list changes', async () => {
    const recorder = app.get(DeliveryRecorder);
    await recorder.transaction(async (tx) => {
      for (const key of ['acme', 'globex', 'h'.repeat(200)]) {
        await recorder.schedule(tx, reportDue, { key, every: '9h' });
      }
    });
    const context = await browser.context({ viewport: { width: 390, height: 1000 }, colorScheme: 'dark' });
    const page = await browser.page(context);
    await page.goto(`${url}schedules`);
    const remove = page.getByLabel('Remove report_due globex');
    const placeBefore = await remove.boundingBox();
    await remove.click();
    // Otherwise a second tap would hit "Run now".
    expect(await remove.boundingBox()).toEqual(placeBefore);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(390);
    expect(await seriousFindings(page)).toEqual([]);

    await recorder.transaction(async (tx) => {
      await recorder.unschedule(tx, reportDue, 'acme');
      await recorder.schedule(tx, reportDue, { key: 'globex', every: '10h' });
    });
    await page.evaluate(`document.dispatchEvent(new Event('visibilitychange'))`);
    await page.getByText('every 10h').waitFor();
    const row = page.locator('tr:has(details[open])');
    expect(await row.textContent()).toMatch(/globex.*every 10h/s);
    await Promise.all([page.waitForEvent('load'), row.getByRole('button', { name: 'Remove this schedule' }).click()]);
    expect(await page.locator('tbody tr').allTextContents()).toEqual([expect.stringContaining('hhh')]);
    await context.close();
  });

  it('work with the keyboard alone', async () => {
    const page = await browser.page(await browser.context({ timezoneId: 'UTC' }));
    await page.goto(`${url}handlers`);
    await choose(page, 'daily-report');
    await choose(page, 'Run now');
    await page.getByText('Queued an extra run.').waitFor();
    await choose(page, 'Handlers');
    await tabTo(page, 'Runs on');
    await page.keyboard.press('End');
    await choose(page, 'Filter');
    expect(await page.locator('h1').textContent()).toBe('1 handler for order_shipped');
    await choose(page, '200 scheduled of review-request');
    expect(await page.locator('h1').textContent()).toMatch(/^200 /);
  });
});
