import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { WebhookPortalModule } from 'nest-deliveries/webhook-portal';
import { run } from '../../../support/operators/stage-commands';
import { ServedPage } from '../../../support/operators/served-page';
import { until } from '../../../support/until';
import { open } from '../../../support/webhooks/portal-visitor';
import type { SenderApp } from '../../../support/webhooks/sender-app';
import { acme, bodiesAt, publishMessage, useFormats } from './support';

const formats = useFormats();

const start = (workers = true) =>
  formats.start(
    { formats: { acme }, defaultFormat: 'acme' },
    {
      workers,
      deliveries: {
        channels: { webhooks: { retry: ['10h'] } },
        admin: { guards: [{ canActivate: () => true }], isOperator: () => true, actor: () => 'ada' },
        imports: [
          WebhookPortalModule.forRoot({ name: 'Acme', baseUrl: 'http://localhost' }),
          DeliveriesCommandModule.forRoot(),
        ],
      },
    },
  );

const dashboard = async ({ app }: SenderApp, path: string) =>
  ServedPage.open(`${await app.getUrl()}/admin/deliveries/${path}`);

const command = async ({ app }: SenderApp, ...args: string[]) =>
  (await run({ app, logged: [] } as never, ...args)).text;

const firstDelivery = async ({ operations }: SenderApp) => (await operations.list()).deliveries[0]!.id;

/** Publishes a message about `ord_1` that the only endpoint's filter refuses. */
async function publishFiltered(sender: SenderApp) {
  const customer = await sender.customer({ metadata: { shop: 'a' } });
  const message = await publishMessage(sender, customer.tenant, { data: { shop: 'b' }, subject: 'ord_1' });
  return { ...customer, message, delivery: await firstDelivery(sender) };
}

describe('with workers', () => {
  const shared = formats.share(start);

  it('the dashboard and the commands call a filtered message filtered', async () => {
    const sender = shared();
    const { delivery } = await publishFiltered(sender);
    await sender.tester.settled();

    const page = await dashboard(sender, `messages/${delivery}`);
    expect(page.heading).toMatch(/This delivery was filtered at .* Filtered /);
    expect(page.text).toContain('Filtered: nothing was sent');
    expect(page.text).not.toMatch(/cancelled|failed|error/i);
    expect((await dashboard(sender, 'messages')).rows('Deliveries')).toEqual([expect.stringContaining('Filtered')]);
    expect((await page.click('Retry now')).notice).toContain('only sent if the filter now lets it pass');
    await sender.tester.settled();
    for (const args of [['list'], ['show', delivery], ['story', 'ord_1'], ['search', 'ord_1']]) {
      const text = await command(sender, ...args);
      expect(text).toContain('filtered');
      expect(text).not.toMatch(/cancelled|failed/);
    }
  });

  it('an extra attempt that is filtered is not reported as a failure of the receiver', async () => {
    const sender = shared();
    const { own, id, tenant, receiver } = await sender.customer();
    receiver.answer(() => 500);
    for (let nth = 0; nth < 2; nth += 1) await publishMessage(sender, tenant, { data: { shop: 'b' } });
    const [first, second] = await until('both wait for a retry', async () => {
      const { deliveries } = await sender.operations.list({ error: '500' });
      return deliveries.length === 2 && deliveries;
    });
    await own.update(id, { metadata: { shop: 'a' } });

    const tried = await (await dashboard(sender, `messages/${first!.id}`)).click('Try it now');

    expect(tried.notice).toBe('The delivery was filtered, so nothing was sent.');
    expect(await command(sender, 'send-now', second!.id)).toBe('It was filtered, so nothing was sent.\n');
  });

  it('operators read how many receivers got a message, and how many deliveries they found', async () => {
    const sender = shared();
    const { own, tenant, receiver } = await sender.customer();
    for (const shop of ['a', 'c']) await own.create({ url: receiver.url, metadata: { shop } });
    for (const subject of ['ord_1', 'ord_2']) await publishMessage(sender, tenant, { data: { shop: 'b' }, subject });
    await sender.tester.settled();

    const page = await dashboard(sender, `messages/${await firstDelivery(sender)}`);
    const found = await dashboard(sender, 'search?q=order.paid');

    expect(page.headline).toBe('Delivered to 1 of 3 receivers, and filtered for 2');
    expect(found.rows('Deliveries')).toHaveLength(6);
    expect(found.text).toContain('6 deliveries');
  });

  it('the portal calls it filtered, and says what Resend has done', async () => {
    const sender = shared();
    const { own, id, tenant, message, receiver } = await publishFiltered(sender);
    await sender.tester.settled();

    const page = await open(sender, { tenant }, `messages/${message}`);
    expect((await open(sender, { tenant }, 'messages')).rows('Messages')).toEqual([
      expect.stringContaining('Filtered'),
    ]);
    expect(page.text).toContain('Filtered');
    expect(page.text).not.toMatch(/Not sent|as it was signed/);
    expect((await own.message(message)).endpoints).toMatchObject([{ state: 'not_sent', filtered: true }]);

    const again = await page.press('Resend');
    expect(
      (await until('it has ended', async () => ((await again.reload()).reloads ? false : again.reload()))).text,
    ).toContain('It was filtered again, so nothing was sent.');

    await own.update(id, { metadata: { shop: 'b' } });
    await (await page.reload()).press('Resend');
    await sender.tester.settled();
    expect(bodiesAt(receiver)).toEqual(['{"event":"order.paid","payload":{"shop":"b"}}']);
    expect((await own.message(message)).endpoints[0]).not.toHaveProperty('filtered');
  });

  it('a message stays filtered after clean-up has deleted its delivery', async () => {
    const sender = shared();
    const { own, message } = await publishFiltered(sender);
    await sender.tester.settled();

    await formats.database.query('DELETE FROM deliveries.deliveries');

    expect((await own.message(message)).endpoints).toMatchObject([{ state: 'not_sent', filtered: true }]);
  });
});

it('the timeline says that a message was filtered without an attempt', async () => {
  const sender = await start(false);
  const { own, id, delivery } = await publishFiltered(sender);

  await own.recover(id);

  expect((await dashboard(sender, `messages/${delivery}`)).text).toContain('Filtered: nothing was sent');
});
