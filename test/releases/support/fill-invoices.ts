// Leaves dedupe keys and their repeats. Runs on 1.7.0 and later; see fill.child.ts.
import { failed } from 'nest-deliveries';
import { EmailQueue } from 'nest-deliveries/email';
import { until } from '../../support/until';
import type { Expected } from './fixture';
import { invoiceAsked, invoiceMailOf, invoices } from './invoices';
import { type Features, type Shop, startShop } from './shop';

type Query = (text: string, values?: unknown[]) => Promise<any[]>;

/** Queues an order's email twice, and returns the id of its delivery. */
async function mailTwice({ module }: Shop, order: string): Promise<string> {
  const sendMail = () => module.get(EmailQueue).sendMail(invoiceMailOf(order), { dedupeKey: order });
  const { deliveries } = await sendMail();
  await sendMail();
  return deliveries[0]!.id;
}

/**
 * Leaves an order whose invoice and email were sent, and one whose invoice has failed. The returned function queues
 * that order's email. Each invoice and email has a repeat.
 */
export async function fillInvoices(url: string, query: Query, { due }: Expected, features: Features) {
  const handler = invoices(({ order }) => (order === 'open-order' ? failed('no_address') : undefined));
  const shop = await startShop(url, { workers: 1 }, [handler], features);
  for (const order of ['invoiced-order', 'open-order']) {
    for (const click of ['first', 'repeat']) {
      await shop.recorder.transaction((tx) => shop.recorder.record(tx, invoiceAsked({ order, click })));
    }
  }
  const emailId = await mailTwice(shop, 'invoiced-order');
  const ended = `SELECT FROM deliveries.deliveries WHERE status <> 'pending' AND (lane = 'invoices' OR id = $1)`;
  await until('the invoices and the email have ended', async () => (await query(ended, [emailId])).length === 3);
  await shop.module.close();

  return async function fillWaiting(): Promise<void> {
    const recording = await startShop(url, { workers: 0 }, [], features);
    const id = await mailTwice(recording, 'open-order');
    await recording.module.close();
    due.push({ to: 'email', id, content: invoiceMailOf('open-order').subject });
  };
}
