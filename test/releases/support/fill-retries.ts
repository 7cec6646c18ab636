// Leaves a partly sent email and failed batches. Runs on 1.6.0 and later; see fill.child.ts.
import { Injectable } from '@nestjs/common';
import { DeliveryHandler } from 'nest-deliveries';
import { EmailQueue } from 'nest-deliveries/email';
import assert from 'node:assert';
import { startRelay } from '../../support/servers/relay';
import { until } from '../../support/until';
import { emailQueueOf, messageOfView, pageViewed, type View, viewsPerBatch } from './campaign';
import type { Expected } from './fixture';
import { type Features, startShop } from './shop';

type Query = (text: string, values?: unknown[]) => Promise<any[]>;

/** A retry must not become due while the fixture is filled, or before a test moves the times. */
const retry = ['20m'] as const;
const waitsForRetry = `status = 'pending' AND claim_token IS NULL AND due_at > now() + interval '10 min'`;

/** Leaves an email that its recipient has got, and whose copy the relay has deferred. */
export async function fillPartlySentEmail(url: string, query: Query, { later }: Expected, features: Features) {
  const relay = await startRelay({ onRecipient: (to) => (to.startsWith('deferred') ? 450 : undefined) });
  const emailQueue = emailQueueOf(`smtp://127.0.0.1:${relay.port}`, 'older');
  const options = { channels: { 'email.handlers': { retry } } };
  const { module } = await startShop(url, options, [], { ...features, emailQueue });
  const mail = { to: 'accepted@example.com', cc: 'deferred@example.com', subject: 'Partly sent', text: 'Hello.' };
  const { deliveries } = await module.get(EmailQueue).sendMail(mail);
  const partlySent = `SELECT FROM deliveries.deliveries WHERE email_progress IS NOT NULL AND ${waitsForRetry}`;
  await until('the copy waits', async () => (await query(partlySent)).length === 1);
  await module.close();
  assert.deepEqual([...relay.mailboxes.keys()], [mail.to]);
  later.push({ to: 'email', id: deliveries[0]!.id, content: mail.subject });
}

/** Leaves a batch whose call has thrown, and whose deliveries wait for their retry. */
export async function fillFailedBatch(url: string, query: Query, { later }: Expected) {
  const sizes: number[] = [];
  @Injectable()
  class FailingCounter {
    @DeliveryHandler(pageViewed, {
      name: 'views',
      batchSize: viewsPerBatch,
      batchRetries: false,
      retry,
      tenant: ({ site }) => site,
    })
    count(views: View[]): void {
      sizes.push(views.length);
      throw new Error('The warehouse is down.');
    }
  }
  const { module, recorder } = await startShop(url, { workers: 1 }, [FailingCounter]);
  const views = Array.from({ length: 5 }, (_, index) => ({ site: 'forum', page: `page ${index}` }));
  await recorder.transaction(async (tx) => {
    for (const view of views) await recorder.record(tx, pageViewed(view));
  });
  const failed = `SELECT FROM deliveries.deliveries WHERE lane = 'views' AND ${waitsForRetry}`;
  await until('the retries wait', async () => (await query(failed)).length === views.length);
  await module.close();
  assert.equal(sizes[0], views.length);
  later.push(...views.map(messageOfView));
}
