import { join } from 'node:path';
import { Logger } from '@nestjs/common';
import { DeliveriesTester } from 'nest-deliveries/testing';
import { seriousFindings } from '../../../support/operators/axe';
import { describeInBrowser, TestBrowser } from '../../../support/operators/browser';
import { createTestDatabase, type TestDatabase } from '../../../support/test-database';
import { type Shop, startShop } from './shop';

// It also takes screenshots. `story-1100-light.png` is the one in docs/images.
const folder = join(__dirname, '../../../admin/browser/screenshots');

describeInBrowser('the page of a story', () => {
  let database: TestDatabase;
  let shop: Shop;
  let browser: TestBrowser;
  const long = `<b>שלום</b>${'x'.repeat(300)}`;

  beforeAll(async () => {
    jest.spyOn(Logger.prototype, 'error').mockImplementation();
    database = await createTestDatabase();
    [shop, browser] = await Promise.all([startShop(database.url), TestBrowser.launch()]);
    shop.answer(() => 503);
    await shop.pay('ord_123', 'evt_3QxLm2');
    const tester = shop.nest.get(DeliveriesTester);
    await tester.drain({ until: '1m' });
    shop.answer(() => 204);
    await tester.drain({ until: '6m' });
    await shop.record(Array.from({ length: 26 }, () => ({ type: 'y'.repeat(200), subject: long })));
  });

  afterAll(async () => {
    await browser?.close();
    await shop?.close();
    await database?.drop();
  });

  const looks = [
    [1100, 'light'],
    [390, 'dark'],
    [1100, 'dark'],
    [390, 'light'],
  ] as const;

  it.each(looks)('fits into %i px and has no serious findings of axe in %s mode', async (width, colorScheme) => {
    const context = await browser.context({ viewport: { width, height: 700 }, colorScheme, deviceScaleFactor: 2 });
    await context.addCookies([{ name: 'operator', value: 'grace', url: shop.url }]);
    const page = await browser.page(context);
    for (const [name, text] of Object.entries({ 'story-long': long, story: 'ord_123' })) {
      await page.goto(`${shop.url}search?q=${encodeURIComponent(text)}`);
      await page.getByRole('list', { name: 'Story' }).waitFor();
      expect(await page.evaluate<number>('document.documentElement.scrollWidth - innerWidth')).toBeLessThanOrEqual(0);
      expect(await seriousFindings(page)).toEqual([]);
      const path = join(folder, `${name}-${width}-${colorScheme}.png`);
      await page.screenshot({ path, fullPage: name === 'story' });
    }
    expect(await page.getByText('after 2 attempts that failed with 503').count()).toBe(2);
    await context.close();
    browser.requireContent();
  });
});
