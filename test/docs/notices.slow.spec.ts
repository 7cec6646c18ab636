// The recipes of "Notify your customers", in the guide's application, which has no kinds and no templates.
import { Test } from '@nestjs/testing';
import { simpleParser } from 'mailparser';
import { DeliveryRecorder } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { webhookMessageFailed, Webhooks } from 'nest-deliveries/webhooks';
import { keys } from '../support/channels/email-queue';
import { useApp } from '../support/fixture';
import { startRelay } from '../support/servers/relay';
import { Notices } from './fragments/webhook-events';

const fixture = useApp({ database: 'shared' });
const owners = { emailOf: async (tenant: string) => `owner@${tenant}.example` };

const guide = fixture.share(async () => {
  const relay = fixture.keep(await startRelay({}, { disabledCommands: ['AUTH', 'STARTTLS'] }));
  const env = jest.replaceProperty(process, 'env', {
    ...process.env,
    DATABASE_URL: fixture.database.url,
    SMTP_URL: `smtp://127.0.0.1:${relay.port}`,
    EMAIL_KEYS: keys('a'),
    WEBHOOK_KEYS: keys('b'),
  });
  fixture.onCleanup(() => env.restore());
  const { AppModule } = require('./guide/app.module');
  const app = await Test.createTestingModule({
    imports: [AppModule, DeliveriesTestingModule],
    providers: [{ provide: Notices, useFactory: () => Object.assign(new Notices(), { owners }) }],
  }).compile();
  fixture.keep(await app.init());
  return { app, relay, tester: app.get(DeliveriesTester) };
});

it('sends a security notice when an endpoint gets another URL', async () => {
  const { app, relay, tester } = guide();
  const own = app.get(Webhooks).of('acme');
  const { endpoint } = await own.create({ url: 'http://127.0.0.1:4001/hooks' });
  await own.update(endpoint.id, { description: 'Accounting' });
  await own.update(endpoint.id, { url: 'http://127.0.0.1:4002/hooks' });
  await tester.drain();

  const emails = await Promise.all(relay.received('owner@acme.example').map((raw) => simpleParser(raw)));
  expect(emails).toMatchObject([{ text: expect.stringContaining('now go to 127.0.0.1') }]);
});

it('sends one email a day about an endpoint that keeps losing messages', async () => {
  const { app, relay, tester } = guide();
  const nextYear = new Date().getUTCFullYear() + 1;
  for (let hour = 0; hour < 48; hour += 6) {
    const failedAt = new Date(Date.UTC(nextYear, 5, 1, hour)).toISOString();
    const lost = { tenant: 'hooli', endpointId: 'ep_1', messageId: `msg_${hour}`, type: 'order.shipped', failedAt };
    await app.get(DeliveryRecorder).emit(webhookMessageFailed({ ...lost, subject: null, error: '500' }));
  }
  await tester.settled();

  expect(relay.received('owner@hooli.example')).toHaveLength(2);
});
