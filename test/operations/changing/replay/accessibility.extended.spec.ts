import { join } from 'node:path';
import { seriousFindings } from '../../../support/operators/axe';
import { describeInBrowser, TestBrowser } from '../../../support/operators/browser';
import { startDashboardApp } from '../../../support/operators/dashboard-app';
import { handlerOf, orderPaid } from '../../../support/handlers/handlers';
import { changes, useReplays } from './support';
import { record } from '../../../support/fixture';
import { isLongRun, longOnly } from '../../../support/long-run';

const folder = join(__dirname, '../../../admin/browser/screenshots');

describeInBrowser('the pages of processes and replays', () => {
  const fixture = useReplays();
  let browser: TestBrowser;

  beforeAll(async () => void (browser = await TestBrowser.launch()));
  afterAll(() => browser?.close());

  it.each([...longOnly([1100, 'light']), [390, 'dark']] as const)(
    'work in %i px and %s mode, without serious findings of axe',
    async (width, colorScheme) => {
      await (await fixture.start([handlerOf(orderPaid, { name: 'crm' })], { handlers: { subscribe: true } })).close();
      await fixture.database.query(
        `UPDATE deliveries.delivery_processes SET application = repeat('<b>', 40), host = repeat('h', 90)`,
      );
      const app = await fixture.start([fixture.index()]);
      await record(app, ...changes(12));
      await fixture.settled();
      const { url } = fixture.keep(await startDashboardApp(fixture.database.url));
      const context = await browser.context({
        viewport: { width, height: 700 },
        colorScheme,
        timezoneId: 'Europe/Berlin',
      });
      await context.addCookies([{ name: 'operator', value: 'grace', url }]);
      const page = await browser.page(context);
      const look = async (name: string, text: string) => {
        await page.getByText(text).first().waitFor();
        if (isLongRun || process.env.TEST_SCREENSHOTS) {
          await page.screenshot({ path: join(folder, `${name}-${width}-${colorScheme}.png`), fullPage: true });
        }
        expect(await page.evaluate<number>('document.documentElement.scrollWidth - innerWidth')).toBeLessThanOrEqual(0);
        expect(await seriousFindings(page)).toEqual([]);
      };

      await page.goto(`${url}processes`);
      await look('processes', 'Earlier processes');
      await page.getByRole('link', { name: 'Handlers', exact: true }).click();
      await page.getByRole('link', { name: 'index', exact: true }).click();
      await page.getByRole('link', { name: 'Replay events for index' }).click();
      await page.getByLabel('Recorded from').fill('2020-03-01T08:30');
      await page.getByLabel('Also events that the handler already got').check();
      await page.getByRole('button', { name: 'Preview' }).click();
      await look('replay-preview', 'would get 12 events');
      await page.getByRole('button', { name: 'Replay over an hour' }).click();
      await look('replay', '1 of 12 events queued');
      await page.getByRole('link', { name: 'index', exact: true }).click();
      await look('replay-handler', 'Latest deliveries');
      await page.getByRole('button', { name: 'Stop' }).click();
      await page.getByText('stopped by grace').waitFor();
      expect(await app.operations.replays()).toMatchObject([{ from: new Date('2020-03-01T07:30Z'), again: true }]);
      await context.close();
      browser.requireContent();
    },
  );
});
