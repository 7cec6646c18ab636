import { createHmac, randomBytes } from 'node:crypto';
import type { NewOrder } from '../orders/orders.service';
import { orderSubject } from '../webhooks/event-types';

/** The webhook about a payment, in the form that Stripe uses. */
export interface Payment {
  readonly id: string;
  readonly type: 'checkout.session.completed';
  readonly data: {
    readonly object: { readonly client_reference_id: string; readonly metadata: Required<Omit<NewOrder, 'rush'>> };
  };
}

/** Stands in for Stripe: tells the shop about payments with signed webhooks. */
export class PaymentProvider {
  readonly path = 'hooks/stripe';
  readonly secret = `whsec_${randomBytes(24).toString('hex')}`;

  /** Sends the webhook about a paid order. Resolves when the shop has stored it. */
  async report(shopUrl: string, order: Required<Omit<NewOrder, 'rush'>>): Promise<void> {
    const payment: Payment = {
      id: `evt_${randomBytes(8).toString('hex')}`,
      type: 'checkout.session.completed',
      data: { object: { client_reference_id: orderSubject(order), metadata: order } },
    };
    const body = JSON.stringify(payment);
    const time = Math.floor(Date.now() / 1_000);
    const signature = createHmac('sha256', this.secret).update(`${time}.${body}`).digest('hex');
    const response = await fetch(`${shopUrl}/${this.path}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'stripe-signature': `t=${time},v1=${signature}` },
      body,
    });
    const answer = await response.text();
    if (!response.ok) throw new Error(`The shop answered ${response.status} to a payment: ${answer}`);
  }
}
