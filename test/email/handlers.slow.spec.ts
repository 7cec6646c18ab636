import { join } from 'node:path';
import { type ISendMailOptions, MailerModule, MailerService } from '@nestjs-modules/mailer';
import { HandlebarsAdapter } from '@nestjs-modules/mailer/adapters/handlebars.adapter';
import { Injectable, type Type } from '@nestjs/common';
import * as fc from 'fast-check';
import { simpleParser } from 'mailparser';
import { deliveryEvent, DeliveryHandler, type Handling, skipped, Obstacles } from 'nest-deliveries';
import { EmailHandler, EmailModule } from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';
import { Accounts } from '../docs/existing-application/accounts.service';
import { signedUp } from '../docs/existing-application/events';
import { I18nService } from '../docs/existing-application/i18n.service';
import { WelcomeEmail } from '../docs/existing-application/welcome-email';
import { captureLog } from '../support/captured-log';
import { startDeliveriesApp, type DeliveriesApp, type TestOptions } from '../support/deliveries-app';
import { isLongRun } from '../support/long-run';
import { runTs } from '../support/ts-child';
import { until } from '../support/until';
import { receiptTo, statuses, useMail } from './support/harness';
import { from, receipt, templates } from '../support/channels/email-kinds';
import { asRead, asSendMail, letters } from './support/letters';
import { startRelay } from '../support/servers/relay';

const mail = useMail();
const dir = join(__dirname, '../docs/email/mailer-templates');
const [wanted, wantedAgain] = [deliveryEvent<string>('wanted'), deliveryEvent<string>('wanted_again')];
let resultFor: (key: string, handling: Handling) => any;
let log: string[];

@Injectable()
class Letters {
  @EmailHandler([wanted, wantedAgain], { name: 'letters' })
  letter(key: string, handling: Handling): ISendMailOptions {
    return resultFor(key, handling);
  }
}

const mailerAt = (port: number) =>
  MailerModule.forRoot({
    transport: { host: '127.0.0.1', port, pool: true, maxConnections: 20 },
    defaults: { from: '"Example Shop" <hello@shop.example>', replyTo: 'help@shop.example' },
    template: { dir, adapter: new HandlebarsAdapter({ shout: (text: string) => text.toUpperCase() }) },
    options: { partials: { dir: join(dir, 'partials') } },
  });

async function start(imports: TestOptions['imports'], providers: Type[] = [Letters]) {
  const options = { imports, sendTimeout: '20s', lease: '25s' } as const;
  const app: DeliveriesApp = mail.keep(await startDeliveriesApp(mail.database.url, providers, options));
  log = captureLog();
  const send = (...keys: string[]) =>
    app.recorder.transaction((tx) =>
      app.recorder.record(
        tx,
        keys.map((key) => wanted(key)),
      ),
    );
  return { app, send };
}

const rows = () =>
  mail.database.query<{ id: string; status: string; error: string | null }>(
    `SELECT id, status, last_error AS error FROM deliveries.deliveries WHERE channel = 'email.handlers' ORDER BY payload #>> '{}'`,
  );

const ended = () =>
  until('all have ended', async () => {
    const all = await rows();
    return all.every(({ status }) => status !== 'pending') && all;
  });

it('sends the guide’s email with the mailer’s helpers, partials and inlined CSS, and the same Message-ID at each attempt', async () => {
  const ids: string[] = [];
  const relay = mail.keep(await startRelay({ onMessage: () => (ids.length === 1 ? 451 : undefined) }));
  const { app } = await start([mailerAt(relay.port), EmailModule.forRoot()], [WelcomeEmail, Accounts, I18nService]);
  const mailer = app.module.get(MailerService);
  const sendMail = mailer.sendMail.bind(mailer);
  jest.spyOn(mailer, 'sendMail').mockImplementation((options) => (ids.push(options.messageId!), sendMail(options)));
  await app.recorder.transaction((tx) => app.recorder.record(tx, signedUp({ accountId: 'ada', lang: 'en' })));
  const [{ id }] = (await ended()) as [{ id: string; status: string; error: null }];
  expect(ids).toEqual([`<${id}@shop.example>`, `<${id}@shop.example>`]);

  await sendMail({ to: 'bob@example.com', subject: 'Welcome', template: 'welcome', context: { name: 'Ada' } });
  const [ours, direct] = await Promise.all(
    ['ada', 'bob'].map((to) => simpleParser(relay.received(`${to}@example.com`)[0]!, {})),
  );
  expect(ours).toMatchObject({ html: direct!.html, messageId: ids[0], replyTo: { text: 'help@shop.example' } });
  expect(ours!.html).toMatch(/style="color: #123456;">Welcome, ADA<[^]*Dear Ada[^]*style="padding: 8px;">Start/);
  expect(await mail.everythingKept()).not.toContain('ada@');
});

it('delivers generated emails as plain nodemailer does, and no input adds a header', async () => {
  const all = fc
    .sample(letters, { seed: 54, numRuns: isLongRun ? 40 : 20 })
    .map((each) => ({ replyTo: '', ...asSendMail(each) }));
  const [ours, plain] = [mail.keep(await startRelay()), mail.keep(await startRelay())];
  const mailer = MailerModule.forRoot({ transport: { host: '127.0.0.1', port: ours.port } });
  resultFor = (index) => all[Number(index)];
  await (await start([mailer, EmailModule.forRoot()])).send(...Object.keys(all));
  const transporter = createTransport({ host: '127.0.0.1', port: plain.port });
  await Promise.all(all.map((each) => transporter.sendMail(each)));
  expect(statuses(await ended())).toEqual({ succeeded: all.length });
  expect(await asRead(ours)).toEqual(await asRead(plain));
});

it('gives each result of a method its outcome, and names the cause', async () => {
  const text = { subject: 'Hello', html: 'Hello.' };
  const results: Record<string, () => unknown> = {
    'a: a list in text': () => ({ ...text, to: 'ada@example.com, eve@example.org' }),
    'b: no address': () => ({ ...text, to: null, bcc: 'archive@example.com' }),
    'c: nothing': () => undefined,
    'd: skipped': () => skipped('account_removed'),
    'e: a kind': () => receiptTo('kind@example.com'),
    'f: a list, and a refused copy': () => ({
      ...text,
      to: ['one@example.com', 'two@example.com'],
      cc: 'gone@example.com',
    }),
    'g: a refused recipient with a copy': () => ({ ...text, to: 'gone@example.com', cc: 'copy@example.com' }),
    'h: a bug in a template': () => ({ to: 'ada@example.com', template: 'broken', context: { total: 1 } }),
    'i: an exception': () => Promise.reject(new RangeError('No such account')),
  };
  resultFor = (key) => results[key]!();
  const relay = mail.keep(
    await startRelay({ onRecipient: (to) => (to.startsWith('gone') ? '550 5.1.1 CANARY' : undefined) }),
  );
  const email = EmailModule.forRoot({ url: `smtp://127.0.0.1:${relay.port}`, from, kinds: [receipt], templates });
  await (await start([mailerAt(relay.port), email])).send(...Object.keys(results));
  const found = await until('each was attempted', async () => {
    const all = await rows();
    return all.every(({ status, error }) => status !== 'pending' || error) && all;
  });
  expect(found.map(({ status, error }) => (status === 'succeeded' ? status : `${status} ${error}`))).toEqual([
    ...Array(3).fill('failed invalid_email'),
    ...Array(3).fill('succeeded'),
    'failed 550',
    'pending template_error',
    'pending RangeError',
  ]);
  expect([...relay.mailboxes.keys()].toSorted()).toEqual(
    ['copy', 'kind', 'one', 'two'].map((to) => `${to}@example.com`),
  );
  const causes = [
    'to must be one address',
    'the result must be',
    'of a copy (550)',
    'Missing helper: "money"',
    'No such account',
  ];
  for (const cause of causes) expect(log.join()).toContain(cause);
  expect(log.join()).not.toMatch(/CANARY|eve@|gone@|archive@/);
});

it('retries an email whose template is missing, and keeps the process alive', async () => {
  const { code, stdout, stderr } = await runTs('test/email/support/missing-template.ts', {
    args: [mail.database.url],
  });
  expect(code === 0 ? '' : stderr).toBe('');
  expect(stdout).toContain('Stored: template_error');
  expect(stdout + stderr).toContain('no-such-template.hbs');
});

it('pauses only the emails while the mailer’s relay refuses them, and loses none', async () => {
  const handled: string[] = [];
  @Injectable()
  class Other {
    @DeliveryHandler(wantedAgain, { name: 'letters' })
    handle(key: string) {
      handled.push(key);
    }
  }
  let answer: string | undefined = '554 5.2.2 mailbox full';
  const relay = mail.keep(await startRelay({ onMessage: () => answer }));
  resultFor = (key, { event }) => ({ to: `ada@${key}.example`, subject: event!.type, html: 'Hello.' });
  const { app, send } = await start(
    [mailerAt(relay.port), EmailModule.forRoot({ probeInterval: 300 })],
    [Letters, Other],
  );
  await send(...'0123456789'.split(''));
  const paused = await until('it is paused', async () => {
    const found = await mail.database.query('SELECT channel, reason FROM deliveries.delivery_pauses');
    return found.length > 0 && found;
  });
  expect(paused).toEqual([{ channel: 'email.handlers', reason: 'relay_refuses' }]);
  await app.recorder.transaction((tx) => app.recorder.record(tx, wantedAgain('e')));
  await until('the other handler has run', () => handled.length === 1);
  answer = undefined;
  await until('all have arrived', () => relay.mailboxes.size === 11);
  expect(relay.received('ada@e.example')).toEqual([expect.stringContaining('Subject: wanted_again')]);
});

it('leaves the email of an unknown handler to other processes, without holding back others', async () => {
  const relay = mail.keep(await startRelay());
  resultFor = (key) => ({ to: `${key}@example.com`, html: 'Hello.' });
  const { app, send } = await start([mailerAt(relay.port), EmailModule.forRoot()]);
  await app.recorder.transaction(async (tx) => {
    await app.recorder.record(tx, wanted('old'));
    await tx.query(`UPDATE deliveries.deliveries SET destination = 'renamed (wanted)'`);
  });
  await until('it is reported', () => log.join().includes('has no @EmailHandler "renamed (wanted)"'));
  await send('new');
  await until('the other has arrived', () => relay.mailboxes.has('new@example.com'));
  expect((await rows())[1]).toMatchObject({ status: 'pending', error: null });
});

it("starts without a mailer, names that as an obstacle, and cancels a handler's emails", async () => {
  resultFor = (key) => ({ to: `${key}@example.com`, text: 'Hello' });
  const { app, send } = await start([EmailModule.forRoot()]);

  await send('ada');

  await until('it has ended', async () => (await rows())[0]?.status !== 'pending');
  expect(await rows()).toMatchObject([{ status: 'cancelled', error: 'no_mailer' }]);
  expect(app.module.get(Obstacles).current).toMatchObject([{ action: expect.stringContaining('import MailerModule') }]);
});

it('names what is missing or wrong at startup', async () => {
  const withOptions = (options: object) => {
    class Wrong {
      @EmailHandler(wanted, { name: 'wrong', ...options })
      letter() {
        return skipped('never');
      }
    }
    return start([mailerAt(9), EmailModule.forRoot()], [Wrong]);
  };
  await expect(start([])).rejects.toThrow('Letters.letter has an @EmailHandler, but EmailModule is not imported');
  await expect(withOptions({ transactional: true })).rejects.toThrow('cannot be transactional');
  await expect(withOptions({ globalConcurrency: 2 })).rejects.toThrow(
    'only for a @DeliveryHandler. To spare the relay',
  );
  await expect(withOptions({ priority: () => 1 })).rejects.toThrow('priority is only for a @DeliveryHandler');
  await expect(withOptions({ maxAge: '1h' })).rejects.toThrow("Set it in channels['email.handlers']");
});
