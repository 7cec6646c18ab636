// The manual's recipe for staging, with a real relay. The relay's envelope shows who would get each email.
import { MailerModule, MailerService } from '@nestjs-modules/mailer';
import { type Delivery, DeliveryChannel, type DeliveryEvent, deliveryEvent } from 'nest-deliveries';
import {
  email,
  EmailChannel,
  emailChannel,
  EmailHandler,
  EmailModule,
  EmailQueue,
  nodemailerTransport,
} from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';
import { messageKinds, welcome } from '../docs/email/message-kinds';
import { limitedTransports, limitRecipients } from '../docs/email/staging';
import type { DeliveriesApp } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { isLongRun, longOnly } from '../support/long-run';
import { from, keys } from '../support/channels/email-queue';
import { shareRelay, type TestRelay } from '../support/servers/relay';

const fixture = useApp({ database: 'shared' });
const relayWith = shareRelay(fixture);
const relayUrl = (): string => `smtp://127.0.0.1:${relayWith().port}`;
afterEach(() => fixture.database.query('DELETE FROM deliveries.deliveries'));

const inbox = 'staging@example.com';
const ada = 'ada@example.com';
const bob = 'bob@customer.example';
const letter = { from, subject: 'Hello', text: 'Hello.' };

/** The recipients of an email, and who must get it in the mode `staff`. */
const cases: [recipients: object, receivers: string[]][] = [
  [{ to: bob }, [inbox]],
  [{ to: ada }, [ada]],
  [{ to: ada, cc: bob }, [ada, inbox]],
  [{ to: bob, bcc: [ada, 'eve@customer.example'] }, [ada, inbox]],
  [{ bcc: bob }, [inbox]],
  [{ to: `${ada}, Bob <${bob}>` }, [ada, inbox]],
  [{ to: { name: ada, address: bob } }, [inbox]],
  [{ to: `"${ada}" <${bob}>` }, [inbox]],
  [{ to: `Team: ${ada}, ${bob};` }, [ada, inbox]],
  [{ to: 'Ada@EXAMPLE.com', cc: bob.toUpperCase() }, ['Ada@example.com', inbox]],
  [{ to: ['a@notexample.com', 'b@example.com.test', 'c@mail.example.com', 'example.com@customer.example'] }, [inbox]],
  [{ to: ['bob%customer.example@example.com', 'customer.example!bob@example.com', 'bob@exämple.com'] }, [inbox]],
  [{ to: ada, envelope: { from: from.address, to: bob, cc: 'eve@customer.example' } }, [inbox]],
  [{ to: bob, envelope: { from: from.address, to: ada, bcc: bob } }, [ada, inbox]],
  [{ to: ada, headers: { Bcc: bob } }, [ada, inbox]],
];

/** In CI, each way of sending gets the cases with a copy or an envelope, and only direct calls get all. */
const casesInCi = cases.filter(([recipients]) => 'cc' in recipients || 'bcc' in recipients || 'envelope' in recipients);

/** Returns who has got an email since the last call. Each has one copy, whose headers name no other address. */
function takeReceivers({ mailboxes }: TestRelay): string[] {
  const receivers = [...mailboxes.keys()].toSorted();
  for (const messages of mailboxes.values()) {
    expect(messages).toHaveLength(1);
    const headers = messages[0]!.replaceAll(/\r\n\s+/g, ' ').match(/^(To|Cc|Bcc): .*/gm);
    expect(new Set(headers?.join().match(/[^\s,]+@[^\s,]+/g))).toEqual(new Set(receivers));
  }
  mailboxes.clear();
  return receivers;
}

const forHandler = deliveryEvent<object>('for_handler');
const forChannel = deliveryEvent<object>('for_channel');

class Letters {
  @EmailHandler(forHandler, { name: 'letters' })
  letter(mail: object) {
    return mail;
  }
}

@DeliveryChannel(emailChannel)
class LetterChannel extends EmailChannel<object> {
  deliveries({ type, payload }: DeliveryEvent) {
    return type === 'for_channel' ? [{ destination: 'reader', payload: payload as object }] : [];
  }

  message({ payload }: Delivery<object>) {
    return payload;
  }
}

const ways: Record<string, (app: DeliveriesApp, mail: object) => Promise<unknown>> = {
  'the queue': ({ module }, mail) => module.get(EmailQueue).sendMail(mail),
  'an email handler': ({ recorder }, mail) => recorder.emit(forHandler(mail)),
  'a channel': ({ recorder }, mail) => recorder.emit(forChannel(mail)),
};

const emailOptions = { encryptionKeys: keys('a'), allowAddressLists: true };

async function startWithNodemailer(mode: string): Promise<DeliveriesApp> {
  const transport = nodemailerTransport(limitRecipients(createTransport(relayUrl()), mode));
  return fixture.start([Letters, LetterChannel], { imports: [EmailModule.forRoot({ ...emailOptions, transport })] });
}

async function startWithMailerModule(mode: string): Promise<DeliveriesApp> {
  const mailer = MailerModule.forRootAsync({
    imports: [],
    useFactory: () => ({ transport: relayUrl(), transports: { news: relayUrl() }, defaults: { from } }),
    extraProviders: [limitedTransports],
  });
  process.env.EMAIL_TO = mode;
  fixture.onCleanup(() => delete process.env.EMAIL_TO);
  return fixture.start([Letters, LetterChannel], { imports: [mailer, EmailModule.forRoot(emailOptions)] });
}

type Setup = [mailer: string, mode: string, start: typeof startWithNodemailer];

describe.each<Setup>([
  ['nodemailer', 'staff', startWithNodemailer],
  ['MailerModule', 'inbox', startWithMailerModule],
  ...longOnly<Setup>(['nodemailer', 'inbox', startWithNodemailer], ['MailerModule', 'staff', startWithMailerModule]),
])('with %s in the mode %s', (_, mode, start) => {
  const app = fixture.share(() => start(mode));

  it.each(Object.entries(ways))('%s reaches no customer', async (_way, send) => {
    const relay = relayWith();
    for (const [recipients, receivers] of isLongRun ? cases : casesInCi) {
      await send(app(), { ...letter, ...recipients });
      const { status, error } = (await fixture.ended()).at(-1)!;
      expect({ recipients, status, error, receivers: takeReceivers(relay) }).toEqual({
        recipients,
        status: 'succeeded',
        error: null,
        receivers: mode === 'staff' ? receivers : [inbox],
      });
    }
  });

  it('a retry reaches no customer, and the email names its original recipients', async () => {
    let attempts = 0;
    const relay = relayWith({ onMessage: () => (++attempts === 1 ? 451 : undefined) });
    await ways['the queue']!(app(), { ...letter, to: bob, bcc: 'eve@customer.example' });

    expect(await fixture.ended()).toMatchObject([{ status: 'succeeded', attempts: 2 }]);
    expect(relay.received(inbox)[0]).toContain(`X-Original-To: ${bob}, eve@customer.example\r\n`);
    expect(takeReceivers(relay)).toEqual([inbox]);
  });
});

it('covers a named transport of MailerModule', async () => {
  const app = await startWithMailerModule('staff');
  const relay = relayWith();
  await ways['the queue']!(app, { ...letter, to: bob, cc: ada, transporterName: 'news' });

  expect(await fixture.ended()).toMatchObject([{ status: 'succeeded' }]);
  expect(takeReceivers(relay)).toEqual([ada, inbox]);
});

it('covers a transport that is added at run time, and keeps the mailer’s defaults', async () => {
  const app = await startWithMailerModule('staff');
  const relay = relayWith();
  app.module.get(MailerService).addTransporter('tenant-7', relayUrl());
  await ways['the queue']!(app, { subject: 'Hello', text: 'Hello.', to: bob, transporterName: 'tenant-7' });

  expect(await fixture.ended()).toMatchObject([{ status: 'succeeded' }]);
  expect(relay.received(inbox)[0]).toContain(`<${from.address}>`);
  expect(takeReceivers(relay)).toEqual([inbox]);
});

it('redirects the emails of kinds, if the transporter replaces the option url', async () => {
  class Welcomes {
    @EmailHandler(forHandler, { name: 'welcome' })
    welcome() {
      return email(welcome, bob, { name: 'Bob', link: 'https://shop.example/' }, { cc: [ada] });
    }
  }
  const transport = nodemailerTransport(limitRecipients(createTransport(relayUrl()), 'staff'));
  const options = { transport, from, kinds: messageKinds, templates: 'test/docs/email/templates' };
  const { recorder } = await fixture.start([Welcomes], { imports: [EmailModule.forRoot(options)] });
  const relay = relayWith();
  await recorder.emit(forHandler({}));

  expect(await fixture.ended()).toMatchObject([{ status: 'succeeded' }]);
  expect(takeReceivers(relay)).toEqual([ada, inbox]);
});

it.each(['nodemailer', ...longOnly('nodemailer-8', 'nodemailer-11')])(
  'also covers direct calls to a pool of %s',
  async (name) => {
    const transporter = limitRecipients(require(name).createTransport(`${relayUrl()}?pool=true`), 'staff');
    fixture.keep({ close: async () => transporter.close() });
    const relay = relayWith();
    for (const [recipients, receivers] of cases) {
      await transporter.sendMail({ ...letter, ...recipients });
      expect([recipients, takeReceivers(relay)]).toEqual([recipients, receivers]);
    }
    await transporter.sendMail({ envelope: { from: from.address, to: bob }, raw: `To: ${bob}\r\n\r\nHello.` });
    expect([...relay.mailboxes.keys()]).toEqual([inbox]);
  },
);

it('sends to customers in the mode everyone', async () => {
  const transporter = limitRecipients(createTransport(relayUrl()), 'everyone');
  const relay = relayWith();
  await transporter.sendMail({ ...letter, to: bob, cc: ada });

  expect(takeReceivers(relay)).toEqual([ada, bob]);
});

it.each([undefined, '', ' ', 'staf', 'Everyone', 'everyone ', 'true', 'example.com'])('refuses the mode %j', (mode) => {
  expect(() => limitRecipients(createTransport(relayUrl()), mode)).toThrow('Set EMAIL_TO to');
});

it("refuses a provider's SDK or transport, which would ignore the envelope", () => {
  const mailgun = require('nodemailer-mailgun-transport')({ auth: { api_key: 'key', domain: 'shop.example' } });
  for (const transporter of [{ sendMail: async () => ({}) }, createTransport(mailgun)]) {
    expect(() => limitRecipients(transporter as never, 'inbox')).toThrow('Use SMTP in staging.');
  }
});
