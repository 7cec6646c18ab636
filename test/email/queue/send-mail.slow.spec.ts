import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { type DynamicModule, Injectable, Module, type OnModuleInit } from '@nestjs/common';
import { MailerModule } from '@nestjs-modules/mailer';
import { Decimal } from '@prisma/client/runtime/client';
import { DeliveriesModule, TransactionRequiredError } from 'nest-deliveries';
import {
  email,
  emailAddress,
  EmailModule,
  EmailOptionsError,
  EmailQueue,
  InvalidEmailError,
  nodemailerTransport,
} from 'nest-deliveries/email';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { emailOptionDefaults } from '../../../libs/email/src/email.options';
import { type ApplicationName, applications, Credits } from '../../support/clients/applications';
import { rarePolls, startApp, testPace, withStandaloneCalls } from '../../support/deliveries-app';
import { longOnly } from '../../support/long-run';
import { until } from '../../support/until';
import { receipt, templates } from '../../support/channels/email-kinds';
import { ada, from, keys, queueImports, reset, useQueue } from '../../support/channels/email-queue';

const fixture = useQueue();
const folder = mkdtempSync(join(tmpdir(), 'queued-emails-'));
afterAll(() => rmSync(folder, { recursive: true }));
const mebibyte = 2 ** 20;
const jsonMailer = (options?: object) => MailerModule.forRoot({ transport: { jsonTransport: true, ...options } });

function fileWith(content: string | Buffer, name = 'invoice.pdf'): string {
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

class Undone extends Error {}

describe('with the default options, sendMail', () => {
  const sharedApp = fixture.shareApp(rarePolls);

  it('passes all values and unknown options to the mailer as they were at the call', async () => {
    const { emails, sent } = sharedApp();
    const shared = { twice: true };
    const mailOf = () => ({
      bcc: ada,
      // These would make a handler's result an outcome, or the result of email(…).
      type: 'failed',
      kind: 'welcome',
      content: 'Hello.',
      'o:tag': ['reset'],
      context: {
        when: new Date('2026-03-29T01:00:00.001Z'),
        numbers: [0, -0, 1.5, NaN, -Infinity, 2n ** 70n],
        empty: [undefined, null, '', false, {}, [], Buffer.alloc(0)],
        bytes: Buffer.from([0, 255]),
        text: 'Grüße 😀 \0 \ud800',
        likeTags: [['date', '1'], ['undefined'], { type: 'Buffer', data: [1] }],
        own: JSON.parse('{"__proto__":{"isAdmin":true},"path":"/account","toJSON":1}'),
        shared: [shared, shared],
        missing: undefined,
      },
    });
    const mail = mailOf();
    const data = { invoiceId: 7 };
    const queued = emails.sendMail(mail, { data, group: 'invoices' });
    mail.context.bytes.fill(1);
    data.invoiceId = 8;

    const { deliveries } = await queued;
    expect(deliveries).toMatchObject([{ channel: 'email.handlers', state: 'inserted' }]);
    expect(await fixture.ended()).toMatchObject([{ lane: 'email-queue', status: 'succeeded', error: null }]);
    expect(sent).toStrictEqual([{ ...mailOf(), from, messageId: `<${deliveries[0]!.id}@shop.example>` }]);
    expect(await fixture.rows()).toMatchObject([{ payload: { data: { invoiceId: 7 }, group: 'invoices' } }]);
  });

  it('stores a price of Prisma or a URL as its text, and an ArrayBuffer as a file', async () => {
    const { emails, sent } = sharedApp();
    const context = { order: { total: new Decimal('19.90') }, link: new URL('https://shop.example/orders/1') };
    const attachments = [{ filename: 'invoice.pdf', content: await new Blob(['%PDF']).arrayBuffer() }];
    await emails.sendMail({ ...reset, context, attachments });
    await fixture.ended();
    expect(sent[0].context).toEqual({ order: { total: '19.9' }, link: 'https://shop.example/orders/1' });
    expect(sent[0].attachments).toEqual([{ filename: 'invoice.pdf', content: Buffer.from('%PDF') }]);
  });

  it('reads a file at the call, so the caller may delete it at once', async () => {
    const { emails, sent } = sharedApp();
    const path = fileWith('%PDF');
    const queued = emails.sendMail({ ...reset, attachments: [{ path }] });
    rmSync(path);
    await queued;
    await fixture.ended();
    expect(sent[0].attachments).toEqual([
      { filename: 'invoice.pdf', contentType: 'application/pdf', content: Buffer.from('%PDF') },
    ]);
  });

  it('fails the delivery of a bad address, and commits the transaction', async () => {
    const { emails, recorder, sent, operations } = sharedApp();
    const typos = ['ada', 'ada lovelace@example.com', `${ada}, bob@example.com`, '', null, undefined, 7, { mail: ada }];
    await recorder.transaction(async () => {
      for (const to of typos) await emails.sendMail({ ...reset, to });
    });
    expect(await fixture.ended()).toMatchObject(typos.map(() => ({ status: 'failed', error: 'invalid_email' })));
    expect(sent).toEqual([]);
    expect(await operations.search('ada lovelace@example.com', { recipients: true })).toHaveLength(1);
  });

  it('joins the transaction without an await, and reports a call that comes after its end', async () => {
    const { emails, recorder, dataSource, sent, log } = sharedApp();
    // It is large enough to be compressed in a thread.
    const mail = { ...reset, html: 'x'.repeat(mebibyte) };
    await recorder.transaction(async () => void emails.sendMail(mail));
    await dataSource.transaction(async (tx) => void emails.sendMail(mail, { tx }));
    const undone = recorder.transaction(() => (void emails.sendMail(mail), Promise.reject(new Undone())));
    await expect(undone).rejects.toThrow(Undone);

    const ended = await dataSource.transaction(async (tx) => tx);
    await expect(emails.sendMail(mail, { tx: ended })).rejects.toThrow(TransactionRequiredError);
    void emails.sendMail(mail, { tx: ended });
    await until('it is logged', () => log.some((line) => line.startsWith('Missing await')));
    expect(await fixture.ended()).toHaveLength(2);
    expect(sent).toHaveLength(2);
  });
});

it('refuses what cannot be stored with its path and a cure, and leaves the transaction usable', async () => {
  class User {
    password = 'SECRET';
  }
  const cycle: any = { user: { name: 'SECRET' } };
  cycle.user.orders = [cycle.user];
  const deep = Array.from({ length: 5_000 }).reduce((inner) => [inner], []);
  const wide = Array.from({ length: 60 }).reduce((inner) => [inner, inner], []);
  const large = fileWith(Buffer.alloc(1_001), 'SECRET.pdf');
  const attached = (...attachments: object[]) => ({ attachments });
  const { emails, recorder, sent } = await fixture.start({ email: { attachmentLimit: 1_000 } });
  const content = { customer: 'SECRET', message: '', link: 'https://shop.example', items: [] };
  const cases: [mail: any, path: unknown, rule: string, options?: any][] = [
    [{ context: { t: () => 'SECRET' } }, 'context.t', 'is a function, which cannot be stored. Pass text'],
    [{ context: [Symbol('SECRET')] }, 'context[0]', 'is a symbol'],
    [{ context: { user: new User() } }, 'context.user', 'instance of User, whose methods cannot be stored. Pass'],
    [attached({ content: new Blob(['SECRET']) }), 'attachments[0].content', 'Pass await blob.arrayBuffer()'],
    [{ context: new Map() }, 'context', 'instance of Map'],
    [{ html: Promise.resolve('SECRET') }, 'html', 'Await it'],
    [{ html: { $$typeof: Symbol.for('react.element'), props: {} } }, 'html', 'Render it'],
    [attached({ content: Readable.from(['SECRET']) }), 'attachments[0].content', 'Read it into a Buffer'],
    [{ context: cycle }, 'context.user.orders[0]', 'contains itself'],
    [{ context: deep }, 'context', 'more than 200 levels'],
    [{ context: wide }, expect.stringMatching(/^context\[/), 'larger than 2 MiB'],
    [attached({ path: join(folder, 'SECRET') }), 'attachments[0].path', 'cannot be read (ENOENT). Correct the path'],
    [attached({ path: folder }), 'attachments[0].path', 'not a regular file'],
    [{ html: { path: 'SECRET\0' } }, 'html.path', 'cannot be read'],
    [{ ...attached({ path: large }), disableFileAccess: true }, 'attachments[0].path', 'disableFileAccess'],
    [attached({ path: large }), 'attachments[0]', 'larger than 1000 bytes. Raise attachmentLimit'],
    [attached({ content: Buffer.alloc(500) }, { content: 'x'.repeat(501) }), 'attachments[1].content', '1000 bytes'],
    [attached({ path: `data:text/plain;base64,${'A'.repeat(2_000)}` }), 'attachments[0].path', '1000 bytes'],
    [{ html: 'ä'.repeat(mebibyte) }, 'html', 'larger than 2 MiB without its attachments. Move'],
    [{}, 'the option cc', 'is unknown. Write { tx, about, group, data, dedupeKey', { cc: 'SECRET' }],
    [{}, 'the option delay', 'an @EmailHandler with delay or notBefore', { delay: 'SECRET' }],
    [{}, 'the option notBefore', 'an @EmailHandler with delay or notBefore', { notBefore: new Date() }],
    [{}, 'the option sendAt', 'an @EmailHandler with delay or notBefore', { sendAt: 'SECRET' }],
    [{}, 'the second argument of sendMail', 'await the result', () => undefined],
    [{}, 'group', 'at most 150 characters', { group: 'SECRET'.repeat(26) }],
    [{}, 'group', 'one line', { group: { id: 'SECRET' } }],
    [{}, 'data.total', '', { data: { total: 1n } }],
    [{}, 'data', 'at most', { data: 'x'.repeat(mebibyte) }],
  ];
  const whole: [any, string][] = [
    [undefined, 'must be an object'],
    [[reset], 'must be an object'],
    [new User(), 'instance of User'],
    [email(receipt, emailAddress(ada), content), '@EmailHandler'],
  ];

  await recorder.transaction(async (tx) => {
    const expectRefusal = async (call: Promise<unknown>, path: unknown, rule: string) => {
      const error: any = await call.catch((thrown: any) => thrown);
      expect(error).toBeInstanceOf(InvalidEmailError);
      expect(error).toMatchObject({ path, rule: expect.stringContaining(rule) });
      expect(error.stack).not.toContain('SECRET');
    };
    for (const [mail, path, rule, options] of cases) {
      await expectRefusal(emails.sendMail({ ...reset, ...mail }, options), path, rule);
    }
    for (const [mail, rule] of whole) {
      await expectRefusal(emails.sendMail(mail), 'the first argument of sendMail', rule);
    }
    await expectRefusal(emails.sendMail(reset, tx as any), 'the second argument of sendMail', '{ tx,');

    // These are just within the limits.
    const base64 = { content: Buffer.alloc(500).toString('base64'), encoding: 'base64' };
    await emails.sendMail({ ...reset, ...attached(base64, { content: Buffer.alloc(500) }) }, { tx });
    await emails.sendMail({ ...reset, html: 'x'.repeat(2 * mebibyte - 200) }, { group: 'g'.repeat(150) });
  });
  expect(await fixture.ended()).toMatchObject([{ status: 'succeeded' }, { status: 'succeeded' }]);
  expect(sent).toHaveLength(2);
});

it('reads no file for a mailer that has disableFileAccess', async () => {
  const imports = [jsonMailer({ disableFileAccess: true }), EmailModule.forRoot({ encryptionKeys: keys('a') })];
  const { module } = await fixture.startPlain([], { imports });
  const call = module.get(EmailQueue).sendMail({ ...reset, html: { path: fileWith('Private') } });
  await expect(call).rejects.toThrow('html.path names a file, but disableFileAccess is set');
});

it.each<ApplicationName>([
  'TypeORM',
  'Prisma and @nestjs-cls/transactional',
  'typeorm-transactional',
  ...longOnly('Prisma', 'pg', 'Drizzle and @nestjs-cls/transactional'),
])('commits and rolls back with the surrounding transaction of %s', async (name) => {
  const { credits, imports = [], options, close }: any = applications[name](fixture.database.url);
  const subjects: string[] = [];
  fixture.onCleanup(() => close?.());
  const app = fixture.keep(
    await startApp({
      imports: [
        ...imports,
        DeliveriesModule.forRoot(withStandaloneCalls({ ...testPace, ...options })),
        ...queueImports(({ subject }) => void subjects.push(subject)),
      ],
      providers: [{ provide: Credits, useClass: credits }],
    }),
  );
  const send = (subject: string) => app.get(EmailQueue).sendMail({ ...reset, subject });

  const undone = app.get(Credits).inside(() => send('undone').then(() => Promise.reject(new Undone())));
  await expect(undone).rejects.toThrow(Undone);
  expect(await fixture.stored()).toBe(0);
  await app.get(Credits).inside(() => send('inside'));
  await send('alone');
  await fixture.ended();
  expect(subjects.toSorted()).toEqual(['alone', 'inside']);
});

it('lets a reset pass a newsletter that has its own group', async () => {
  const recording = await fixture.start({ workers: 0 });
  await recording.recorder.transaction(async () => {
    for (let n = 0; n < 60; n++) {
      await recording.emails.sendMail({ to: `reader-${n}@example.com`, text: 'News' }, { group: 'newsletter' });
    }
  });
  await recording.emails.sendMail(reset);
  const { sent } = await fixture.start({ workers: 1, concurrency: 4 });
  await fixture.ended();
  expect(sent).toHaveLength(61);
  expect(sent.findIndex(({ to }) => to === ada)).toBeLessThan(20);
});

it('shows a test the recipient and the link, and sends when the test drains', async () => {
  const { module, emails, sent } = await fixture.start({ imports: [DeliveriesTestingModule] });
  const deliveries = module.get(DeliveriesTester);
  await emails.sendMail({ to: 'bob@example.com', text: 'Welcome' });
  await emails.sendMail(reset);

  expect(await deliveries.queuedEmails()).toEqual([{ to: 'bob@example.com', text: 'Welcome' }, reset]);
  expect(await deliveries.queuedEmails({ to: ada })).toEqual([reset]);
  expect(await deliveries.queuedEmails(({ text }) => text.includes('/reset'))).toEqual([reset]);
  expect(await deliveries.drain()).toMatchObject([{ outcome: 'succeeded' }, { outcome: 'succeeded' }]);
  expect(sent).toMatchObject([{ to: 'bob@example.com' }, reset]);
  expect(await deliveries.queuedEmails()).toEqual([]);
});

describe('the start', () => {
  const startWith = (...imports: any[]) => fixture.startPlain([], { imports });

  it.each([
    [undefined, 'encryptionKeys is undefined. Set its variable to the output of: echo'],
    ['', 'but it is empty'],
    ['1:SECRET', 'but key 1 is not the base64 of 32 bytes'],
  ])('fails if encryptionKeys is %p', (encryptionKeys, message) => {
    const resolve = (module: DynamicModule) => async () => (module.providers![0] as any).useFactory();
    const transport = nodemailerTransport({ sendMail: async () => ({}) });
    const modules = [
      EmailModule.forRoot({ encryptionKeys }),
      EmailModule.forRoot({ encryptionKeys, transport, from }),
      EmailModule.forRootAsync({ useFactory: () => ({ encryptionKeys }) }),
    ];
    return Promise.all(modules.map((module) => expect(resolve(module)).rejects.toThrow(message)));
  });

  it('works without the option, also with spread defaults, but sendMail rejects and there is no handler', async () => {
    const options = { ...emailOptionDefaults, from, kinds: [receipt], templates };
    const { module, operations, recorder } = await startWith(EmailModule.forRoot(options), DeliveriesTestingModule);
    await expect(module.get(EmailQueue).sendMail(reset)).rejects.toThrow(EmailOptionsError);
    const forgetting = recorder.transaction((tx) => module.get(EmailQueue).forget(tx, ada));
    await expect(forgetting).rejects.toThrow('needs the option encryptionKeys');
    await expect(module.get(DeliveriesTester).queuedEmails()).rejects.toThrow('has no EmailQueue');
    expect(await operations.handlers()).toEqual([]);
  });

  it('works if the options come from the service that queues, and never records without a delivery', async () => {
    const sent: unknown[] = [];
    const early: Promise<any>[] = [];

    @Injectable()
    class MailService implements OnModuleInit {
      readonly transporter = { sendMail: async (mail: unknown) => void sent.push(mail) };
      constructor(private readonly emails: EmailQueue) {
        early.push(emails.sendMail(reset).catch((error: unknown) => error));
      }
      async onModuleInit() {
        await this.emails.sendMail(reset);
      }
    }
    @Module({ providers: [MailService], exports: [MailService] })
    class MailModule {}

    await startWith(
      EmailModule.forRootAsync({
        imports: [MailModule],
        inject: [MailService],
        useFactory: ({ transporter }: MailService) => ({
          encryptionKeys: keys('a'),
          transport: nodemailerTransport(transporter),
          from,
        }),
      }),
    );
    expect((await early[0]).message).toContain('Move the call to onApplicationBootstrap');
    expect(await fixture.ended()).toMatchObject([{ status: 'succeeded' }]);
    expect(sent).toMatchObject([reset]);
    expect(await fixture.database.query('SELECT FROM deliveries.events')).toHaveLength(1);
  });

  it('works in a named module', async () => {
    const app = await startApp({
      imports: [
        DeliveriesModule.forRoot({ ...testPace, name: 'billing', connection: fixture.database.url }),
        ...queueImports(undefined, { deliveries: 'billing' }),
      ],
    });
    await fixture.keep(app).get(EmailQueue).sendMail(reset);
    expect(await fixture.ended()).toMatchObject([{ status: 'succeeded' }]);
  });
});
