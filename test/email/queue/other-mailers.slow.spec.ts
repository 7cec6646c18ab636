// Mailers that aren't a plain transporter: mocks, providers' SDKs and wrappers.
import { MailerModule, MailerService } from '@nestjs-modules/mailer';
import { MailService } from '@sendgrid/mail';
import { EmailModule, EmailQueue, nodemailerTransport } from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';
import { Resend } from 'resend';
import { transportFor } from '../../docs/fragments/email-queue';
import { until } from '../../support/until';
import { autoMock } from '../support/auto-mock';
import { type Answer, startProvider } from '../support/provider';
import { startRelay } from '../../support/servers/relay';
import { ada, from, keys, reset, useQueue } from '../../support/channels/email-queue';

const fixture = useQueue();
const bob = 'bob@example.com';
const smtpTo = ({ port }: { port: number }) => createTransport({ host: '127.0.0.1', port });

/** The status and error of each delivery, once all have ended. */
async function outcomes(): Promise<string[]> {
  await fixture.ended();
  const rows = await fixture.database.query('SELECT status, last_error FROM deliveries.deliveries ORDER BY id');
  return rows.map((row: any) => (row.status === 'succeeded' ? row.status : `${row.status} ${row.last_error}`));
}

it.each([
  ['MailerService', false],
  ['MailerService', true],
  ['transporter', false],
  ['transporter', true],
])('gives the email to a generated mock of a %s (deep: %s)', async (what, isDeep) => {
  const sendMail = jest.fn(() => (isDeep ? autoMock({}, true) : undefined));
  const useValue = autoMock({ sendMail }, isDeep);
  const providers = [{ provide: MailerService, useValue }];
  const mocks = { module: MailerModule, global: true, providers, exports: [MailerService] };
  const encryptionKeys = keys('a');
  const imports =
    what === 'transporter'
      ? [EmailModule.forRoot({ encryptionKeys, from, transport: nodemailerTransport(useValue) })]
      : [EmailModule.forRoot({ encryptionKeys }), mocks];
  const app = await fixture.startPlain([], { imports });

  const mail = { ...reset, template: 'reset', transporterName: 'news' };
  await app.module.get(EmailQueue).sendMail({ ...mail, attachments: [{ path: __filename }] });

  expect(await outcomes()).toEqual(['succeeded']);
  expect(sendMail.mock.calls).toEqual([[expect.objectContaining(mail)]]);
});

describe('a deferred copy', () => {
  let senders: string[];
  const app = fixture.share(async () => {
    const relay = await startRelay(
      { onRecipient: (address) => (address === bob && senders.length === 1 ? 450 : undefined) },
      { onMailFrom: ({ address }, _session, done) => (senders.push(address), done()) },
    );
    return fixture.start({ email: { transport: nodemailerTransport(smtpTo(fixture.keep(relay))) } });
  });

  it.each([{ from: undefined }, { from: null, replyTo: bob }, { from: ' ', sender: bob }])(
    'of %p is retried with the same envelope sender',
    async (more) => {
      senders = [];

      await app().emails.sendMail({ ...reset, cc: bob, ...more });

      await fixture.ended();
      expect(senders).toEqual([from.address, from.address]);
    },
  );
});

describe('an address in the form { email, name }', () => {
  const to = { email: ada, name: 'Ada' };

  it('reaches the SDK of SendGrid after the usual checks, and forget finds it', async () => {
    const provider = fixture.keep(await startProvider());
    const sendGrid = new MailService();
    sendGrid.setApiKey('SG.key');
    (sendGrid as any).client.setDefaultRequest('baseUrl', provider.url);
    const { emails, recorder } = await fixture.start({ answer: (mail) => sendGrid.send(mail) });
    const shop = { email: from.address, name: 'Shop' };

    const cc = [{ email: ` ${bob}\n`, name: 'Bob' }, { email: 'typo' }];
    await emails.sendMail({ ...reset, from: shop, replyTo: shop, to, cc, bcc: { email: 'cy@example.com' } });
    await emails.sendMail({ ...reset, from: shop, to: { email: `${bob}, eve@example.com` } });

    expect(await outcomes()).toEqual(['succeeded', 'failed invalid_email']);
    const personalizations = [{ to: [to], cc: [{ email: bob, name: 'Bob' }], bcc: [{ email: 'cy@example.com' }] }];
    expect(provider.accepted).toMatchObject([{ from: shop, reply_to: shop, personalizations }]);
    expect(await recorder.transaction((tx) => emails.forget(tx, ada))).toBe(1);
  });

  it("reaches an SDK without the other fields of a user's row", async () => {
    const { emails, sent } = await fixture.start();

    await emails.sendMail({ ...reset, cc: { ...to, passwordHash: 'secret' } });

    expect(await outcomes()).toEqual(['succeeded']);
    expect(sent.map(({ cc }) => cc)).toEqual([to]);
  });

  it('is left out if the SDK refuses it, but not as the first recipient or after a temporary error', async () => {
    const calls: string[] = [];
    const statuses = [503, undefined, 422, undefined, 422];
    const answer = async ({ subject, cc }: any) => {
      calls.push(`${subject} ${cc?.email}`);
      const statusCode = statuses.shift();
      return statusCode && { error: { statusCode } };
    };
    const { emails } = await fixture.start({ answer });

    for (const more of [{ subject: 'outage' }, { subject: 'copy' }, { subject: 'first', to }]) {
      await emails.sendMail({ ...reset, cc: { email: bob }, ...more });
      await fixture.ended();
    }

    expect(calls).toEqual([`outage ${bob}`, `outage ${bob}`, `copy ${bob}`, 'copy undefined', `first ${bob}`]);
    expect(await outcomes()).toEqual(['succeeded', 'succeeded', 'failed 422']);
  });

  it.each([false, true])('is not lost in silence by nodemailer, which skips it (wrapped: %s)', async (isWrapped) => {
    const transporter = smtpTo(fixture.keep(await startRelay()));
    const transport = nodemailerTransport(isWrapped ? { sendMail: (mail) => transporter.sendMail(mail) } : transporter);
    const { emails, log } = await fixture.start({ email: { transport } });

    await emails.sendMail({ ...reset, to, cc: bob });
    const { deliveries } = await emails.sendMail({ ...reset, to: bob, cc: to });

    expect(await outcomes()).toEqual(['failed invalid_email', 'succeeded']);
    expect(log).toContainEqual(expect.stringMatching(`Delivery ${deliveries[0]!.id}: .*(cc|copy)`));
  });
});

describe("the manual's recipe for Resend", () => {
  const usedKey: Answer = [409, { statusCode: 409, name: 'invalid_idempotent_request', message: 'Key in use' }];
  const errorWith = (statusCode: number): Answer => [statusCode, { statusCode, name: 'error', message: 'Later' }];

  async function start(answers: (Answer | undefined)[] = []) {
    const provider = fixture.keep(await startProvider());
    provider.script.answer = () => answers.shift();
    const resend = Object.assign(new Resend('re_key', { baseUrl: provider.url }) as any, { logError() {} });
    return { ...(await fixture.start({ email: { transport: transportFor(resend) } })), provider };
  }

  it('fails the emails whose messageId another one has used, also after a retry', async () => {
    const { emails, operations } = await start([undefined, usedKey, usedKey, 'lost', usedKey]);
    for (const to of [ada, bob, 'cy@example.com']) await emails.sendMail({ ...reset, to, messageId: '<1@shop>' });
    const expected = ['failed 409', 'failed 409', 'succeeded'];
    expect((await outcomes()).toSorted()).toEqual(expected);

    await operations.retry((await fixture.rows(`status = 'failed'`))[0].id, { actor: 'test' });

    expect((await outcomes()).toSorted()).toEqual(expected);
  });

  describe('after an error', () => {
    const answers: Answer[] = [];
    const app = fixture.share(() => start(answers));

    it.each<[string, string, Answer[]]>([
      ['a lost response', 'succeeded', ['lost', errorWith(503)]],
      ["a gateway's timeout", 'succeeded', [errorWith(504)]],
      ['an internal error', 'succeeded', [errorWith(500)]],
      ["a CDN's timeout", 'succeeded', [errorWith(524)]],
      ['a throttle', 'failed 409', [errorWith(429)]],
      ['an outage of the provider', 'failed 409', [errorWith(503)]],
    ])('such as %s, ends an email with a used key as %s', async (_, outcome, earlier) => {
      answers.splice(0, Infinity, ...earlier, usedKey);
      await app().emails.sendMail(reset);
      expect(await outcomes()).toEqual([outcome]);
    });
  });

  it('takes a used key for a sent email after a worker has lost its lease', async () => {
    const { emails, provider } = await start(['silence', usedKey]);
    await emails.sendMail(reset);
    await until('the provider has the email', () => provider.requests.length);
    await fixture.database.query(`UPDATE deliveries.deliveries SET lease_expires_at = now(), due_at = now()`);
    expect(await outcomes()).toEqual(['succeeded']);
    provider.close();
  });

  it('passes attachments in base64 or as a URL', async () => {
    const { emails, provider } = await start();
    const bytes = Buffer.from('Grüße');
    const content = bytes.toString('base64');
    const url = 'https://files.example/a.pdf';
    const forms = [
      [
        { content: 'Grüße', contentType: 'text/csv' },
        { content, content_type: 'text/csv' },
      ],
      [
        { content: bytes, cid: 'logo' },
        { content, content_id: 'logo' },
      ],
      [
        { content, encoding: 'base64', contentId: 'logo' },
        { content, content_id: 'logo' },
      ],
      [{ content: bytes.toString('hex'), encoding: 'hex' }, { content }],
      [{ href: url }, { path: url }],
      [{ path: url }, { path: url }],
    ];

    await emails.sendMail({ ...reset, attachments: forms.map(([given]) => ({ filename: 'a', ...given })) });

    await fixture.ended();
    expect(provider.accepted[0].attachments).toEqual(forms.map(([, sent]) => ({ filename: 'a', ...sent })));
  });
});

it.each(['Shop', 'Shop <undefined>', { name: 'Shop', address: 'noreply' }])(
  'checks the sender %j only if email is on',
  async (malformed: any) => {
    await expect(fixture.start({ email: { from: malformed } })).rejects.toThrow(/from.* must be/);
    await fixture.database.query('DELETE FROM deliveries.email_transports');
    const { emails } = await fixture.start({ email: { from: malformed, transport: undefined } });
    await emails.sendMail(reset);
    expect(await outcomes()).toEqual(['cancelled no_mailer']);
  },
);
