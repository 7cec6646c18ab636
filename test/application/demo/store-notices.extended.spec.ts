import { EmailModule } from 'nest-deliveries/email';
import { WebhookPortal, WebhookPortalModule } from 'nest-deliveries/webhook-portal';
import { EndpointChannel } from 'nest-deliveries/webhooks';
import { DataSource } from 'typeorm';
import { messageKinds } from '../../../src/mail/message-kinds';
import { StoreNotices } from '../../../src/shop/store-notices';
import { useApp } from '../../support/fixture';
import { longOnly } from '../../support/long-run';
import { startMailSink } from '../../support/mail-sink';
import { until } from '../../support/until';
import { SenderApp } from '../../support/webhooks/sender-app';

const fixture = useApp();
const { database, keep } = fixture;

async function start(workers: boolean) {
  const sink = keep(await startMailSink());
  const imports = [
    EmailModule.forRoot({ url: sink.url, from: { name: 'The shop', address: 'a@shop.example' }, kinds: messageKinds }),
    WebhookPortalModule.forRoot({ name: 'The shop', baseUrl: 'http://localhost' }),
  ];
  const deliveries = { imports, channels: { webhooks: { maxAttempts: 1 } } };
  const sender = keep(await SenderApp.start(database.url, { providers: [StoreNotices], deliveries, workers }));
  const receiver = await sender.receiver();
  receiver.answer(() => 400);
  const own = sender.webhooks.of('globex');
  const { endpoint } = await own.create({ url: receiver.url });
  return { sender, sink, own, id: endpoint.id };
}

it('warns the owner of a store when the portal redirects an endpoint, but of no other change', async () => {
  const { sender, sink, own, id } = await start(false);
  const link = new URL(sender.app.get(WebhookPortal).link({ tenant: 'globex', actor: 'mallory' })).pathname;
  const save = async (fields: Record<string, string>) =>
    fetch(`${await sender.app.getUrl()}${link}/${id}`, {
      method: 'POST',
      body: new URLSearchParams({ url: 'http://127.0.0.1:4002/in-the-path', which: 'all', ...fields }),
    });

  await own.update(id, { url: 'http://127.0.0.1:4001' });
  await save({});
  await save({ description: 'Accounting' });
  await sender.tester.drain();

  expect(sink.arrivals).toHaveLength(1);
  expect(sink.at('globex@stores.example')[0]!.text).toMatch(/mallory .* portal[^]*host: 127.0.0.1:4001\s.*:4002\s/);
});

it('sends no email about messages whose endpoint was removed meanwhile', async () => {
  const { sender, sink, own, id } = await start(false);
  await sender.publish('globex', 'order.refunded', 1);
  await sender.tester.drain({ channel: EndpointChannel });
  await own.remove(id);

  await sender.tester.drain({ until: '2h' });

  expect(await fixture.rows(`lane = 'messages-lost'`)).toMatchObject([{ status: 'succeeded' }]);
  expect(sink.arrivals).toEqual([]);
});

it.each([20, ...longOnly(1_100, 10_000)])('sends one email for %i lost messages, and forgets them', async (count) => {
  const { sender, sink } = await start(true);
  const refunds = Array.from({ length: count }, (_, n) => ({ tenant: 'globex', type: 'order.refunded', data: { n } }));
  await sender.app.get(DataSource).transaction((tx) => sender.webhooks.publish(tx, refunds));
  const hasNoRow = (where: string) => async () =>
    (await database.query(`SELECT FROM deliveries.deliveries WHERE status = 'pending' AND ${where} LIMIT 1`)).length ===
    0;
  await until('all failures are prepared', hasNoRow(`channel <> 'email.handlers'`), 600_000);

  await database.query(`UPDATE deliveries.deliveries SET due_at = now() WHERE status = 'pending'`);
  await until('the email is sent', hasNoRow('true'), 600_000);

  // The failures are in two hours if the test runs at a full hour.
  const hours = await database.query(
    `SELECT DISTINCT left(payload->>'failedAt', 13) FROM deliveries.events WHERE type = 'webhook_message_failed'`,
  );
  expect(await fixture.rows(`lane = 'messages-lost'`)).toHaveLength(count);
  expect(sink.arrivals).toHaveLength(hours.length);
  expect(sink.at('globex@stores.example').at(-1)!.text).toContain(`Failed messages: ${count.toLocaleString('en')}`);

  await sender.webhooks.forget('globex');
  expect(await database.query(`SELECT FROM deliveries.events WHERE type = 'webhook_message_failed'`)).toEqual([]);
});
