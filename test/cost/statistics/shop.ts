import type { INestApplication, Type } from '@nestjs/common';
import { TypeOrmModule } from '@nestjs/typeorm';
import {
  DeliveriesModule,
  DeliveryChannel,
  deliveryEvent,
  DeliveryOperations,
  DeliveryRecorder,
  failed,
  gaveUp,
  scheduled,
  succeeded,
} from 'nest-deliveries';
import { EmailHandler, EmailModule, emailSent, nodemailerTransport, queuedEmail } from 'nest-deliveries/email';
import { WebhookPortalModule } from 'nest-deliveries/webhook-portal';
import { received, WebhookConfig, WebhookDestination, WebhooksModule } from 'nest-deliveries/webhooks';
import { createTransport } from 'nodemailer';
import { Registry } from 'prom-client';
import { handlerOf } from '../../support/handlers/handlers';
import { compileApp } from '../../support/deliveries-app';
import { catalogOf } from '../../support/webhooks/sender-app';
import { newKeyring, newSigningKey } from '../../support/webhooks/webhooks-app';

export interface Order {
  readonly id: string;
  readonly person: string;
}

const orderEvent = (type: string) => deliveryEvent<Order>(type, { subject: ({ id }) => id });
export const paid = orderEvent('paid');
export const followed = orderEvent('followed');
export const imported = orderEvent('imported');
export const viewed = orderEvent('viewed');
export const broke = orderEvent('broke');
const idled = orderEvent('idled');

export const eventTypes = catalogOf('order.paid', 'order.sent');

/** The `application_name` of the application's own connections. */
export const shopConnections = 'shop';

@DeliveryChannel({ name: 'parcels', maxAge: '30d' })
export class Parcels {
  deliveries(): [] {
    return [];
  }

  async send() {
    return succeeded();
  }
}

const byId = ({ id }: Order): string => id;
const byPerson = ({ person }: Order): string => person;
const recipient = ({ person }: Order) => ({ person });

class Receipts {
  @EmailHandler(paid, { name: 'receipt', recipient })
  compose() {
    return { to: 'ada@example.com', subject: 'Paid', text: 'Paid.' };
  }
}

/** One handler for each option that has its own statements. */
function handlers(app: () => INestApplication): Type[] {
  const failUnlessRetried = (_: Order, { attempt }: { attempt: number }) =>
    attempt === 1 ? failed('broken') : undefined;
  return [
    handlerOf(paid, { name: 'plain', recipient }, (_, { delivery }) =>
      app().get(DeliveryOperations).setOutput(delivery, { done: true }),
    ),
    handlerOf(paid, { name: 'transactional', transactional: true }, async (order) => {
      await app().get(DeliveryRecorder).emit(followed(order));
    }),
    handlerOf(paid, { name: 'ordered', orderingKey: byPerson, transactional: true }),
    handlerOf(paid, { name: 'latest', latestOnly: byPerson, recipient, delay: 50 }),
    handlerOf(paid, { name: 'tenants', tenant: byPerson }),
    handlerOf(paid, { name: 'tenant-rates', tenant: () => 'large', perSecondPerTenant: 15 }),
    handlerOf(paid, { name: 'limited', priority: () => 2, globalConcurrency: 5, perSecond: 1_000 }),
    handlerOf(paid, { name: 'flaky', retry: [20, 20] }, (_, { attempt }) => {
      if (attempt === 1) throw new Error('Once.');
    }),
    handlerOf(followed, { name: 'follower' }),
    handlerOf(viewed, { name: 'batch', batchSize: 100, batchRetries: false, recipient } as never),
    handlerOf(viewed, {
      name: 'batch-in-transaction',
      batchSize: 100,
      batchRetries: false,
      transactional: true,
    } as never),
    handlerOf(imported, { name: 'keys', orderingKey: byId }),
    handlerOf(imported, { name: 'latest-keys', latestOnly: byId, recipient, delay: '1h' }),
    handlerOf(paid, { name: 'until-ended', dedupeKey: byPerson, dedupeUntil: 'ended' }),
    handlerOf(broke, { name: 'broken' }, failUnlessRetried),
    handlerOf(broke, { name: 'broken-keys', orderingKey: byId }, failUnlessRetried),
    handlerOf(idled, { name: 'paused' }),
    handlerOf(gaveUp(broke, 'broken'), { name: 'apology' }),
    handlerOf(emailSent(queuedEmail, 'email-queue'), { name: 'sent' }),
    handlerOf(scheduled('0 0 29 2 *'), { name: 'tick' }),
    handlerOf(received('shop'), { name: 'inbox', transactional: true }),
  ];
}

/**
 * Starts an application that uses every feature that runs statements. It has few connections and keeps them, so that
 * the plans which they have cached are still in use after the tables have grown.
 */
export async function startShop(url: string, receiverUrl: string): Promise<INestApplication> {
  const destination = WebhookDestination.loopbackTest(receiverUrl);
  const config = new WebhookConfig({ namespace: 'school', destination, quota: 100 });
  const module = await compileApp({
    providers: [Parcels, Receipts, ...handlers(() => app)],
    imports: [
      TypeOrmModule.forRoot({
        type: 'postgres',
        url,
        applicationName: shopConnections,
        poolSize: 2,
        extra: { idleTimeoutMillis: 0 },
      }),
      DeliveriesModule.forRoot({
        poolSize: 1,
        pollInterval: 500,
        cleanUpInterval: false,
        errorDetails: true,
        logAttempts: 'none',
        metrics: { registry: new Registry() },
        channels: { webhooks: { retry: [20] } },
        admin: {
          guards: [{ canActivate: () => true }],
          isOperator: () => true,
          actor: () => 'ada',
          canSeePayload: () => true,
        },
      }),
      WebhooksModule.forRoot({
        keyring: newKeyring(),
        eventTypes,
        http: { testMode: true },
        receive: { shop: { broker: true } },
        outboxes: [{ config, signingKey: newSigningKey() }],
      }),
      WebhookPortalModule.forRoot({ name: 'Shop', baseUrl: new URL(receiverUrl).origin }),
      EmailModule.forRoot({
        encryptionKeys: `1:${Buffer.alloc(32, 1).toString('base64')}`,
        from: { name: 'Shop', address: 'shop@example.com' },
        transport: nodemailerTransport(createTransport({ jsonTransport: true })),
      }),
    ],
  });
  const app: INestApplication = module.createNestApplication();
  await app.listen(0, '127.0.0.1');
  return app;
}
