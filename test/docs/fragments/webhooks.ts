import { type INestApplication, Injectable, type CanActivate } from '@nestjs/common';
import { DocumentBuilder, SwaggerModule } from '@nestjs/swagger';
import {
  eventType,
  WebhookKeyring,
  Webhooks,
  WebhooksModule,
  type TenantWebhooks,
  type WebhookEndpoint,
} from 'nest-deliveries/webhooks';
import { type EntityManager } from 'typeorm';

interface Order {
  readonly id: string;
  readonly accountId: string;
  readonly total: number;
}

interface User {
  readonly accountId: string;
}

declare const keyring: WebhookKeyring;
declare class SessionGuard implements CanActivate {
  canActivate(): boolean;
}

export const eventTypes = {
  'order.paid': eventType<{ orderId: string; total: number }>({
    description: 'An order was paid in full.',
    example: { orderId: 'ord_1', total: 4200 },
  }),
};

export function setUp(): void {
  WebhooksModule.forRoot({
    keyring: WebhookKeyring.from(process.env.WEBHOOK_KEYS),
    eventTypes,
  });
}

@Injectable()
export class Orders {
  constructor(private readonly webhooks: Webhooks<typeof eventTypes>) {}

  async pay(tx: EntityManager, order: Order): Promise<void> {
    await tx.save(order);
    await this.webhooks.publish(tx, {
      tenant: order.accountId,
      type: 'order.paid',
      data: { orderId: order.id, total: order.total },
      key: `${order.id}/paid`,
      subject: order.id,
    });
  }
}

export async function manage(webhooks: Webhooks<typeof eventTypes>, user: User): Promise<unknown> {
  const own = webhooks.of(user.accountId);

  const { endpoint, secrets } = await own.create({
    url: 'https://customer.example/hooks',
    eventTypes: ['order.paid'],
    description: 'Accounting',
  });

  await own.sendTest(endpoint.id);

  const { condition, lastAttempt } = await own.endpoint(endpoint.id);

  const { successRate, p95Ms, buckets } = await own.statistics(endpoint.id, { period: '7d' });

  const { count } = await own.recover(endpoint.id);

  const progress = await own.recovery(endpoint.id);

  const { items, next } = await own.messages({ search: 'ord_1', state: 'failed' });

  const { body, endpoints } = await own.message(items[0]!.id);

  await own.resend(items[0]!.id, endpoint.id);

  return [condition, lastAttempt, successRate, p95Ms, buckets, progress, secrets, count, next, body, endpoints];
}

export async function sendInOrder(own: TenantWebhooks, endpoint: WebhookEndpoint): Promise<void> {
  const { items } = await own.messages({ endpoint: endpoint.id, state: 'blocking' });

  await own.skip(items[0]!.id, endpoint.id);
}

export function api(): void {
  WebhooksModule.forRoot({
    keyring,
    eventTypes,
    api: { guards: [SessionGuard], tenantOf: (request: { user: User }) => request.user.accountId },
  });
}

export function describe(app: INestApplication, webhooks: Webhooks<typeof eventTypes>): unknown {
  const config = new DocumentBuilder().build();

  const document = { ...SwaggerModule.createDocument(app, config), openapi: '3.1.0', ...webhooks.openApi() };

  return document;
}
