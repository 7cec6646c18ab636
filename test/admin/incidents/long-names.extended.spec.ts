import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { deliveryEvent, DeliveryRecorder, failed, retry } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { Webhooks, WebhooksModule } from 'nest-deliveries/webhooks';
import { useApp } from '../../support/fixture';
import { handlerOf } from '../../support/handlers/handlers';
import { longOnly } from '../../support/long-run';
import { seriousFindings } from '../../support/operators/axe';
import { describeInBrowser, TestBrowser } from '../../support/operators/browser';
import { startDashboardApp } from '../../support/operators/dashboard-app';
import { ServedPage } from '../../support/operators/served-page';
import { startTestReceiver } from '../../support/receiver';
import { flushReports } from '../../support/reports';
import { catalogOf } from '../../support/webhooks/sender-app';
import { newKeyring } from '../../support/webhooks/webhooks-app';

const screenshots = join(__dirname, '../browser/screenshots');

/** Returns a name of 60 characters that has no place for a line break. */
const longName = (start: string): string => start.padEnd(60, '_of_the_european_wholesale_customers');
const [syncs, books, eventType, webhookType] = ['sync', 'book', 'changed', 'invoice'].map(longName);
const error = 'UNABLE_TO_VERIFY_LEAF_SIGNATURE';
const description = '<b>Production</b> endpoint of the accounting team in Antwerp';
const [tenant, subject] = [randomUUID(), randomUUID()];

const changed = deliveryEvent<{ id: string }>(eventType!, { subject: ({ id }) => id });

/** Lists the tables that are wider than their cards, and the page itself if it scrolls sideways. */
const overflows = `[document.documentElement, ...document.querySelectorAll('.card, .card :has(> .table)')]
  .filter((each) => each.scrollWidth > each.clientWidth + 1)
  .map((each) => each.textContent.replace(/\\s+/g, ' ').slice(0, 40) + ': ' + each.scrollWidth + ' px')`;

describeInBrowser('with UUIDs and names of 60 characters', () => {
  const fixture = useApp({ database: 'shared' });
  const browser = fixture.share(async () => fixture.keep(await TestBrowser.launch()));
  const shop = fixture.share(async () => {
    const receiver = fixture.keep(await startTestReceiver());
    let isDown = true;
    const providers = [
      handlerOf(changed, { name: syncs!, tenant: () => tenant }, ({ id }) =>
        isDown || id !== subject ? retry(error) : undefined,
      ),
      handlerOf(changed, { name: books!, priority: () => 3 }, () => failed(error)),
    ];
    const webhooksOptions = { keyring: newKeyring(), eventTypes: catalogOf(webhookType!), http: { testMode: true } };
    const imports = [WebhooksModule.forRoot(webhooksOptions), DeliveriesTestingModule];
    const deliveries = { imports, retry: ['10m', '1d'], logAttempts: 'none' } as const;
    const app = fixture.keep(await startDashboardApp(fixture.database.url, { deliveries, providers }));
    const [webhooks, recorder] = [app.nest.get(Webhooks), app.nest.get(DeliveryRecorder)];
    const tester = app.nest.get(DeliveriesTester);
    const { endpoint } = await webhooks.of(tenant).create({ url: receiver.url, description });
    receiver.answer(() => (isDown ? 503 : 204));
    await recorder.transaction(async (tx) => {
      for (const id of [randomUUID(), randomUUID(), subject]) {
        await recorder.record(tx, changed({ id }));
        await webhooks.publish(tx, { tenant, type: webhookType!, subject: id, data: {} });
      }
    });
    for (const minutes of [0, 12]) {
      if (minutes > 0) await tester.clock.advance(`${minutes}m`);
      await tester.drain();
      await flushReports(app.nest);
      isDown = false;
    }
    const [delivery] = await fixture.rows(`status = 'succeeded' AND channel = 'handlers'`);
    const paths = {
      now: 'now',
      handlers: 'handlers',
      handler: `handler?name=${syncs}`,
      deliveries: 'messages',
      delivery: `messages/${delivery.id}`,
      failures: 'failures',
      receivers: 'receivers',
      receiver: `receiver?channel=webhooks&lane=${endpoint.id}`,
      story: `search?q=${subject}`,
      search: `search?q=${webhookType}`,
    };
    return { ...app, paths };
  });

  it.each([[1280, 'light'], [390, 'dark'], ...longOnly([1280, 'dark'], [1920, 'light'], [390, 'light'])] as const)(
    'every page fits %i px in %s mode, and is accessible',
    async (width, colorScheme) => {
      const context = await browser().context({ viewport: { width, height: 900 }, colorScheme, timezoneId: 'UTC' });
      await context.addCookies([{ name: 'operator', value: 'grace', url: shop().url }]);
      const page = await browser().page(context);
      const problems: string[] = [];
      for (const [name, path] of Object.entries(shop().paths)) {
        await page.goto(shop().url + path);
        problems.push(...(await page.evaluate<string[]>(overflows)).map((each) => `${name}: ${each}`));
        if (!process.env.TEST_LONG && !['now', 'story'].includes(name)) continue;
        problems.push(...(await seriousFindings(page)));
        await page.screenshot({ path: join(screenshots, `long-${name}-${width}-${colorScheme}.png`), fullPage: true });
      }
      await context.close();
      browser().requireContent();
      expect(problems).toEqual([]);
    },
  );

  it('a row names its customer once, and names stay text', async () => {
    const list = await ServedPage.open(`${shop().url}messages?channel=webhooks`);
    const now = await ServedPage.open(`${shop().url}now`);

    expect(list.rows('Deliveries')[0]!.split(tenant)).toHaveLength(2);
    expect(list.rows('Deliveries')[0]).toContain(description);
    expect(now.text).toContain(`${tenant}: ${description} was down from`);
  });
});
