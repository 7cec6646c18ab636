import { WebhookKeyring, WebhookStorage } from 'nest-deliveries/webhooks';
import { foundIn } from '../../support/canaries';
import { newKeyring, newStorageKey } from '../../../support/webhooks/webhooks-app';
import { acme, bodiesAt, hmac, useFormats } from './support';

const { start, database } = useFormats();

const endpoints = { formats: { acme }, defaultFormat: 'acme' };
const secret = 'the secret of a customer';

it('the table shows neither the secret nor the URL, and a changed version of the seal sends nothing', async () => {
  const sender = await start(endpoints);
  const { id, receiver, publish } = await sender.customer({ secret });
  const rows = await database.query('SELECT * FROM deliveries.webhook_endpoints');
  expect(foundIn(JSON.stringify(rows), { secret, url: receiver.url })).toEqual([]);

  await database.query(`UPDATE deliveries.webhook_endpoints SET sealed = sealed || '{"v": 1}' WHERE id = $1`, [id]);
  await publish();

  expect(await sender.tester.drain()).toMatchObject([{ outcome: 'retried', error: 'seal_broken' }]);
});

it('reseal moves an endpoint to the new storage key with its format, so that the old key can go', async () => {
  const [oldKey, newKey] = [newKeyring().primary, newStorageKey('storage-2')];
  const before = await start(endpoints);
  const { tenant, receiver } = await before.customer({ secret });

  const rotating = await start(endpoints, { webhooks: { keyring: new WebhookKeyring(newKey, oldKey) } });
  expect(await rotating.app.get(WebhookStorage).reseal()).not.toContainEqual(expect.objectContaining({ endpoints: 1 }));
  // Without the remembered keys, the start must recognize the new key by the endpoint.
  await database.query('DELETE FROM deliveries.webhook_storage_keys');
  const after = await start(endpoints, { webhooks: { keyring: new WebhookKeyring(newKey) } });
  await after.publish(tenant, 'order.paid', 1);
  await after.tester.drain();

  expect(bodiesAt(receiver)).toEqual(['{"event":"order.paid","payload":{"n":0}}']);
  expect(receiver.arrivals[0]!.headers['x-acme-signature']).toBe(hmac(secret, bodiesAt(receiver)[0]!));
});

it('forget deletes the endpoint with its sent and filtered messages', async () => {
  const sender = await start(endpoints);
  const { own, tenant, receiver, publish } = await sender.customer({ secret });
  await own.create({ url: receiver.url, metadata: { shop: 'other' } });
  await publish();
  expect(await sender.tester.drain()).toHaveLength(2);

  await sender.webhooks.forget(tenant);

  for (const table of ['webhook_endpoints', 'webhook_messages', 'deliveries']) {
    expect(await database.query(`SELECT * FROM deliveries.${table} WHERE tenant = $1`, [tenant])).toEqual([]);
  }
});
