// The manual's provider for staging, on other versions of the mailer than that of staging.slow.spec.ts.
import { Test } from '@nestjs/testing';
import { limitedTransports } from '../docs/email/staging';
import { useApp } from '../support/fixture';
import { startRelay } from '../support/servers/relay';
import { installOldMailer } from './support/old-mailer';

const fixture = useApp({ database: 'shared' });

it.each(['1.9.1', '2.0.2', '2.3.10'])('no transport of the mailer %s reaches a customer', async (version) => {
  const { MailerModule, MailerService } = require(installOldMailer(version));
  const relay = fixture.keep(await startRelay());
  const url = `smtp://127.0.0.1:${relay.port}`;
  process.env.EMAIL_TO = 'staff';
  fixture.onCleanup(() => delete process.env.EMAIL_TO);
  const mailerModule = MailerModule.forRootAsync({
    useFactory: () => ({ transport: url, transports: { named: url }, defaults: { from: 'hello@example.com' } }),
    extraProviders: [limitedTransports],
  });
  const app = fixture.keep(await Test.createTestingModule({ imports: [mailerModule] }).compile());
  const mailer = app.get(MailerService);
  mailer.addTransporter('added', url);

  for (const transporterName of [undefined, 'named', 'added']) {
    await mailer.sendMail({ to: 'bob@customer.example', bcc: 'eve@customer.example', text: 'Hello.', transporterName });
  }

  expect([...relay.mailboxes.keys()]).toEqual(['staging@example.com']);
  expect(relay.received('staging@example.com')).toEqual(
    Array(3).fill(expect.stringContaining('From: hello@example.com')),
  );
});
