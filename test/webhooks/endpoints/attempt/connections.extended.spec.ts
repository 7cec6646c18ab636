import { dnsResolver, scriptedResolver, type Resolver } from 'nest-deliveries/outbound-http';
import { Webhooks } from 'nest-deliveries/webhooks';
import { startDnsServer } from '../../../support/servers/dns-server';
import { answerOk, startReceiver } from '../../../support/servers/raw-receiver';
import { createTestCa } from '../../../support/certificates';
import { createTestDatabase } from '../../../support/test-database';
import { until } from '../../../support/until';
import { startTestReceiver } from '../../../support/receiver';
import { newKeyring, oneEventType, startWebhooksApp } from '../../../support/webhooks/webhooks-app';

const NAME = 'hooks.example.test';
const cleanUps: (() => unknown)[] = [];

afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).toReversed()) await cleanUp();
});

async function start(resolver: Resolver) {
  const database = await createTestDatabase();
  cleanUps.push(() => database.drop());
  const ca = await createTestCa();
  const app = await startWebhooksApp(database.url, {
    keyring: newKeyring(),
    eventTypes: oneEventType,
    endpoints: { maxPerTenant: 300 },
    http: { testMode: { ca: ca.certificate }, allow: ['127.0.0.1'], resolver },
  });
  cleanUps.push(() => app.close());
  const webhooks = app.module.get<Webhooks<typeof oneEventType>>(Webhooks);
  return {
    tls: await ca.issue({ hosts: [NAME] }),
    register: (url: string) => webhooks.of('acme').create({ url: url.replace('https://127.0.0.1', `https://${NAME}`) }),
    /** Publishes a message, and expects that each delivery succeeds at its first attempt. */
    send: async () => {
      await app.dataSource.transaction((tx) => webhooks.publish(tx, { tenant: 'acme', type: 'sale', data: {} }));
      const open = `SELECT FROM deliveries.deliveries WHERE status = 'pending' AND last_error IS NULL`;
      await until('each has had an attempt', async () => (await database.query(open)).length === 0, 50_000);
      const outcomes = await database.query('SELECT DISTINCT status, attempts, last_error FROM deliveries.deliveries');
      expect(outcomes).toEqual([{ status: 'succeeded', attempts: 1, last_error: null }]);
    },
  };
}

it('sends on a network with DNS64, and loses no attempt to a closed connection', async () => {
  const { tls, register, send } = await start(scriptedResolver({ [NAME]: ['127.0.0.1', '64:ff9b::127.0.0.1'] }));
  const receiver = await startTestReceiver(tls);
  cleanUps.push(() => receiver.close());
  receiver.answer(() => (receiver.arrivals.length === 2 ? 'cut' : 204));
  await register(receiver.url);
  await send();
  await send();
  const [, cut, repeated] = receiver.arrivals;
  expect(repeated).toEqual(cut);
});

it('reuses a DNS answer', async () => {
  const dns = await startDnsServer((_name, type) => (type === 'A' ? ['127.0.0.1'] : []), 300);
  cleanUps.push(() => dns.close());
  const { tls, register, send } = await start(dnsResolver([dns.server]));
  const receiver = await startTestReceiver(tls);
  cleanUps.push(() => receiver.close());
  await register(receiver.url);
  await send();
  const asked = dns.asked.udp;
  await send();
  expect([receiver.arrivals.length, dns.asked.udp]).toEqual([2, asked]);
});

it('keeps connections to 300 receivers', async () => {
  const { register, send } = await start(scriptedResolver());
  const receivers = await Promise.all(Array.from({ length: 300 }, () => startReceiver(answerOk)));
  cleanUps.push(() => receivers.forEach((receiver) => receiver.close()));
  for (const { origin } of receivers) await register(origin);
  await send();
  await send();
  expect(receivers.flatMap(({ accepted }) => accepted)).toHaveLength(300);
}, 120_000);
