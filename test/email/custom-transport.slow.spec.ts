import { deliveryEvent, succeeded } from 'nest-deliveries';
import { EmailHandler, type EmailTransport, type Message, nodemailerTransport } from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';
import { ada, from, reset, useQueue } from '../support/channels/email-queue';
import { smtp, startRelay } from '../support/servers/relay';
import { until } from '../support/until';

const fixture = useQueue();
const wanted = deliveryEvent<null>('wanted');
let send: EmailTransport['send'];
let messages: Message[];

class Letters {
  @EmailHandler(wanted, { name: 'letters' })
  async letter() {
    return { ...reset, attachments: [{ filename: 'invoice.pdf', content: await new Blob(['%PDF']).arrayBuffer() }] };
  }
}

const transport: EmailTransport = { send: (message, context) => send(message, context) };
const sharedApp = fixture.shareApp({ providers: [Letters], email: { transport, returnPath: 'bounces@shop.example' } });

beforeEach(() => {
  messages = [];
  send = async (message) => (messages.push(message), { outcome: succeeded() });
});

it('gets options of sendMail as a Message', async () => {
  const { deliveries } = await sharedApp().emails.sendMail({
    to: [`Ada <${ada}>`, 'bob@example.com'],
    cc: { name: 'Cleo', address: 'cleo@example.com' },
    bcc: 'Dan <dan@example.com>',
    replyTo: 'help@shop.example',
    subject: 'Grüße',
    html: Buffer.from('<p>Grüße</p>'),
    inReplyTo: '<1@example.com>',
    headers: { 'X-Order': '1' },
    attachments: [
      { filename: 'a.txt', content: 'Grüße' },
      { filename: 'logo.png', content: 'AQID', encoding: 'base64', cid: 'logo' },
    ],
  });
  await fixture.ended();

  const { id } = deliveries[0]!;
  expect(messages).toEqual([
    {
      from,
      to: ada,
      cc: ['bob@example.com', 'cleo@example.com'],
      bcc: ['dan@example.com'],
      names: { [ada]: 'Ada', 'cleo@example.com': 'Cleo' },
      returnPath: 'bounces@shop.example',
      replyTo: { name: '', address: 'help@shop.example' },
      subject: 'Grüße',
      text: '',
      html: '<p>Grüße</p>',
      attachments: [
        { name: 'a.txt', type: 'text/plain; charset=utf-8', content: Buffer.from('Grüße') },
        { name: 'logo.png', type: 'image/png', content: Buffer.from([1, 2, 3]), cid: 'logo' },
      ],
      messageId: `<${id}@shop.example>`,
      boundary: id,
      headers: { 'X-Order': '1', 'in-reply-to': '<1@example.com>' },
    },
  ]);
});

it('gets the file of an ArrayBuffer that a handler has attached', async () => {
  await sharedApp().recorder.emit(wanted(null));
  await fixture.ended();
  expect(messages).toMatchObject([{ attachments: [{ name: 'invoice.pdf', content: Buffer.from('%PDF') }] }]);
});

it('never gets an email without a part that a Message cannot hold', async () => {
  const { emails, log } = sharedApp();
  const cases = {
    icalEvent: { ...reset, icalEvent: 'BEGIN:VCALENDAR' },
    template: { to: ada, template: 'welcome' },
    attachments: { ...reset, attachments: [{ raw: 'Content-Type: text/plain\r\n\r\nHello.' }] },
    replyTo: { ...reset, replyTo: [ada, 'bob@example.com'] },
    to: { bcc: [ada, 'bob@example.com'], text: 'Hello.' },
    envelope: { ...reset, envelope: { to: 'bob@example.com' } },
  };
  for (const mail of Object.values(cases)) await emails.sendMail(mail);

  expect(await fixture.ended()).toMatchObject(
    Object.keys(cases).map(() => ({ status: 'failed', error: 'invalid_email' })),
  );
  for (const path of Object.keys(cases)) expect(log.join()).toContain(`This email is invalid: ${path} must`);
  expect(messages).toEqual([]);
});

it('can wrap nodemailerTransport, which then retries only the deferred copy', async () => {
  const deferred = new Set(['bob@example.com']);
  const relay = fixture.keep(await startRelay({ onRecipient: (to) => (deferred.has(to) ? 450 : undefined) }));
  const wrapped = nodemailerTransport(createTransport(smtp(relay)));
  send = (message, context) => wrapped.send({ ...message, subject: `[Staging] ${message.subject}` }, context);
  await sharedApp().emails.sendMail({ ...reset, cc: 'bob@example.com' });
  await until('the copy was retried', async () => (await fixture.deliveries())[0]!.attempts > 1);
  deferred.clear();

  expect(await fixture.ended()).toMatchObject([{ status: 'succeeded' }]);
  expect([...relay.mailboxes.values()]).toEqual(Array(2).fill([expect.stringContaining('Subject: [Staging] Reset')]));
});
