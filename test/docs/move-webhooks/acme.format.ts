import { createHmac } from 'node:crypto';
import { eventType, type WebhookFormat } from 'nest-deliveries/webhooks';

export const eventTypes = {
  'order.paid': eventType<{ orderId: string; shop: string }>({
    description: 'An order was paid.',
    example: { orderId: 'ord_1', shop: 'berlin' },
  }),
};

export const acme: WebhookFormat<typeof eventTypes> = {
  filter: ({ data, endpoint }) => !endpoint.metadata.shop || endpoint.metadata.shop === data.shop,
  body: ({ id, type, createdAt, data }) => JSON.stringify({ id, event: type, created_at: createdAt, data }),
  headers: ({ body, secret }) => {
    const time = Math.floor(Date.now() / 1000);
    const signature = createHmac('sha256', secret).update(`${time}.${body}`).digest('hex');
    return { 'User-Agent': 'Acme/1.0', 'X-Acme-Signature': secret ? `t=${time},v1=${signature}` : undefined };
  },
};
