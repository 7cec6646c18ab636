import assert from 'node:assert/strict';
import { Injectable, Logger } from '@nestjs/common';
import { DeliveryHandler, DeliveryRecorder, gaveUp, type Handling, type PayloadOf } from 'nest-deliveries';
import { EmailModule, EmailQueue, emailSent, nodemailerTransport, queuedEmail } from 'nest-deliveries/email';
import type { DeliveriesTester } from 'nest-deliveries/testing';
import { createTransport } from 'nodemailer';
import type { EntityManager } from 'typeorm';

export const withMailerModule = () => [
  // In AppModule's imports, next to DeliveriesModule and MailerModule
  EmailModule.forRoot({
    encryptionKeys: process.env.EMAIL_KEYS,
    onSendError: (error, { id }) => Logger.warn(`Delivery ${id}: ${error.message}`, 'Relay'),
  }),
];

export const withNodemailer = () => [
  // In AppModule's imports, next to DeliveriesModule
  EmailModule.forRoot({
    encryptionKeys: process.env.EMAIL_KEYS,
    transport: nodemailerTransport(createTransport(process.env.SMTP_URL)),
    from: { name: 'Example', address: 'hello@example.com' },
    onSendError: (error, { id }) => Logger.warn(`Delivery ${id}: ${error.message}`, 'Relay'),
  }),
];

@Injectable()
export class Invoicing {
  constructor(
    private readonly mailer: EmailQueue,
    private readonly recorder: DeliveryRecorder,
  ) {}

  async issue(invoiceId: string, mail: object) {
    await this.recorder.transaction(async (tx) => {
      await tx.query(`UPDATE invoices SET status = 'issued' WHERE id = $1`, [invoiceId]);
      await this.mailer.sendMail(mail, { tx, about: invoiceId, data: { invoiceId } });
    });
  }

  async sendOnce(invoiceId: string, mail: object) {
    await this.mailer.sendMail(mail, { dedupeKey: `invoice/${invoiceId}` });
  }

  async erase(address: string) {
    await this.recorder.transaction((tx) => this.mailer.forget(tx, address));
  }
}

@Injectable()
export class ResetLinks {
  constructor(private readonly emails: EmailQueue) {}

  async send(tx: EntityManager, mail: object, link: { expiresAt: Date }) {
    await this.emails.sendMail(mail, { tx, expiresAt: link.expiresAt });
  }
}

export const queuedEmailSent = emailSent(queuedEmail, 'email-queue');
export const queuedEmailFailed = gaveUp(queuedEmail, 'email-queue');

@Injectable()
export class InvoiceStatus {
  @DeliveryHandler(queuedEmailSent, { name: 'invoice-sent', transactional: true })
  async markSent({ payload }: PayloadOf<typeof queuedEmailSent>, { tx }: Handling<EntityManager>) {
    const data = payload.data as { invoiceId?: string } | null;
    if (!data?.invoiceId) return;
    await tx.query(`UPDATE invoices SET status = 'sent' WHERE id = $1 AND status = 'issued'`, [data.invoiceId]);
  }
}

/** The part of the Resend SDK that the guide uses. */
export interface Resend {
  readonly emails: {
    send(
      mail: object,
      options: { idempotencyKey: string },
    ): Promise<{ data: { id: string } | null; error: { name: string; statusCode: number | null } | null }>;
  };
}

export function transportFor(resend: Resend) {
  const transport = nodemailerTransport({
    async sendMail({ from, to, cc, bcc, replyTo, subject, text, html, headers, attachments, messageId }) {
      const sender = from.name ? `${JSON.stringify(from.name)} <${from.address}>` : (from.address ?? from);
      const files = attachments?.map(({ content, encoding, href, cid, ...others }: any) => ({
        content: content && Buffer.from(content, encoding).toString('base64'),
        path: href,
        contentId: cid,
        ...others,
      }));
      const mail = { from: sender, to, cc, bcc, replyTo, subject, text, html, headers, attachments: files };
      const result = await resend.emails.send(mail, { idempotencyKey: messageId });
      return { ...result, messageId: result.data?.id };
    },
  });
  return transport;
}

export async function testReset(deliveries: DeliveriesTester, forgotPassword: (address: string) => Promise<void>) {
  await forgotPassword('ada@example.com');
  const [email] = await deliveries.queuedEmails();
  assert.equal(email?.to, 'ada@example.com');
  assert.match(email.context.link, /\/reset\?token=\w+$/);
}
