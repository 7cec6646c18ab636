import { ResendTransport } from '@nestjs/mail';
import { DeliveryRecorder } from 'nest-deliveries';
import { EmailModule } from 'nest-deliveries/email';
import { StandardSecret, WebhookKeyring, WebhooksModule } from 'nest-deliveries/webhooks';
import { Webhook } from 'svix';
import { Bounces, Greetings, hello } from '../docs/fragments/email-bounces';
import { compileDeliveriesApp } from '../support/deliveries-app';
import { until } from '../support/until';
import { useMail } from './support/harness';
import { from } from './support/kinds';
import { startProvider, throughNestMail } from './support/provider';

const mail = useMail();
const secret = `whsec_${Buffer.alloc(24, 7).toString('base64')}`;

it('with the guide’s recipe, a signed bounce reaches a handler with the id of its delivery', async () => {
  const database = mail.database;
  await database.query('CREATE TABLE sent_emails (provider_id text PRIMARY KEY, delivery_id uuid, bounced boolean)');
  const provider = mail.keep(await startProvider());
  const transport = await throughNestMail(new ResendTransport({ apiKey: 'key', baseUrl: provider.url }));
  const keyring = WebhookKeyring.from(`a:${Buffer.alloc(32, 'a').toString('base64')}`);
  const module = await compileDeliveriesApp(database.url, [Greetings, Bounces], {
    sendTimeout: '10s',
    lease: '15s',
    imports: [
      EmailModule.forRoot({ transport, from, kinds: [hello], templates: 'none' }),
      WebhooksModule.forRoot({
        keyring,
        receive: { resend: { standard: [new StandardSecret(secret)], path: 'hooks/resend' } },
      }),
    ],
  });
  const app = mail.keep(await Promise.resolve(module.createNestApplication({ logger: false })));
  await app.listen(0, '127.0.0.1');

  const body = JSON.stringify({ type: 'email.bounced', data: { email_id: 'provider-1', to: ['ada@example.com'] } });
  const now = new Date();
  const headers = {
    'content-type': 'application/json',
    'svix-id': 'msg_1',
    'svix-timestamp': String(Math.floor(now.getTime() / 1_000)),
    'svix-signature': new Webhook(secret).sign('msg_1', now, body),
  };
  const post = async (text: string) =>
    (await fetch(`${await app.getUrl()}/hooks/resend`, { method: 'POST', headers, body: text })).status;
  // The bounce comes before the provider's id is stored.
  expect([await post(body.replace('ada', 'eve')), await post(body)]).toEqual([401, 200]);
  const recorder = app.get(DeliveryRecorder);
  await recorder.transaction((tx) =>
    recorder.enqueue(tx, Greetings, { destination: 'Ada', payload: 'ada@example.com' }),
  );

  const [sent] = await mail.ended();
  const bounced = await until(
    'the handler has run',
    async () => (await database.query('SELECT * FROM sent_emails WHERE bounced'))[0],
  );
  expect(bounced).toMatchObject({ delivery_id: sent!.id });
});
