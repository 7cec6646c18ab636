import { Injectable } from '@nestjs/common';
import {
  DeliveryChannel,
  type DeliveryDraft,
  type DeliveryEvent,
  deliveryEvent,
  DeliveryHandler,
  DeliveryRecorder,
  type Handling,
  type PayloadOf,
  succeeded,
} from 'nest-deliveries';
import { BrokerChannel } from 'nest-deliveries/brokers';
import { email, emailAddress, EmailChannel, emailChannel, EmailHandler, EmailModule } from 'nest-deliveries/email';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { received, WebhookInbox, Webhooks, WebhooksModule } from 'nest-deliveries/webhooks';
import type { EntityManager } from 'typeorm';
import { type DashboardApp, startDashboardApp } from '../../../support/operators/dashboard-app';
import { from, receipt, templates } from '../../../support/channels/email-kinds';
import { startMailSink } from '../../../support/mail-sink';
import { startTestReceiver, type TestReceiver } from '../../../support/receiver';
import { catalogOf } from '../../../support/webhooks/sender-app';
import { newKeyring } from '../../../support/webhooks/webhooks-app';

interface Order {
  readonly orderId: string;
  /** The tenant that gets the order's webhooks. Default: `acme`. */
  readonly customer?: string;
}

export const orderPaid = deliveryEvent<Order>('order_paid', { subject: (event) => event.orderId });
/** It has no subject, so only its cause ties it to an order. */
const parcelPacked = deliveryEvent('parcel_packed');
export const stockCounted = deliveryEvent<{ shelf: string }>('stock_counted');
const payment = received<Order>('stripe', 'payment_intent.succeeded');

const letter = () =>
  email(receipt, emailAddress('ada@example.com'), {
    customer: 'Ada',
    message: 'Thanks.',
    link: 'https://shop.example/',
    items: [],
  });

@Injectable()
class Handlers {
  constructor(
    private readonly recorder: DeliveryRecorder,
    private readonly webhooks: Webhooks<ReturnType<typeof catalogOf>>,
  ) {}

  @DeliveryHandler(payment, { name: 'payments', transactional: true, orderingKey: ({ orderId }) => `pay-${orderId}` })
  async pay({ orderId, customer }: Order, { tx }: Handling<EntityManager>) {
    await this.recorder.record(tx, orderPaid({ orderId, ...(customer && { customer }) }));
    const tenant = customer ?? 'acme';
    await this.webhooks.publish(tx, { tenant, type: 'order.paid', subject: orderId.slice(0, 255), data: {} });
  }

  @DeliveryHandler(orderPaid, { name: 'warehouse', transactional: true })
  async pack({ customer = 'acme' }: Order, { tx }: Handling<EntityManager>) {
    await this.recorder.record(tx, parcelPacked());
    await this.webhooks.publish(tx, { tenant: customer, type: 'parcel.packed', data: {} });
  }

  @DeliveryHandler(orderPaid, { name: 'loyalty', retry: { first: '1h', max: '1h' } })
  reward({ orderId }: PayloadOf<typeof orderPaid>) {
    if (orderId === 'ord_123') throw new TypeError('The account has no points.');
  }

  @DeliveryHandler(stockCounted, { name: 'stock', orderingKey: ({ shelf }) => shelf })
  count() {}

  @EmailHandler(orderPaid, { name: 'receipt' })
  receipt() {
    return letter();
  }
}

@DeliveryChannel(emailChannel)
export class Emails extends EmailChannel {
  deliveries(event: DeliveryEvent): DeliveryDraft[] {
    return parcelPacked.is(event) ? [{ destination: 'account 42', payload: {} }] : [];
  }

  message() {
    return letter();
  }
}

@DeliveryChannel({ name: 'bus', maxAge: '1d' })
class Bus extends BrokerChannel {
  constructor() {
    const nothing = async (): Promise<void> => undefined;
    super({ name: 'bus', address: 'memory', publish: async () => succeeded(), check: nothing, close: nothing });
  }

  deliveries(event: DeliveryEvent): DeliveryDraft[] {
    return orderPaid.is(event) ? [{ destination: 'orders.paid', payload: event.payload }] : [];
  }
}

/** An application in which a payment leads to handlers, emails, webhooks and a broker's message. Only `drain` sends. */
export interface Shop extends Omit<DashboardApp, 'record'> {
  readonly webhooks: Webhooks<ReturnType<typeof catalogOf>>;
  /** Of the endpoint of the customer `acme`. */
  readonly endpointUrl: string;
  /** Sets how that endpoint answers. */
  readonly answer: TestReceiver['answer'];
  /** Stores Stripe's message, and sends all that follows from it. */
  pay(orderId: string, eventId: string, customer?: string): Promise<void>;
  record(events: DeliveryEvent[]): Promise<unknown>;
  drain(): Promise<unknown>;
}

/** @param options.hasEndpoint an earlier start has created the endpoint of `acme` */
export async function startShop(databaseUrl: string, { hasEndpoint = false } = {}): Promise<Shop> {
  const [sink, receiver] = await Promise.all([startMailSink(), startTestReceiver()]);
  const imports = [
    WebhooksModule.forRoot({
      keyring: newKeyring(),
      eventTypes: catalogOf('order.paid', 'parcel.packed'),
      http: { testMode: true },
      receive: { stripe: { stripe: ['whsec_ofTheseTests'] } },
    }),
    EmailModule.forRoot({ url: sink.url, from, kinds: [receipt], templates }),
    DeliveriesTestingModule,
  ];
  const deliveries = { imports, sendTimeout: '30s', lease: '40s', logAttempts: 'none' } as const;
  const app = await startDashboardApp(databaseUrl, { deliveries, providers: [Handlers, Emails, Bus] });
  const [webhooks, recorder] = [app.nest.get<Shop['webhooks']>(Webhooks), app.nest.get(DeliveryRecorder)];
  if (!hasEndpoint) await webhooks.of('acme').create({ url: receiver.url, description: 'ERP' });
  const drain = () => app.nest.get(DeliveriesTester).drain();
  return {
    ...app,
    webhooks,
    endpointUrl: receiver.url,
    answer: (next) => receiver.answer(next),
    drain,
    record: (events) => recorder.transaction((tx) => recorder.record(tx, events)),
    pay: async (orderId, id, customer) => {
      const body = Buffer.from(JSON.stringify({ type: 'payment_intent.succeeded', orderId, customer }));
      await app.nest.get(WebhookInbox).store({ source: 'stripe', id, body });
      await drain();
    },
    close: async () => {
      await app.close();
      receiver.close();
      await sink.close();
    },
  };
}
