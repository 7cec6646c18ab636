// The set-up of docs/email/providers-and-failures.md. test/email/hosted.slow.spec.ts starts it.
import { hkdfSync } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { Injectable } from '@nestjs/common';
import { DeliveriesModule } from 'nest-deliveries';
import { EmailModule, EmailQueue, nodemailerTransport } from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';
import { Client } from 'pg';

export interface Settings {
  readonly APP_SECRET: string;
  readonly DATABASE_URL: string;
  readonly SMTP_URL?: string;
  readonly MAIL_FROM?: string;
}

export function hostedApplication(env: Settings) {
  const transporter = env.SMTP_URL ? createTransport(env.SMTP_URL) : undefined;
  const key = Buffer.from(hkdfSync('sha256', env.APP_SECRET, '', 'queued emails', 32));

  async function waitForDatabase(connectionString: string) {
    for (let attempt = 1; attempt <= 60; attempt++) {
      const client = new Client({ connectionString, connectionTimeoutMillis: 5_000 });
      try {
        await client.connect();
        return await client.end();
      } catch {
        await sleep(1_000);
      }
    }
  }

  const imports = [
    DeliveriesModule.forRootAsync({
      useFactory: async () => {
        await waitForDatabase(env.DATABASE_URL);
        return { connection: env.DATABASE_URL, migrate: true };
      },
    }),
    EmailModule.forRoot({
      encryptionKeys: `1:${key.toString('base64')}`,
      transport: transporter && nodemailerTransport(transporter),
      from: env.MAIL_FROM,
    }),
  ];

  @Injectable()
  class MailService {
    constructor(readonly mailer: EmailQueue) {}

    async sendInvitation(to: string) {
      await this.mailer.sendMail({ to, subject: 'Join us', text: 'You are invited.' });
    }

    async sendTestEmail(to: string) {
      if (!transporter) throw new Error('Set SMTP_URL first.');
      await transporter.sendMail({ from: env.MAIL_FROM, to, subject: 'Test', text: 'It works.' });
    }
  }

  return { imports, MailService };
}
