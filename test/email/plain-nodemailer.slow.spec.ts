import { join } from 'node:path';
import { MailerModule } from '@nestjs-modules/mailer';
import { simpleParser } from 'mailparser';
import { deliveryEvent } from 'nest-deliveries';
import { EmailHandler, EmailHealthIndicator, EmailModule, nodemailerTransport } from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';
import { captureLog } from '../support/captured-log';
import { startDeliveriesApp, type TestOptions } from '../support/deliveries-app';
import { until } from '../support/until';
import { useMail } from './support/harness';
import { from, receipt, templates } from '../support/channels/email-kinds';
import { startRelay, smtp } from '../support/servers/relay';

const mail = useMail();
const wanted = deliveryEvent<object>('wanted');
const hello = { subject: 'Hello', html: '<p>Hello.</p>', text: 'Hello.' };

class Letters {
  @EmailHandler(wanted, { name: 'letters' })
  letter(options: object) {
    return options;
  }
}

async function start(...imports: NonNullable<TestOptions['imports']>) {
  const app = mail.keep(await startDeliveriesApp(mail.database.url, [Letters], { imports, logAttempts: 'all' }));
  const send = (options: object) => app.recorder.transaction((tx) => app.recorder.record(tx, wanted(options)));
  return { app, send, log: captureLog() };
}

const transportTo = (relay: { port: number }, more?: object) => nodemailerTransport(createTransport(smtp(relay, more)));

const rows = () =>
  mail.database.query<{ id: string; status: string; error: string | null }>(
    `SELECT id, status, last_error AS error FROM deliveries.deliveries ORDER BY payload ->> 'to'`,
  );

const ended = () =>
  until('all have ended', async () => {
    const all = await rows();
    return all.every(({ status }) => status !== 'pending') && all;
  });

it('sends options of sendMail through nodemailerTransport, from the module’s sender or their own', async () => {
  const relay = mail.keep(await startRelay());
  const { send } = await start(EmailModule.forRoot({ transport: transportTo(relay), from }));

  await send({ ...hello, to: 'ada@example.com' });
  await send({ ...hello, to: 'bob@example.com', from: 'billing@other.example' });

  const [first, second] = await ended();
  const toAda = await simpleParser(relay.received('ada@example.com')[0]!, {});
  const toBob = await simpleParser(relay.received('bob@example.com')[0]!, {});
  expect(toAda).toMatchObject({ ...hello, from: { value: [from] } });
  expect(toAda.messageId).toBe(`<${first!.id}@${from.address.split('@')[1]}>`);
  expect(toBob).toMatchObject({ from: { text: 'billing@other.example' }, messageId: `<${second!.id}@other.example>` });
});

it('retries or fails an email by its error, and sends no blank one', async () => {
  const replies: Record<string, number> = { 'busy@example.com': 451, 'gone@example.com': 550 };
  const relay = mail.keep(await startRelay({ onRecipient: (to) => replies[to] }));
  const { send } = await start(EmailModule.forRoot({ transport: transportTo(relay), from }));

  await send({ ...hello, to: 'ada@example.com, eve@example.org' });
  await send({ ...hello, to: 'busy@example.com' });
  await send({ ...hello, to: 'gone@example.com' });
  await send({ subject: 'Hello', template: 'welcome', to: 'template@example.com' });

  await until('each was attempted', async () => (await rows()).every(({ error }) => error));
  expect(await rows()).toMatchObject([
    { status: 'failed', error: 'invalid_email' },
    { status: 'pending', error: '451' },
    { status: 'failed', error: '550' },
    { status: 'pending', error: 'template_error' },
  ]);
  expect(relay.mailboxes.size).toBe(0);
});

it('pauses while the relay rejects the login, and then sends the email', async () => {
  let isRejected = true;
  const relay = mail.keep(await startRelay({ onLogin: () => (isRejected ? 535 : undefined) }));
  const transport = transportTo(relay, { auth: { user: 'shop', pass: 's3cret' } });
  const useFactory = () => ({ transport, from, probeInterval: 100 });
  const { app, send } = await start(EmailModule.forRootAsync({ useFactory }));
  const health = async () => (await app.module.get(EmailHealthIndicator).check()).email;

  await send({ ...hello, to: 'ada@example.com' });
  expect(await mail.paused()).toBe('login_rejected');
  expect(await health()).toEqual({ status: 'degraded', relay: 'rejects the login (535)' });
  isRejected = false;

  expect(await ended()).toMatchObject([{ status: 'succeeded' }]);
  expect(relay.received('ada@example.com')).toHaveLength(1);
});

it.each([
  ['without kinds', {}, [1, 0]],
  ['with kinds', { kinds: [receipt], templates }, [0, 1]],
])('chooses between the transport and a MailerModule %s', async (_what, options, expected) => {
  const ofTransport = mail.keep(await startRelay());
  const ofMailer = mail.keep(await startRelay());
  const { send } = await start(
    MailerModule.forRoot({ transport: smtp(ofMailer), defaults: { from: from.address } }),
    EmailModule.forRoot({ transport: transportTo(ofTransport), from, ...options }),
  );

  await send({ ...hello, to: 'ada@example.com' });

  await ended();
  expect([ofTransport.mailboxes.size, ofMailer.mailboxes.size]).toEqual(expected);
});

const transport = nodemailerTransport(createTransport({ jsonTransport: true }));

it.each([
  ['a sender without a transport', { from }, 'from needs url, transport or kinds'],
  ['url without a sender', { url: 'smtp://127.0.0.1:2525' }, 'from'],
  [
    'empty kinds without a folder',
    { transport, from, kinds: [], templates: join(templates, 'missing') },
    'leave out kinds',
  ],
  ['a sender that is no address', { transport, from: 'Shop' }, 'from'],
  ['an option that only kinds use', { transport, from, language: 'de' }, 'language needs the option kinds'],
  ['an option that only url uses', { transport, from, ehloName: 'shop.example' }, 'ehloName applies only to the relay'],
])('refuses to start with %s, and says what to do', async (_what, options: object, advice) => {
  await expect(start(EmailModule.forRoot(options))).rejects.toThrow(advice);
});
