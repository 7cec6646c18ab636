// The part of the shop that queues emails, has a customer who throttles, and counts views in batches. It runs on 1.5.0
// and later.
import { MailerModule } from '@nestjs-modules/mailer';
import { Injectable, type Type } from '@nestjs/common';
import { deliveryEvent, DeliveryHandler } from 'nest-deliveries';
import type { Message } from './fixture';
import type { Features } from './shop';

export const throttlingTenant = 'throttling';
export const throttlingPath = '/hooks/throttling';

/** The content of each queued email. It has what JSON can't hold, and text outside ASCII. */
export const mailOf = (subject: string) => ({
  to: { name: 'Zoë', address: 'zoe@example.com' },
  subject,
  text: `Grüße: ${subject}`,
  date: new Date('2026-01-02T03:04:05Z'),
  headers: { 'X-Campaign': 'spring' },
  attachments: [{ filename: 'voucher.bin', content: Buffer.from([0, 255, 128, 10]) }],
});

/** @param keyIds the key that encrypts first */
export function emailQueueOf(smtpUrl: string, ...keyIds: string[]): NonNullable<Features['emailQueue']> {
  const keys = keyIds.map((id) => `${id}:${Buffer.alloc(32, `test email key: ${id}`).toString('base64')}`);
  return {
    encryptionKeys: keys.join(),
    mailerModule: MailerModule.forRoot({ transport: smtpUrl, defaults: { from: 'shop@example.com' } }),
  };
}

export interface View {
  readonly site: string;
  readonly page: string;
}

export const pageViewed = deliveryEvent<View>('page_viewed');
export const viewsPerBatch = 10;

export const messageOfView = ({ site, page }: View): Message => ({ to: 'views', id: `${site}/${page}`, content: page });

/**
 * @param handled gets a message for each view
 * @param calls gets the views of each call
 * @param leavesWorkOpen leaves the first batch in flight, as the process that fills the fixture does
 */
export function viewCounter(handled: Message[], calls: View[][], { leavesWorkOpen = false } = {}): Type {
  @Injectable()
  class ViewCounter {
    @DeliveryHandler(pageViewed, {
      name: 'views',
      batchSize: viewsPerBatch,
      batchRetries: false,
      concurrency: 1,
      tenant: ({ site }) => site,
    })
    async count(views: View[]): Promise<void> {
      calls.push(views);
      handled.push(...views.map(messageOfView));
      if (leavesWorkOpen) await new Promise(() => {});
    }
  }
  return ViewCounter;
}
