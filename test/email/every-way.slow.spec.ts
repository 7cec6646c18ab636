import { MailerModule } from '@nestjs-modules/mailer';
import { ResendTransport } from '@nestjs/mail';
import { type Delivery, DeliveryChannel, deliveryEvent } from 'nest-deliveries';
import { emailChannel, EmailChannel, EmailHandler, EmailModule, EmailQueue } from 'nest-deliveries/email';
import { type EmailOptions, nodemailerTransport } from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';
import { Resend } from 'resend';
import { from, receipt, templates } from '../support/channels/email-kinds';
import { keys } from '../support/channels/email-queue';
import type { TestOptions } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { smtp, startRelay } from '../support/servers/relay';
import { until } from '../support/until';
import { receiptTo, statuses } from './support/harness';
import { type Answer, startProvider, throughNestMail } from './support/provider';

const fixture = useApp({ database: 'shared' });

interface Letter {
  readonly to: string;
  readonly cc?: string;
  readonly bcc?: string;
}

const asOptions = (letter: Letter) => ({ subject: 'Hello', text: 'Hello.', ...letter });
const asKind = ({ to, ...copies }: Letter) => receiptTo(to, copies as object);
const forHandler = deliveryEvent<{ isKind: boolean; letter: Letter }>('for_handler');
const forChannel = deliveryEvent<{ isKind: boolean; letter: Letter }>('for_channel');
const write = ({ isKind, letter }: { isKind: boolean; letter: Letter }) => (isKind ? asKind : asOptions)(letter);

class Handlers {
  @EmailHandler(forHandler, { name: 'letters' })
  letter(payload: { isKind: boolean; letter: Letter }) {
    return write(payload);
  }
}

@DeliveryChannel(emailChannel)
class Channel extends EmailChannel<any> {
  deliveries = ({ type, payload }: any) => (type === 'for_channel' ? [{ destination: 'a reader', payload }] : []);
  message = ({ payload }: Delivery<any>) => write(payload);
}

type App = Awaited<ReturnType<typeof fixture.start>>;

/** Every way to write an email. Its name is the domain of the recipients. */
const writers: Record<string, (app: App, letter: Letter) => Promise<unknown>> = {
  queue: (app, letter) => app.module.get(EmailQueue).sendMail(asOptions(letter)),
  'handler-options': (app, letter) => app.recorder.emit(forHandler({ isKind: false, letter })),
  'handler-kind': (app, letter) => app.recorder.emit(forHandler({ isKind: true, letter })),
  'channel-options': (app, letter) => app.recorder.emit(forChannel({ isKind: false, letter })),
  'channel-kind': (app, letter) => app.recorder.emit(forChannel({ isKind: true, letter })),
};
const writerCount = Object.keys(writers).length;

/** The addresses of these names, once for each way to write an email. */
const onceEach = (...names: string[]): string[] =>
  Object.keys(writers)
    .flatMap((domain) => names.map((name) => `${name}@${domain}.example`))
    .toSorted();

/** How a relay and Resend say the same thing. */
const refusals = {
  deferred: { smtp: '450 4.2.0 Try again later', api: [409, 'concurrent_idempotent_requests', 'Try again later.'] },
  unknown: { smtp: '550 5.1.1 User unknown', api: [422, 'validation_error', 'Invalid `to` field.'] },
  quota: { smtp: '550 5.4.5 Daily user sending limit exceeded', api: [429, 'daily_quota_exceeded', 'No quota.'] },
} as const;

/** The refusal for each name before the `@`. The quota is refused after the recipients. */
let refused: Record<string, keyof typeof refusals | undefined>;
const nameOf = (address: string): string => address.split('@')[0]!;
const refusalOf = (address: string) => refusals[refused[nameOf(address)]!] as (typeof refusals)['quota'] | undefined;

const relay = fixture.share(async () =>
  fixture.keep(
    await startRelay({
      onRecipient: (to) => (refused[nameOf(to)] === 'quota' ? undefined : refusalOf(to)?.smtp),
      onMessage: ([to]) => refusalOf(to!)?.smtp,
    }),
  ),
);
const provider = fixture.share(async () => {
  const server = fixture.keep(await startProvider());
  server.script.answer = ({ to }): Answer | undefined => {
    const [statusCode, name, message] = refusalOf([to].flat()[0])?.api ?? [];
    return statusCode && [statusCode, { statusCode, name, message }];
  };
  return server;
});

function resendSdk() {
  const resend = new Resend('re_key', { baseUrl: provider().url });
  // The SDK prints each error outside production.
  (resend as any).logError = () => undefined;
  const addresses = (option: any): string[] => [option ?? []].flat().map((entry) => entry.address ?? entry);
  return nodemailerTransport({
    sendMail: ({ to, cc, bcc, subject, text }) =>
      resend.emails.send({
        from: from.address,
        to: addresses(to),
        cc: addresses(cc),
        bcc: addresses(bcc),
        subject,
        text,
      }),
  });
}

type SetUp = Partial<EmailOptions> & Pick<TestOptions, 'imports'>;

/** Every way to send an email, and whether it speaks SMTP, which answers for each recipient. */
const transports: [name: string, isSmtp: boolean, setUp: () => SetUp | Promise<SetUp>][] = [
  ['url', true, () => ({ url: `smtp://127.0.0.1:${relay().port}` })],
  ['a transporter', true, () => ({ transport: nodemailerTransport(createTransport(smtp(relay(), { pool: false }))) })],
  [
    'MailerService',
    true,
    () => ({ imports: [MailerModule.forRoot({ transport: smtp(relay()), defaults: { from } })] }),
  ],
  ['a provider’s SDK', false, () => ({ transport: resendSdk() })],
  [
    'an EmailTransport',
    false,
    async () => ({ transport: await throughNestMail(new ResendTransport({ apiKey: 'key', baseUrl: provider().url })) }),
  ],
];

describe.each(transports)('every way to write an email, through %s', (_, isSmtp, setUp) => {
  const app = fixture.share(async () => {
    const { imports = [], ...transport } = await setUp();
    const options = { from, kinds: [receipt], templates, encryptionKeys: keys('a'), probeInterval: 100 };
    return fixture.start([Handlers, Channel], {
      imports: [...imports, EmailModule.forRoot({ ...options, ...transport })],
    });
  });

  beforeEach(async () => {
    refused = {};
    relay().mailboxes.clear();
    provider().accepted.length = 0;
    await fixture.database.query('DELETE FROM deliveries.deliveries');
  });

  /** Writes one email in each way, given the names of its recipients. */
  async function writeAll(names: Letter): Promise<void> {
    for (const [domain, writer] of Object.entries(writers)) {
      const entries = Object.entries(names).map(([option, name]) => [option, `${name}@${domain}.example`]);
      await writer(app(), Object.fromEntries(entries));
    }
  }

  /** Waits until all emails have ended, and returns their statuses and the address of each copy. */
  async function end() {
    const counted = statuses(await fixture.ended());
    const overSmtp = [...relay().mailboxes].flatMap(([to, messages]) => messages.map(() => to));
    const overApi: string[] = provider().accepted.flatMap(({ to, cc = [], bcc = [] }) => [to, cc, bcc].flat());
    return { ...counted, copies: [...overSmtp, ...overApi].toSorted() };
  }

  /** Waits until each email was attempted twice more or has ended, and returns their statuses. */
  async function twoMoreAttempts(): Promise<Record<string, number>> {
    const before = await fixture.deliveries();
    const rows = await until('each was retried or has ended', async () => {
      const all = await fixture.deliveries();
      return all.every(({ status, attempts }, n) => status !== 'pending' || attempts > before[n]!.attempts + 1) && all;
    });
    return statuses(rows);
  }

  it('gives each recipient one copy, and leaves out a malformed one', async () => {
    await writeAll({ to: 'ada', cc: 'bob', bcc: 'cleo' });
    await writeAll({ to: 'dan', cc: 'a typo' });
    expect(await end()).toEqual({ succeeded: 2 * writerCount, copies: onceEach('ada', 'bob', 'cleo', 'dan') });
  });

  it('fails an email to an unknown recipient', async () => {
    refused = { ada: 'unknown' };
    await writeAll({ to: 'ada' });
    expect(await end()).toEqual({ failed: writerCount, copies: [] });
  });

  it('retries a deferred email', async () => {
    refused = { ada: 'deferred' };
    await writeAll({ to: 'ada' });
    expect(await twoMoreAttempts()).toEqual({ pending: writerCount });
    refused = {};
    expect(await end()).toEqual({ succeeded: writerCount, copies: onceEach('ada') });
  });

  it('pauses while the quota is used up, and loses no email', async () => {
    const pauses = () => fixture.database.query('SELECT DISTINCT reason FROM deliveries.delivery_pauses');
    refused = { ada: 'quota' };
    await writeAll({ to: 'ada' });
    expect(await until('it pauses', async () => (await pauses())[0])).toEqual({ reason: 'relay_refuses' });
    expect(statuses(await fixture.deliveries())).toEqual({ pending: writerCount });
    refused = {};
    expect(await end()).toEqual({ succeeded: writerCount, copies: onceEach('ada') });
    expect(await pauses()).toEqual([]);
  });

  if (!isSmtp) return;

  it('retries a copy that is deferred for more than a quarter of an hour', async () => {
    refused = { bob: 'deferred' };
    await writeAll({ to: 'ada', cc: 'bob' });
    await until('only the copies remain', async () =>
      (await fixture.deliveries()).every(({ status, error }) => status !== 'pending' || error === 'copy_deferred'),
    );
    await fixture.database.query('UPDATE deliveries.deliveries SET email_progress = email_progress || $1', [
      { copiesSince: Date.now() - 16 * 60_000 },
    ]);
    expect(await twoMoreAttempts()).toEqual({ pending: writerCount });
    refused = {};
    expect(await end()).toEqual({ succeeded: writerCount, copies: onceEach('ada', 'bob') });
  });

  it('sends a copy although the first recipient is unknown, and fails the email', async () => {
    refused = { ada: 'unknown' };
    await writeAll({ to: 'ada', cc: 'bob' });
    expect(await end()).toEqual({ failed: writerCount, copies: onceEach('bob') });
  });
});
