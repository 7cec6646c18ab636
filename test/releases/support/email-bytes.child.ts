// Sends the same generated emails in each set-up that the last release supports, and prints what the transport got.
// Arguments: the URL of an empty database, a DKIM key, and the file to write.
import { writeFileSync } from 'node:fs';
import { type DynamicModule, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MailerModule } from '@nestjs-modules/mailer';
import * as fc from 'fast-check';
import { DeliveriesModule, DeliveryRecorder, deliveryEvent, succeeded } from 'nest-deliveries';
import { email, emailAddress, EmailHandler, emailKind, EmailModule, EmailQueue, field } from 'nest-deliveries/email';
import { type Message, nodemailerTransport } from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';
import { asSendMail, letters } from '../../email/support/letters';
import { from, receipt, templates } from '../../support/channels/email-kinds';
import { smtp, startRelay } from '../../support/servers/relay';
import { until } from '../../support/until';

const [connection, privateKey, file] = process.argv.slice(2) as [string, string, string];
const large = { name: 'report.pdf', content: Buffer.alloc(2_000_000, 'report') };
const all = [
  ...fc.sample(letters, { seed: 53, numRuns: 40 }),
  { from, to: 'ada@example.com', subject: 'Large', text: '.', attachments: [large] },
];
const own = emailKind('own', { index: field.number }, { render: ({ index }) => all[index]! });
const wanted = deliveryEvent<{ form: string; index: number }>('wanted');

/** Each form of an email, given the index of its letter. The header tells it from the others. */
const forms = {
  kind(index: number) {
    const { to, subject: _subject, text: _text, html: _html, ...extras } = all[index] as any;
    const headers = { ...extras.headers, 'X-Case': `kind-${index}` };
    return email(own, typeof to === 'string' ? emailAddress(to) : to, { index }, { ...extras, headers });
  },
  template(index: number) {
    const content = {
      customer: all[index]!.subject,
      message: all[index]!.text,
      link: 'https://shop.example',
      items: [],
    };
    const extras = { unsubscribe: 'https://shop.example/u', headers: { 'X-Case': `template-${index}` } };
    return email(receipt, emailAddress('ada@example.com'), content, extras);
  },
  options(index: number, form = 'options') {
    const mail = asSendMail(all[index]!);
    return { ...mail, baseBoundary: 'fixed', headers: { ...mail.headers, 'X-Case': `${form}-${index}` } };
  },
};

class Letters {
  @EmailHandler(wanted, { name: 'letters' })
  letter({ form, index }: { form: string; index: number }) {
    return forms[form as keyof typeof forms](index);
  }
}

/** Hides what differs between two runs: ids, times, and the signatures of those. */
const stable = (text: string): string =>
  text
    .replaceAll(/[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}/g, 'ID')
    .replace(/^Date: .*/m, 'Date')
    .replace(/^DKIM-Signature:.*(?:\r\n\s.*)*/m, (header) =>
      header.replaceAll(/\s/g, '').replaceAll(/\b(?:bh|b|t)=[^;]*/g, ''),
    );

async function main(): Promise<void> {
  let seen: Record<string, string> = {};
  const note = (text: string): void => void (seen[/X-Case\W+(\w+-\d+)/.exec(text)![1]!] = stable(text));
  const relay = await startRelay(
    {},
    {
      onData(stream, { envelope }, done) {
        let message = `${JSON.stringify([envelope.mailFrom, envelope.rcptTo])}\r\n`;
        stream.on('data', (chunk: Buffer) => (message += chunk.toString('latin1')));
        stream.on('end', () => (note(message), done()));
      },
    },
  );
  const noteMessage = async (message: Message) => (note(JSON.stringify(message)), { outcome: succeeded() });
  const noteOptions = async (mail: object) => (note(JSON.stringify(mail)), {});
  const encryptionKeys = `a:${Buffer.alloc(32).toString('base64')}`;
  const withKinds = { from, kinds: [own, receipt], templates };
  const url = `smtp://127.0.0.1:${relay.port}`;
  const transporter = nodemailerTransport(createTransport(url));
  const sdk = nodemailerTransport({ sendMail: noteOptions });
  const dkim = { domainName: 'shop.example', keySelector: 'mail', privateKey };
  const [kinds, options] = [
    ['kind', 'template'],
    ['options', 'queued'],
  ];
  const setUps: [name: string, forms: string[], module: object, ...others: DynamicModule[]][] = [
    ['url', kinds, { ...withKinds, url }],
    [
      'url with dkim and returnPath, beside a mailer',
      [...kinds, ...options],
      { ...withKinds, url, dkim, returnPath: 'bounces@shop.example' },
      MailerModule.forRoot({ transport: smtp(relay) }),
    ],
    ['a transporter with kinds', kinds, { ...withKinds, transport: transporter }],
    ['a transporter', options, { from, transport: transporter }],
    ['an SDK with kinds', kinds, { ...withKinds, transport: sdk }],
    ['an SDK', options, { from, transport: sdk }],
    ['an EmailTransport', kinds, { ...withKinds, transport: { send: noteMessage } }],
  ];

  const results: Record<string, object> = {};
  for (const [name, formNames, module, ...others] of setUps) {
    results[name] = seen = {};
    const imports = [
      DeliveriesModule.forRoot({ connection, migrate: true }),
      EmailModule.forRoot({ encryptionKeys, ...module }),
      ...others,
    ];
    @Module({ imports, providers: [Letters] })
    class AppModule {}
    const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error'] });
    for (const form of formNames) {
      for (const index of all.keys()) {
        if (form === 'queued') await app.get(EmailQueue).sendMail(forms.options(index, form));
        else await app.get(DeliveryRecorder).emit(wanted({ form, index }));
      }
    }
    await until(`${name} has sent all`, () => Object.keys(seen).length === formNames.length * all.length);
    await app.close();
  }
  await relay.close();
  writeFileSync(file, JSON.stringify(results));
}

void main();
