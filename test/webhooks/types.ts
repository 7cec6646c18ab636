import { eventType, type Webhooks, type WebhookFormat, WebhooksModule } from 'nest-deliveries/webhooks';
import type { EntityManager } from 'typeorm';
import { z } from 'zod';

// `npm run typecheck` tests this file: it fails if one of these mistakes compiles, or if correct code doesn't.

interface OrderPaid {
  readonly orderId: string;
  readonly total: number;
  readonly currency: 'EUR' | 'USD';
}

const eventTypes = {
  'order.paid': eventType<OrderPaid>({
    description: 'An order was paid in full.',
    example: { orderId: 'o_1', total: 4200, currency: 'EUR' },
  }),
  'order.refunded': eventType({
    description: 'An order was refunded.',
    schema: z.object({ orderId: z.string(), reason: z.string().optional() }),
    example: { orderId: 'o_1' },
  }),
};

// @ts-expect-error the type of the data is missing
eventType({ description: 'x', example: { orderId: 'o_1' } });

// @ts-expect-error the example has no total
eventType<OrderPaid>({ description: 'x', example: { orderId: 'o_1', currency: 'EUR' } });

// @ts-expect-error the example doesn't match the schema
eventType({ description: 'x', schema: z.object({ orderId: z.string() }), example: { orderId: 1 } });

// @ts-expect-error without the type of the catalogue, nothing would be checked
export type Unchecked = Webhooks;

export async function publish(
  tx: EntityManager,
  webhooks: Webhooks<typeof eventTypes>,
  either: 'order.paid' | 'order.refunded',
): Promise<void> {
  const tenant = 'acme';
  const data = { orderId: 'o_1', total: 1, currency: 'EUR' } as const;
  await webhooks.publish(tx, { tenant, type: 'order.paid', data, key: 'o_1/paid' });
  await webhooks.publish(tx, { tenant, type: 'order.refunded', data: { orderId: 'o_1', reason: 'broken' } });
  await webhooks.publish(tx, { tenant, type: either, body: Buffer.from('{}') });

  // @ts-expect-error the data has no total
  await webhooks.publish(tx, { tenant, type: 'order.paid', data: { orderId: 'o_1', currency: 'EUR' } });
  // @ts-expect-error there is no such type
  await webhooks.publish(tx, { tenant, type: 'order.payed', data });
  // @ts-expect-error the data is that of another type
  await webhooks.publish(tx, { tenant, type: 'order.refunded', data: { orderId: 'o_1', total: 1 } });
  // @ts-expect-error the data would only fit one of the two types
  await webhooks.publish(tx, { tenant, type: either, data: { orderId: 'o_1' } });
  // @ts-expect-error there is no data
  await webhooks.publish(tx, { tenant, type: 'order.paid' });
  // @ts-expect-error there is no tenant
  await webhooks.publish(tx, { type: 'order.paid', data });
}

const shipping = {
  'order.paid': eventType<{ shop: string; paidAt: Date }>({
    description: 'Paid',
    example: { shop: 'a', paidAt: new Date() },
  }),
  'parcel.sent': eventType<{ shop: string; grams: number }>({ description: 'Sent', example: { shop: 'a', grams: 1 } }),
};

const typedFormat: WebhookFormat<typeof shipping> = {
  filter: ({ data, endpoint }) => data.shop.toLowerCase() === endpoint.metadata.shop,
  body({ type, data }) {
    if (type === 'order.paid') return data.paidAt satisfies string;
    // @ts-expect-error The test without a type has no shop
    data.shop satisfies string;
    return JSON.stringify({ shop: data.shop });
  },
  // @ts-expect-error The functions are synchronous
  headers: () => Promise.resolve({}),
};

WebhooksModule.forRoot({
  eventTypes: shipping,
  endpoints: { formats: { typedFormat, inline: { body: ({ data }) => data.anything } }, disableAfter: '30d' },
});
