import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MailerModule, MailerService } from '@nestjs-modules/mailer';
import { HandlebarsAdapter } from '@nestjs-modules/mailer/adapters/handlebars.adapter';
import { DeliveriesModule, DeliveryRecorder } from 'nest-deliveries';
import { EmailModule, EmailQueue, nodemailerTransport } from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';
import { applications } from '../../support/clients/applications';
import { startApp, testPace } from '../../support/deliveries-app';
import { isLongRun } from '../../support/long-run';
import { startRelay, type TestRelay, smtp } from '../../support/servers/relay';
import { forms, smtpForms } from '../support/send-mail-forms';
import { ada, from, keys, useQueue } from '../../support/channels/email-queue';

const fixture = useQueue();
const folder = mkdtempSync(join(tmpdir(), 'queued-emails-'));
afterAll(() => rmSync(folder, { recursive: true }));
const encryptionKeys = keys('a');
/** Fixes what nodemailer would generate, so that the same options give the same bytes. */
const fixed = { to: ada, date: new Date(0), baseBoundary: 'fixed', messageId: '<1@shop.example>' };

function fileWith(name: string, content: string | Buffer): string {
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

const logo = fileWith('logo.png', randomBytes(2_000));
const pdfBytes = isLongRun ? 10_000_000 : 2_000_000;
const pdf = fileWith('invoice.pdf', randomBytes(pdfBytes));
const attachments = () => [{ path: logo, cid: 'logo' }, { path: pdf }];

async function start(client: 'TypeORM' | 'Prisma', ...modules: any[]) {
  const { imports = [], options, close }: any = applications[client](fixture.database.url);
  fixture.onCleanup(() => close?.());
  const deliveries = DeliveriesModule.forRoot({
    ...testPace,
    sendTimeout: '1m',
    lease: '2m',
    ...(options?.transaction && { standaloneCalls: 'direct' }),
    ...options,
  });
  const app = fixture.keep(await startApp({ imports: [...imports, deliveries, ...modules] }));
  const queue = (mail: object) =>
    app.get(DeliveryRecorder).transaction((tx) => app.get(EmailQueue).sendMail(mail, { tx }));
  return { app, queue };
}

/** Checks that the relay got the same large message twice, and returns its beginning. */
async function startOfEqualCopies(relay: TestRelay): Promise<string> {
  expect(await fixture.ended()).toMatchObject([{ status: 'succeeded', attempts: 1 }]);
  const [direct, queued] = relay.received(ada);
  expect(direct!.length).toBeGreaterThan(1.3 * pdfBytes);
  expect(queued!.slice(0, 5_000)).toBe(direct!.slice(0, 5_000));
  expect(queued === direct).toBe(true);
  return direct!.slice(0, 5_000);
}

it('sends the same bytes with the mailer’s templates, a date, an inline logo and a large file, on TypeORM', async () => {
  const relay = fixture.keep(await startRelay());
  fileWith('invoice.hbs', '<p>{{name}} {{year due}} {{total}}</p><img src="cid:logo">');
  const adapter = new HandlebarsAdapter({ year: (date: Date) => date.getUTCFullYear() }, { inlineCssEnabled: false });
  const { app, queue } = await start(
    'TypeORM',
    MailerModule.forRoot({
      transport: smtp(relay),
      defaults: { from },
      template: { dir: folder, adapter },
    }),
    EmailModule.forRoot({ encryptionKeys }),
  );
  const context = { name: 'Ada & Co', due: new Date('2027-01-31'), total: 12n };
  const invoice = () => ({
    ...fixed,
    subject: 'März',
    template: 'invoice',
    context,
    attachments: attachments(),
  });
  await app.get(MailerService).sendMail(invoice());
  await queue(invoice());
  expect(await startOfEqualCopies(relay)).toMatch(/<p>Ada &amp; Co 2027 12<.*Content-ID: <logo>/s);
});

it('sends the same bytes with plain nodemailer, on Prisma', async () => {
  const relay = fixture.keep(await startRelay());
  const transporter = createTransport(smtp(relay), { from });
  const module = EmailModule.forRoot({
    encryptionKeys,
    transport: nodemailerTransport(transporter),
    from,
  });
  const { queue } = await start('Prisma', module);
  const invoice = () => ({
    ...fixed,
    subject: 'März',
    html: '<img src="cid:logo">',
    attachments: attachments(),
  });
  await transporter.sendMail(invoice());
  await queue(invoice());
  expect(await startOfEqualCopies(relay)).toMatch(/Date: Thu, 01 Jan 1970.*Content-ID: <logo>/s);
});

it('composes the same message from every form of options that can be stored', async () => {
  const text = fileWith('notes.txt', 'Grüße\n');
  const all: typeof forms = {
    ...forms,
    ...smtpForms,
    'a path without an extension': () => ({ attachments: [{ path: fileWith('report', 'a') }] }),
    'a path with a type': () => ({
      attachments: [{ path: fileWith('report', 'a'), contentType: 'text/csv' }],
    }),
    'a path without a name': () => ({ attachments: [{ path: logo, filename: false }] }),
    'a path with an encoding': () => ({ attachments: [{ path: text, encoding: 'base64' }] }),
    'a path and an unused content': () => ({ attachments: [{ path: text, content: 'unused' }] }),
    'a path in content': () => ({ attachments: [{ filename: 'a.txt', content: { path: text } }] }),
    'an empty file': () => ({ attachments: [{ path: fileWith('empty.txt', '') }] }),
    'one attachment without a list': () => ({ attachments: { path: text } }),
    'a forwarded message': () => ({
      attachments: [{ path: fileWith('a.eml', 'Subject: Grüße\r\n\r\nHi\r\n') }],
    }),
    'an alternative from a file': () => ({
      alternatives: [{ path: fileWith('a.html', '<p>Hi</p>') }],
    }),
    'a calendar event from a file': () => ({ icalEvent: { method: 'request', path: text } }),
  };
  const needsServer = ['an attached URL'];
  const unstorable = [
    'an attached stream',
    'a folded header with its own spelling',
    'a body in a stream',
    'a raw alternative',
  ];
  const transporter = createTransport({ streamTransport: true, buffer: true });
  const compose = async (mail: any) => {
    const { envelope, message } = await transporter.sendMail(mail);
    return {
      envelope,
      message: (message as Buffer)
        .toString()
        .replaceAll('=\r\n', '')
        .replaceAll(/\w{20}@localhost/g, 'image'),
    };
  };
  const queued: Record<string, unknown> = {};
  const { emails } = await fixture.start({
    answer: async (mail) => void (queued[mail.subject] = await compose(mail)),
  });
  const direct: Record<string, unknown> = {};
  const refused: string[] = [];
  for (const subject of Object.keys(all).filter((name) => !needsServer.includes(name))) {
    const letter = () => ({ ...fixed, from, subject, text: 'Hello.', ...all[subject]!('') });
    const composed = await compose(letter()).catch(() => undefined);
    // nodemailer 11 refuses a few forms that earlier versions repair.
    if (!composed) continue;
    await emails.sendMail(letter()).then(
      () => (direct[subject] = composed),
      () => refused.push(subject),
    );
  }
  expect(refused).toEqual(unstorable);
  await fixture.ended();
  expect(Object.keys(direct).length).toBeGreaterThan(65);
  expect(queued).toEqual(direct);
});
