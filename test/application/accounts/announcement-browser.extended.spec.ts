import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { longTest } from '../../support/long-run';
import { seriousFindings } from '../../support/operators/axe';
import { describeInBrowser, TestBrowser } from '../../support/operators/browser';
import { until } from '../../support/until';
import { Service } from './support/service';

// Set TEST_SCREENSHOTS=1 to also see each page at two widths, in light and dark mode.
const folder = join(__dirname, '../../admin/browser/screenshots');

describeInBrowser('an announcement in the dashboard', () => {
  const recipients = 1_200;
  let service: Service;
  let browser: TestBrowser;

  beforeAll(async () => {
    [service, browser] = await Promise.all([Service.start(), TestBrowser.launch()]);
  });

  afterAll(async () => {
    await browser?.close();
    await service?.close();
  });

  /** Checks the page on a phone in dark mode. */
  async function checkLooks(page: Page, name: string): Promise<void> {
    const looks = [
      [390, 'dark'],
      [390, 'light'],
      [1280, 'dark'],
      [1280, 'light'],
    ] as const;
    for (const [width, colorScheme] of looks.slice(0, process.env.TEST_SCREENSHOTS ? 4 : 1)) {
      await page.setViewportSize({ width, height: 800 });
      await page.emulateMedia({ colorScheme });
      expect(await page.evaluate<number>('document.documentElement.scrollWidth - innerWidth')).toBeLessThanOrEqual(0);
      if (process.env.TEST_SCREENSHOTS) {
        await page.screenshot({ path: join(folder, `announcement-${name}-${width}-${colorScheme}.png`) });
      }
    }
    expect(await seriousFindings(page)).toEqual([]);
    await page.setViewportSize({ width: 1280, height: 800 });
  }

  // CI has stories and bulk cancels in test/admin, and announcements in announcements.extended.spec.ts.
  longTest('is followed in its story, and called off in its list', async () => {
    const accounts = Array.from({ length: recipients }, (_, n) => ({ handle: `r-${n}`, email: `r-${n}@example.com` }));
    for (let start = 0; start < recipients; start += 400) {
      const body = { accounts: accounts.slice(start, start + 400) };
      await service.must('POST', '/admin/accounts/move', { token: 'operator', body });
    }
    const channel = { channel: 'announcement' };
    await service.operations.pause(channel, { actor: 'test' });
    const announce = (subject: string) =>
      service.must<{ id: string; eventId: string }>('POST', '/admin/announcements', {
        token: 'operator',
        body: { id: randomUUID(), subject, text: 'We are closed.', essential: false },
      });
    const mistaken = await announce('Maintenance on Saturday');
    const correct = await announce('Maintenance on Sunday');
    const progressOf = ({ id }: { id: string }) =>
      service.must<Record<string, number>>('GET', `/admin/announcements/${id}`, { token: 'operator' });

    const context = await browser.context({ httpCredentials: { username: 'ada', password: 'known-to-operators' } });
    const page = await browser.page(context);
    const link = (name: string) => page.getByRole('link', { name, exact: true });
    await page.goto(`${service.application.url}/admin/deliveries/now`);
    await page.getByRole('searchbox').fill(mistaken.eventId);
    await page.keyboard.press('Enter');
    await link('1,200 pending').waitFor();

    // Only 30 emails are due while the channel runs, so the counts don't depend on the machine's speed.
    await service.database.query(
      `UPDATE deliveries.deliveries SET due_at = now() + interval '1 hour'
        WHERE id NOT IN (SELECT id FROM deliveries.deliveries WHERE event_id = $1 ORDER BY id LIMIT 30)`,
      [mistaken.eventId],
    );
    await service.operations.resume(channel, { actor: 'test' });
    // The page refreshes itself.
    await link('30 succeeded').waitFor();
    await checkLooks(page, 'story');

    await link('1,170 pending').click();
    await page.getByRole('heading', { name: '1,170 pending deliveries' }).waitFor();
    await checkLooks(page, 'list');
    await link('Cancel all').click();
    await page.getByRole('button', { name: 'Cancel 1,170 deliveries' }).click();
    await page.getByText('1,170 deliveries will be cancelled at').waitFor();
    await until('the cancel has ended', async () => (await progressOf(mistaken)).pending === 0, 60_000);
    await page.getByText('1,170 deliveries cancelled.').waitFor();
    await checkLooks(page, 'cancelled');
    await link('See what matches now').click();
    await page.getByRole('heading', { name: '1,200 deliveries' }).waitFor();
    await page.getByText('Filter', { exact: true }).click();
    expect(await page.getByRole('textbox', { name: 'Event id' }).inputValue()).toBe(mistaken.eventId);
    await checkLooks(page, 'filter');
    await context.close();
    browser.requireContent();

    expect(await progressOf(mistaken)).toMatchObject({ sent: 30, cancelled: 1_170 });
    expect(await progressOf(correct)).toMatchObject({ pending: recipients, cancelled: 0 });
    expect(service.mail.arrivals).toHaveLength(30);
  });
});
