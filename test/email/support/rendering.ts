import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { MailerOptions } from '@nestjs-modules/mailer';
import { simpleParser } from 'mailparser';
import { useMail } from './harness';
import { smtp, startMailerApp } from './mailer-app';
import { startRelay } from './relay';

const templates = {
  'hello.hbs': '<p>Hello {{name}}</p>',
  'styled.hbs': '<html><head><link rel="stylesheet" href="missing.css"></head><body>Hello</body></html>',
  'link.hbs': '<a href="{{link.href}}">Reset</a>',
  'empty.hbs': '\n',
};

export const invoice = { filename: 'invoice.txt', content: 'Total: 12' };

/** A folder with templates, and a function that sends one email through a mailer and a relay. */
export function useRendering() {
  const mail = useMail();
  const dir = mkdtempSync(join(tmpdir(), 'templates-'));
  for (const [name, text] of Object.entries(templates)) {
    writeFileSync(join(dir, name), text);
  }
  afterAll(() => rmSync(dir, { recursive: true }));

  /** @returns the delivery after its first attempt, the log, and the emails that the relay has got */
  async function attempt(mailer: object, letter: object) {
    const relay = mail.keep(await startRelay());
    const options = { transport: smtp(relay), ...mailer } as MailerOptions;
    const site = mail.keep(
      await startMailerApp(mail.database.url, options, {
        retry: ['1h'],
        letter: (to: string) => ({ to, subject: 'Hello', context: { name: 'Ada' }, ...letter }),
      }),
    );
    await site.send('ada@example.com');
    const [delivery] = await site.all(({ status, error }) => status !== 'pending' || error);
    // An adapter can let its email go on after reporting an error. That email would arrive before this one.
    await site.mailer.sendMail({ to: 'last@example.com', html: 'The end' });
    const received = await Promise.all(relay.received('ada@example.com').map((raw) => simpleParser(raw, {})));
    return { ...delivery!, log: site.log.join('\n'), received };
  }

  return { dir, attempt };
}

export const notRendered = { status: 'pending', error: 'template_error', received: [] };
