import { generateKeyPairSync } from 'node:crypto';
import { MailerModule } from '@nestjs-modules/mailer';
import { simpleParser } from 'mailparser';
import { deliveryEvent } from 'nest-deliveries';
import { EmailHandler, EmailModule, nodemailerTransport } from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';
import { captureLog } from '../support/captured-log';
import { runCommand } from '../support/operators/commands';
import { useApp } from '../support/fixture';
import { receiptTo } from './support/harness';
import { from, receipt, templates } from '../support/channels/email-kinds';
import { startRelay, type TestRelay, smtp } from '../support/servers/relay';

const fixture = useApp({ tearDown: () => jest.restoreAllMocks() });
const wanted = deliveryEvent<'kind' | 'options'>('wanted');
const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 1_024 });
const dkim = {
  domainName: 'shop.example',
  keySelector: 'mail',
  privateKey: String(privateKey.export({ type: 'pkcs8', format: 'pem' })),
};
let relay: TestRelay;
let url: string;

class Letters {
  @EmailHandler(wanted, { name: 'letters' })
  letter(form: string) {
    const headers = {
      'List-Unsubscribe': '<https://shop.example/u>',
      'List-Unsubscribe-Post': 'List-Unsubscribe=One-Click',
    };
    return form === 'kind'
      ? receiptTo('ada@example.com')
      : { to: 'ada@example.com', subject: 'Hello', text: 'Hello.', headers };
  }
}

beforeEach(async () => {
  relay = fixture.keep(await startRelay());
  url = `smtp://127.0.0.1:${relay.port}`;
});

const mailer = (more?: object) => MailerModule.forRoot({ transport: smtp(relay, more), defaults: { from } });
const start = (...imports: any[]) => fixture.start([Letters], { imports });

async function send(form: 'kind' | 'options', ...imports: any[]) {
  await (await start(...imports)).recorder.emit(wanted(form));
  await fixture.ended();
  return simpleParser(relay.received('ada@example.com')[0] ?? '', {});
}

describe('dkim', () => {
  it("signs the headers for unsubscribing in the mailer's transport, as the guide says", async () => {
    const { headerLines } = await send('options', mailer({ dkim }), EmailModule.forRoot());

    const signature = headerLines.find(({ key }) => key === 'dkim-signature')!.line.replaceAll(/\s/g, '');
    expect(signature).toMatch(/list-unsubscribe:list-unsubscribe-post/);
  });

  it("is refused beside only a mailer, with a pointer to the mailer's transport", async () => {
    await expect(start(mailer(), EmailModule.forRoot({ dkim } as never))).rejects.toThrow(
      /dkim.*transport of your mailer/,
    );
  });

  it.each([
    ['there are no kinds', () => ({ url, kinds: [], templates: __dirname })],
    ['there is no url', () => ({ kinds: [receipt], templates })],
  ])('is refused if the mailer sends every email, because %s', async (_, options) => {
    await expect(start(mailer(), EmailModule.forRoot({ from, dkim, ...options() }))).rejects.toThrow(
      /dkim.*transport of your mailer/,
    );
  });

  it('signs options of sendMail that go to url, and sends their bounces to returnPath', async () => {
    let sender: string | undefined;
    const onMailFrom = ({ address }: { address: string }, _: unknown, done: () => void) => ((sender = address), done());
    relay = fixture.keep(await startRelay({}, { onMailFrom }));
    const options = { url: `smtp://127.0.0.1:${relay.port}`, from, dkim, returnPath: 'bounces@shop.example' };
    const { headerLines } = await send('options', EmailModule.forRoot(options));

    expect(headerLines.find(({ key }) => key === 'dkim-signature')!.line).toContain('d=shop.example');
    expect(sender).toBe('bounces@shop.example');
  });
});

describe('from as a string', () => {
  it.each([
    ['Shop <shop@example.com>', 'Shop'],
    ['"Shop, Inc." <shop@example.com>', 'Shop, Inc.'],
    [' "Shop <shop@example.com>"\n', 'Shop'],
    ['shop@example.com', ''],
  ])('sends through plain nodemailer as %j', async (sender, name) => {
    const transport = nodemailerTransport(createTransport(smtp(relay)));
    const email = await send('options', EmailModule.forRoot({ from: sender, transport }));

    expect(email.from!.value).toEqual([{ name, address: 'shop@example.com' }]);
    expect(email.messageId).toMatch(/@example\.com>$/);
  });

  it('sends a kind, with options from a factory', async () => {
    const useFactory = () => ({ from: 'Shop <shop@example.com>', url, kinds: [receipt], templates });
    const email = await send('kind', EmailModule.forRootAsync({ useFactory }));

    expect(email.from!.value).toEqual([{ name: 'Shop', address: 'shop@example.com' }]);
  });

  it.each(['', 'Shop', 'a@example.com, b@example.com'])('refuses %j', async (sender) => {
    await expect(start(EmailModule.forRoot({ from: sender, kinds: [] }))).rejects.toThrow(/from.* must be .*address/);
  });
});

it('names the cause if a handler returns the email of a kind that the module lacks', async () => {
  const transport = nodemailerTransport(createTransport(url));
  const { recorder } = await start(EmailModule.forRoot({ transport, from }));
  const log = captureLog();
  await recorder.emit(wanted('kind'));

  expect(await fixture.ended()).toMatchObject([{ status: 'failed', error: 'invalid_email' }]);
  expect(log.join('\n')).toContain('kind must be one of the kinds in the options; "receipt" is not');
});

it.each([
  ['no_mailer', 'options', {}],
  ['no_relay', 'kind', { from, kinds: [receipt], templates }],
] as const)('doctor names the emails that were cancelled with %s', async (error, form, options) => {
  const doctor = () => runCommand(['doctor'], fixture.database.url);
  const app = await start(EmailModule.forRoot(options));
  const before = await doctor();
  await app.recorder.emit(wanted(form));
  await fixture.reach(1, 'cancelled');

  const after = await doctor();
  expect(before.stdout).not.toContain(error);
  expect(after.stdout.replaceAll(/\s+/g, ' ')).toMatch(
    new RegExp(`1 email of email.handlers was cancelled.*retry --status cancelled --error ${error}`),
  );
  expect(after.code).toBe(before.code);
});

it('does not say that everything is delivered after an email was cancelled with no_relay', async () => {
  const app = await start(EmailModule.forRoot({ from, kinds: [receipt], templates }));
  await app.recorder.emit(wanted('kind'));
  await fixture.reach(1, 'cancelled');

  const { stdout, code } = await runCommand(['situation'], fixture.database.url);
  expect(stdout.replaceAll(/\s+/g, ' ')).toMatch(
    /^Everything except some emails is delivered\. .*1 email was cancelled.* no relay\..*--error no_relay/,
  );
  expect(code).toBe(0);
});
