import { createHash, createHmac, timingSafeEqual } from 'node:crypto';
import { parse } from 'node:querystring';
import { validateRequest } from 'twilio';

import { Injectable, ServiceUnavailableException } from '@nestjs/common';
import { DeliveryHandler, type Handling } from 'nest-deliveries';
import { received } from 'nest-deliveries/webhooks';
import type Stripe from 'stripe';
import type { EntityManager } from 'typeorm';
import { type WebhookInbox, WebhookKeyring, WebhooksModule } from 'nest-deliveries/webhooks';
import type { WebhookVerifierOptions } from 'nest-deliveries/webhooks';

export function start(): void {
  WebhooksModule.forRoot({
    keyring: WebhookKeyring.from(process.env.WEBHOOK_KEYS),
    receive: { stripe: { stripe: [process.env.STRIPE_WEBHOOK_SECRET], path: 'hooks/stripe' } },
  });
}

@Injectable()
export class Credits {
  @DeliveryHandler(received<Stripe.InvoicePaidEvent>('stripe', 'invoice.paid'), {
    name: 'credits',
    transactional: true,
  })
  async grant({ data }: Stripe.InvoicePaidEvent, { tx }: Handling<EntityManager>) {
    await tx.query('UPDATE accounts SET credits = credits + 100 WHERE customer = $1', [data.object.customer]);
  }
}

const isSame = (a: string, b = '') =>
  Buffer.byteLength(a) === Buffer.byteLength(b) && timingSafeEqual(Buffer.from(a), Buffer.from(b));

function secretOf(variable: string): string {
  const secret = process.env[variable];
  // Anyone could sign with an empty secret.
  if (!secret) throw new ServiceUnavailableException(`${variable} is not set`);
  return secret;
}

export const shopify: WebhookVerifierOptions = {
  path: 'hooks/shopify',
  verify({ headers, body }) {
    const expected = createHmac('sha256', secretOf('SHOPIFY_SECRET')).update(body).digest('base64');
    if (!isSame(expected, headers['x-shopify-hmac-sha256'])) return undefined;
    const shop = headers['x-shopify-shop-domain'];
    return { id: headers['x-shopify-webhook-id']!, kind: headers['x-shopify-topic'], headers: { shop } };
  },
};

export const slack: WebhookVerifierOptions = {
  path: 'hooks/slack',
  verify({ headers, body }) {
    const time = headers['x-slack-request-timestamp'];
    const hmac = createHmac('sha256', secretOf('SLACK_SECRET')).update(`v0:${time}:`).update(body);
    if (!isSame(`v0=${hmac.digest('hex')}`, headers['x-slack-signature'])) return undefined;
    const { event_id, event, challenge } = JSON.parse(body.toString());
    const reply = challenge && { type: 'text/plain', body: challenge };
    const id = event_id ?? createHash('sha256').update(body).digest('hex');
    return { id, kind: event?.type, signedAt: Number(time), reply };
  },
};

export const twilio: WebhookVerifierOptions = {
  path: 'hooks/twilio',
  verify({ method, url, headers, body }) {
    const [signature = '', fields] = [headers['x-twilio-signature'], parse(body.toString())];
    const isValid = validateRequest(secretOf('TWILIO_TOKEN'), signature, `https://example.com${url}`, fields);
    if (method !== 'POST' || !isValid) return undefined;
    const id = createHash('sha256').update(url).update(body).digest('hex');
    return { id, kind: String(fields.SmsStatus ?? 'other'), reply: { type: 'text/xml', body: '<Response/>' } };
  },
};

export const twilioMessages = received<Record<string, string>>('twilio', 'received');

export async function store(inbox: WebhookInbox, event: object): Promise<void> {
  await inbox.store({ source: 'stripe', id: 'evt_1', body: Buffer.from(JSON.stringify(event)) });
}
