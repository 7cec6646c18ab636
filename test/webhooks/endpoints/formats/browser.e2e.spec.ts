import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { Module } from '@nestjs/common';
import { deliveryEvent, DeliveryRecorder } from 'nest-deliveries';
import { WebhookPortalModule } from 'nest-deliveries/webhook-portal';
import type { Page } from 'playwright-core';
import { seriousFindings } from '../../../support/operators/axe';
import { describeInBrowser, TestBrowser } from '../../../support/operators/browser';
import { handlerOf } from '../../../support/handlers/handlers';
import { portalUrl } from '../../../support/webhooks/portal-visitor';
import { acme, publishMessage, useFormats } from './support';
import { isLongRun } from '../../../support/long-run';

const folder = join(__dirname, 'screenshots');
const phone = { viewport: { width: 390, height: 844 }, colorScheme: 'dark' } as const;
const desktop = { viewport: { width: 1280, height: 720 }, colorScheme: 'light' } as const;
const isPictured = isLongRun || Boolean(process.env.SHOTS);

const rowRead = deliveryEvent<object>('row_read');

@Module({ providers: [handlerOf(rowRead, { name: 'import-row' }, () => undefined)] })
class ImportModule {}

/** Checks the page's width and accessibility. With `TEST_LONG`, it also takes a screenshot. */
async function look(page: Page, name: string): Promise<void> {
  expect(await page.evaluate<number>('document.documentElement.scrollWidth - innerWidth')).toBe(0);
  expect(await seriousFindings(page)).toEqual([]);
  if (!isPictured) return;
  mkdirSync(folder, { recursive: true });
  await page.screenshot({ path: join(folder, `${name}-${page.viewportSize()!.width}.png`), fullPage: true });
}

describeInBrowser('in a browser', () => {
  const { database, start } = useFormats();
  afterEach(() => database.query('DELETE FROM deliveries.delivery_operations'));

  it.each(isPictured ? [phone, desktop] : [phone])(
    'a filtered message and the confirmation of Cancel all are readable at $viewport.width pixels',
    async (screen) => {
      const portal = WebhookPortalModule.forRoot({ name: 'Acme', baseUrl: 'http://localhost' });
      const admin = { guards: [{ canActivate: () => true }], isOperator: () => true, actor: () => 'ada' };
      const sender = await start(
        { formats: { acme }, defaultFormat: 'acme' },
        { deliveries: { admin, imports: [portal, ImportModule] } },
      );
      const { tenant } = await sender.customer({ description: 'Berlin shop', metadata: { shop: 'berlin' } });
      const message = await publishMessage(sender, tenant, { data: { shop: 'paris' }, subject: 'ord_1' });
      const [filtered] = await sender.tester.drain();
      await sender.app.get(DeliveryRecorder).emit(Array.from({ length: 10 }, () => rowRead({})));
      await sender.publish(tenant, 'order.paid', 3);
      const dashboard = `${await sender.app.getUrl()}/admin/deliveries`;
      const browser = await TestBrowser.launch();
      try {
        const page = await browser.page(await browser.context({ ...screen, timezoneId: 'UTC' }));

        await page.goto(await portalUrl(sender, { tenant }, `messages/${message}`));
        await page.getByText('Filtered', { exact: true }).waitFor();
        await look(page, 'portal');
        await page.goto(`${dashboard}/messages/${filtered!.delivery.id}`);
        await page.getByRole('heading', { name: 'This delivery was filtered' }).waitFor();
        await look(page, 'delivery');

        await page.goto(`${dashboard}/messages?status=pending`);
        await page.getByRole('link', { name: 'Cancel all' }).click();
        await page.getByRole('heading', { name: 'Cancel 13 deliveries?' }).waitFor();
        await look(page, 'confirmation');
        await page.getByRole('row', { name: 'import-row' }).getByRole('link', { name: 'Only these' }).click();
        await page.getByRole('button', { name: 'Cancel 10 deliveries' }).click();
        await page.getByText(/10 deliveries (will be )?cancelled/).waitFor();
        expect(await sender.operations.operationList()).toMatchObject([{ kind: 'cancel', expected: 10 }]);
        browser.requireContent();
      } finally {
        await browser.close();
      }
    },
  );
});
