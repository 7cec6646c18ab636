import { MailerModule } from '@nestjs-modules/mailer';
import { Injectable, type ModuleMetadata, type Type } from '@nestjs/common';
import { DeliveryChannel, type DeliveryEvent, deliveryEvent, DeliveryHandler, type PayloadOf } from 'nest-deliveries';
import { BrokerChannel, rabbitMq } from 'nest-deliveries/brokers';
import { EmailHandler, EmailModule } from 'nest-deliveries/email';
import { eventType, received, WebhookKeyring, WebhooksModule } from 'nest-deliveries/webhooks';
import type { TestOptions } from '../../support/deliveries-app';

export const orderPaid = deliveryEvent<{ order: number }>('order_paid');
export const orderShipped = deliveryEvent<{ order: number }>('order_shipped');
export const orderArchived = deliveryEvent<{ order: number }>('order_archived');
type Order = PayloadOf<typeof orderPaid>;

export const stripeSecret = 'whsec_of_the_shop';

/** The orders for which each handler throws. */
export const bugs: Partial<Record<'crm' | 'ledger', (order: number) => boolean>> = {};

@Injectable()
class Handlers {
  @DeliveryHandler(orderPaid, { name: 'crm' })
  crm({ order }: Order): void {
    if (bugs.crm?.(order)) throw new TypeError('a bug');
  }

  @DeliveryHandler(orderPaid, { name: 'ledger', orderingKey: ({ order }) => `account ${order % 2}` })
  ledger({ order }: Order): void {
    if (bugs.ledger?.(order)) throw new RangeError('a bug');
  }

  @DeliveryHandler(received('stripe', 'invoice.paid'), { name: 'credits' })
  credits(): void {}

  @DeliveryHandler(received('warehouse'), { name: 'stock' })
  stock(): void {}

  @EmailHandler(orderPaid, { name: 'receipt' })
  receipt({ order }: Order) {
    return { to: 'ada@example.com', subject: `Order ${order}`, text: 'Thank you' };
  }
}

@Injectable()
export class Archive {
  @DeliveryHandler(orderArchived, { name: 'archive' })
  archive(): void {}
}

export interface Servers {
  readonly database: string;
  readonly keys: string;
  readonly relayPort: number;
  readonly brokerPort: number;
}

/**
 * What all processes of the shop have.
 *
 * @param consumes whether the warehouse's messages come from the broker
 */
export function shopOf(
  { keys, relayPort, brokerPort }: Servers,
  consumes = false,
): { providers: Type[]; options: TestOptions & Required<Pick<ModuleMetadata, 'imports'>> } {
  const url = `amqp://127.0.0.1:${brokerPort}`;

  @DeliveryChannel({ name: 'bus', maxAge: '1d' })
  class Bus extends BrokerChannel {
    constructor() {
      super(rabbitMq({ url, exchange: 'amq.topic' }));
    }

    deliveries(event: DeliveryEvent) {
      return orderShipped.is(event) ? [{ destination: 'order.shipped', payload: event.payload }] : [];
    }
  }

  const imports = [
    MailerModule.forRoot({
      transport: { host: '127.0.0.1', port: relayPort, auth: { user: 'shop', pass: 'secret' } },
      defaults: { from: 'shop@example.com' },
    }),
    EmailModule.forRoot({ probeInterval: '1h' }),
    WebhooksModule.forRoot({
      keyring: WebhookKeyring.from(keys),
      eventTypes: { 'order.paid': eventType<Order>({ description: 'An order was paid', example: { order: 1 } }) },
      http: { testMode: true },
      receive: {
        stripe: { stripe: [stripeSecret], path: 'hooks/stripe' },
        warehouse: consumes ? { from: rabbitMq({ url, queue: 'stock' }) } : { broker: true },
      },
    }),
  ];
  // Retries come only when the test moves the clock, and no lease ends then.
  const retry = Array.from({ length: 20 }, () => '90s' as const);
  const options = { imports, retry, lease: '10m', sendTimeout: '30s', logAttempts: 'none' } as const;
  return { providers: [Handlers, Bus], options };
}
