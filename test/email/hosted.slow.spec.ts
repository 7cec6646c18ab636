import { Logger } from '@nestjs/common';
import { MailerModule, MailerService } from '@nestjs-modules/mailer';
import { DeliveryOperations } from 'nest-deliveries';
import { EmailModule, EmailQueue, nodemailerTransport } from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';
import { runCommand } from '../support/operators/commands';
import { hostedApplication, type Settings } from '../docs/email/hosted';
import { startApp } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { startTcpProxy } from '../support/tcp-proxy';
import { until } from '../support/until';
import { ada, keys, queueImports, reset } from '../support/channels/email-queue';
import { reply, startRelay, smtp } from '../support/servers/relay';

let warnings: () => string;
beforeEach(() => {
  const warn = jest.spyOn(Logger.prototype, 'warn').mockImplementation();
  warnings = () => warn.mock.calls.join('\n');
});

describe('the guide’s set-up', () => {
  const fixture = useApp({ empty: true, tearDown: () => jest.restoreAllMocks() });

  async function start(settings: Partial<Settings>) {
    const env = { APP_SECRET: 'secret', DATABASE_URL: fixture.database.url, ...settings };
    const { imports, MailService } = hostedApplication(env);
    const module = await startApp({ imports, providers: [MailService] });
    let closed: Promise<void> | undefined;
    return fixture.keep({ mail: module.get(MailService), module, close: () => (closed ??= module.close()) });
  }

  it('starts before its database, without a relay and without a sender, and sends the emails later', async () => {
    const url = new URL(fixture.database.url);
    const proxy = fixture.keep(await startTcpProxy({ host: url.hostname, port: Number(url.port) }));
    proxy.refuse();
    const late = setTimeout(() => proxy.accept(), 500);
    fixture.onCleanup(() => clearTimeout(late));
    const off = await start({ DATABASE_URL: Object.assign(url, { hostname: '127.0.0.1', port: proxy.port }).href });
    expect(warnings()).toContain('Emails are not sent: the application has no mailer');
    await off.mail.sendInvitation(ada);
    expect(await fixture.ended()).toMatchObject([{ status: 'cancelled', error: 'no_mailer' }]);
    await off.close();

    const relay = fixture.keep(await startRelay());
    const SMTP_URL = `smtp://127.0.0.1:${relay.port}`;
    const withoutSender = await start({ SMTP_URL, MAIL_FROM: '' });
    expect(warnings()).toContain('the option from is empty');
    await withoutSender.mail.sendInvitation(ada);
    await until('it waits', async () => (await fixture.rows(`status = 'pending' AND last_error = 'no_sender'`))[0]);
    expect(relay.mailboxes.size).toBe(0);
    await withoutSender.close();

    const on = await start({ SMTP_URL, MAIL_FROM: 'Wiki <wiki@wiki.example>' });
    const [cancelled] = await fixture.rows();
    await on.module.get(DeliveryOperations).retry(cancelled.id, { actor: 'test' });
    await fixture.database.query(`UPDATE deliveries.deliveries SET due_at = now() WHERE status = 'pending'`);
    await fixture.reach(2);
    await on.mail.sendTestEmail(ada);
    expect(relay.received(ada)).toEqual(Array(3).fill(expect.stringContaining('From: Wiki <wiki@wiki.example>')));
    expect(await fixture.rows()).toHaveLength(2);
  });
});

describe('other set-ups', () => {
  const fixture = useApp({ tearDown: () => jest.restoreAllMocks() });
  const encryptionKeys = keys('a');
  const start = async (options: object) => {
    const app = await fixture.start([], { imports: [EmailModule.forRoot({ encryptionKeys, ...options })] });
    return app.module.get(EmailQueue);
  };

  it('starts without MailerModule, warns, and cancels emails with no_mailer', async () => {
    await (await start({ attachmentLimit: 1_000 })).sendMail(reset);
    expect(await fixture.ended()).toMatchObject([{ status: 'cancelled', error: 'no_mailer' }]);
    expect(warnings()).toContain('the application has no mailer');
  });

  it('does not say that everything is delivered for a day after emails were cancelled with no_mailer', async () => {
    const situation = () => runCommand(['situation'], fixture.database.url);
    await (await start({})).sendMail(reset);
    await fixture.ended();
    const age = (hours: number) =>
      fixture.database.query(`UPDATE deliveries.deliveries SET settled_at = now() - $1 * interval '1 hour'`, [hours]);

    await age(23);
    const recent = await situation();
    expect(recent.stdout).toMatch(
      /^Everything except some emails is delivered\. 1 email was cancelled.*--error no_mailer/s,
    );
    await age(25);
    expect(await situation()).toEqual({ ...recent, stdout: expect.stringMatching(/^Everything is delivered/) });
  });

  it('takes attachmentLimit as the only option', async () => {
    await expect(fixture.start([], { imports: [EmailModule.forRoot({ attachmentLimit: 1 })] })).resolves.toBeDefined();
  });

  it.each([
    ['is left out', {}, 'own@shop.example'],
    ['has no address', { from: { name: 'Wiki', address: undefined } }, 'own@shop.example'],
    ['has no name', { from: { name: '', address: 'wiki@wiki.example' } }, 'wiki@wiki.example'],
  ])('uses the best known sender if from %s', async (_, options, sender) => {
    const relay = fixture.keep(await startRelay());
    const transporter = createTransport(`smtp://127.0.0.1:${relay.port}`, { from: 'own@shop.example' });
    await (await start({ transport: nodemailerTransport(transporter), ...options })).sendMail(reset);
    await fixture.reach(1);
    expect(relay.received(ada)).toEqual([expect.stringContaining(`From: ${sender}`)]);
    expect(warnings()).not.toContain('not sent');
  });

  it('sends an email that has its own sender while from is empty', async () => {
    const transport = nodemailerTransport({ sendMail: () => Promise.resolve({}) });
    await (await start({ transport, from: undefined })).sendMail({ ...reset, from: 'own@shop.example' });
    expect(await fixture.ended()).toMatchObject([{ status: 'succeeded' }]);
  });

  describe('with a mailer that has no default sender', () => {
    async function startWithRelay(accepts: (sender: string) => boolean, defaults: object = {}) {
      const onMailFrom = ({ address }: { address: string }, _: unknown, done: (error?: Error) => void) =>
        done(accepts(address) ? undefined : reply('501 5.1.7 Invalid sender'));
      const relay = fixture.keep(await startRelay({}, { onMailFrom }));
      const mailer = MailerModule.forRoot({ transport: smtp(relay), defaults });
      const app = await fixture.start([], { imports: [mailer, EmailModule.forRoot({ encryptionKeys })] });
      return { ...app, relay, emails: app.module.get(EmailQueue) };
    }
    const pauses = () => fixture.database.query('SELECT FROM deliveries.delivery_pauses');

    it('lets only the emails without from wait if the relay refuses them, until there is a default', async () => {
      const first = await startWithRelay(Boolean);
      const { emails } = first;
      for (const domain of ['a', 'b', 'c', 'd']) await emails.sendMail({ ...reset, to: `ada@${domain}.example` });
      const error = await until('one was tried', async () => (await fixture.rows()).find((row) => row.last_error));
      expect(error.last_error).toBe('no_sender');
      await emails.sendMail({ ...reset, from: 'own@shop.example' });
      await fixture.reach(1);
      await until('all wait', async () => (await fixture.rows(`status = 'pending' AND last_error = 'no_sender'`))[3]);
      expect(await pauses()).toEqual([]);
      expect(warnings()).toMatch(/has no from.*defaults\.from/);
      await first.close();

      await startWithRelay(Boolean, { from: 'hello@shop.example' });
      await fixture.reach(5);
    });

    it('sends an email without from if the relay accepts that', async () => {
      await (await startWithRelay(() => true)).emails.sendMail(reset);
      expect(await fixture.ended()).toMatchObject([{ status: 'succeeded' }]);
    });

    it('still pauses if the relay refuses a sender that a plugin has set', async () => {
      const { emails, module } = await startWithRelay(() => false);
      const mailer: any = module.get(MailerService);
      mailer.transporter.use('compile', ({ data }: any, done: () => void) => {
        data.from = 'plugin@shop.example';
        done();
      });
      await emails.sendMail(reset);
      await until('the channel is paused', async () => (await pauses()).length > 0);
      expect(warnings()).not.toContain('has no from');
    });
  });

  it('names two applications with different senders in the log, doctor and the situation', async () => {
    const withSender = (address: string) =>
      fixture.start([], { imports: queueImports(undefined, { from: { name: 'Shop', address } }) });
    await withSender('one@shop.example');
    await withSender('one@shop.example');
    expect(warnings()).not.toContain('queue emails');

    const { operations } = await withSender('two@shop.example');
    const cure = /one@shop\.example.*two@shop\.example.*both queue emails.*its own tables with the option schema/s;
    await until('the mismatch is logged', () => cure.test(warnings()));
    expect(JSON.stringify(await operations.situation())).toMatch(cure);
    expect((await runCommand(['doctor'], fixture.database.url)).stdout.replaceAll(/\s+/g, ' ')).toMatch(cure);
  });

  it('advises to keep the existing keys if a second one is incomplete', async () => {
    const { providers } = EmailModule.forRoot({ encryptionKeys: keys('a', 'b').slice(0, -9) });
    const error = await (async () => (providers![0] as any).useFactory())().catch((thrown: Error) => thrown.message);
    expect(error).toMatch(/key 2 .*Keep the other keys and their ids/);
    expect(error).not.toContain('"1:');
  });
});
