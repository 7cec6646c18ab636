import { randomUUID } from 'node:crypto';
import type { WebhookKeyring } from 'nest-deliveries/webhooks';
import { NIL, v7 as uuidv7 } from 'uuid';
import { orderEmailChannel } from '../mail/order-email.channel';
import { type OrderEventType, orderSubject } from '../webhooks/event-types';
import { randomItem, pickRandom, type Customer, refundedShare } from './customers';
import { randomStore, type Reply, type Store, type StoreEndpoint, tenantOf, unavailable } from './stores';

const secondMs = 1_000;
const minuteMs = 60 * secondMs;
const hourMs = 60 * minuteMs;

/** The library's delays between the attempts of a webhook, as far as they fit in a day. */
const retryDelaysMs = [5 * secondMs, 5 * minuteMs, 30 * minuteMs, 2 * hourMs, 5 * hourMs, 10 * hourMs, 14 * hourMs];

/** A time in which a store answered 503. */
export interface Outage {
  readonly tenant: string;
  readonly since: number;
  /** When the outage ended, or undefined if it continues. */
  readonly until?: number;
}

/**
 * Returns the simulated outages. Hooli has been down since 06:12, or for three hours if that is too recent or too long
 * ago. Acme was down last night.
 */
export function outagesBefore(now: number): Outage[] {
  const lastTimeOfDay = (hours: number, minutes: number): number => {
    const time = new Date(now).setHours(hours, minutes, 0, 0);
    return time > now ? time - 24 * hourMs : time;
  };
  const morning = lastTimeOfDay(6, 12);
  const isRecent = now - morning > hourMs && now - morning < 17 * hourMs;
  const night = lastTimeOfDay(2, 5);
  return [
    { tenant: tenantOf('Hooli'), since: isRecent ? morning : now - 3 * hourMs },
    ...(now - night > 4 * hourMs ? [{ tenant: tenantOf('Acme'), since: night, until: night + 30 * minuteMs }] : []),
  ];
}

/** Rows of the tables, with times in ISO format. */
export type HistoryRows = Record<
  'orders' | 'notifications' | 'events' | 'subjects' | 'deliveries' | 'failures' | 'messages' | 'requests',
  object[]
>;

/** The customers, outages and keys from which the history is generated. */
export interface HistoryInput {
  readonly customers: readonly Customer[];
  readonly outages: readonly Outage[];
  readonly keyring: WebhookKeyring;
  /** The number of the first generated order. */
  readonly firstNumber: number;
}

type DeliveryRow = { readonly id: string } & Readonly<Record<string, unknown>>;

interface Order {
  readonly number: number;
  readonly item: string;
}

/** Invents the orders between two times, and the outcomes of their messages. */
export class SimulatedHistory {
  readonly rows: HistoryRows = {
    orders: [],
    notifications: [],
    events: [],
    subjects: [],
    deliveries: [],
    failures: [],
    messages: [],
    requests: [],
  };

  constructor(
    from: number,
    private readonly now: number,
    private readonly input: HistoryInput,
  ) {
    let number = input.firstNumber;
    for (let at = from + orderIntervalMs(from); at < now - 5 * secondMs; at += orderIntervalMs(at)) {
      this.addOrder({ number, item: randomItem() }, Math.floor(at));
      number += 1;
    }
  }

  private addOrder(order: Order, at: number): void {
    const customer = pickRandom(this.input.customers);
    const store = randomStore();
    const steps = [
      { status: 'placed', at } as const,
      { status: 'shipped', at: at + 4 * minuteMs } as const,
      ...(Math.random() < refundedShare ? [{ status: 'refunded', at: at + 20 * minuteMs } as const] : []),
    ].filter((step) => step.at < this.now - 5 * secondMs);
    const { status } = steps.at(-1)!;
    this.rows.orders.push({
      ...order,
      account_id: customer.accountId,
      store: store.tenant,
      status,
      placed_at: iso(at),
    });
    this.addConfirmation(customer, order, at);
    for (const step of steps) this.addWebhook(store, `order.${step.status}`, order, step.at);
  }

  private addConfirmation({ accountId, addressId, handle, email }: Customer, order: Order, at: number): void {
    const notification = { id: randomUUID(), kind: 'order_placed', data: order };
    this.rows.notifications.push({ ...notification, account_id: accountId, created_at: iso(at) });
    const event = this.addEvent(
      'order_placed',
      { ...order, accountId, notifications: [{ id: notification.id, accountId }] },
      at,
      [
        {
          id: uuidv7({ msecs: at }),
          channel: orderEmailChannel,
          destination: `account ${accountId}, address ${addressId}`,
          recipient: { accountId },
          lane: '',
          tenant: '',
          payload: { is: 'notification', to: email, handle, notification },
          status: 'succeeded',
          attempts: 1,
          due_at: iso(at),
          settled_at: iso(at + 40 + Math.random() * 80),
        },
      ],
    );
    this.rows.subjects.push({ event_id: event, delivery_id: NIL, kind: 'subject', name: orderSubject(order) });
  }

  private addWebhook({ tenant, endpoints }: Store, type: OrderEventType, order: Order, at: number): void {
    const message = uuidv7({ msecs: at });
    const deliveries = endpoints.map((endpoint, index) => {
      const id = index === 0 ? message : uuidv7({ msecs: at });
      const where = { channel: 'webhooks', destination: `endpoint ${endpoint.id}`, lane: endpoint.id, tenant };
      return { id, ...where, payload: { message }, ...this.addAttempts(endpoint, { message, id, type }, at) };
    });
    const body = Buffer.from(JSON.stringify({ type, timestamp: new Date(at), data: order }));
    this.rows.messages.push({
      tenant,
      id: message,
      type,
      subject: orderSubject(order),
      deliveries: deliveries.map(({ id }) => id),
      body: `\\x${this.input.keyring.sealBytes(['webhook', tenant, message], body).toString('hex')}`,
    });
    this.addEvent('delivery_enqueued', { channel: 'webhooks' }, at, deliveries);
  }

  /**
   * Simulates the attempts of a webhook delivery, and adds their rows.
   *
   * @returns the columns of the delivery that hold its outcome
   */
  private addAttempts(
    endpoint: StoreEndpoint,
    { message, id, type }: { message: string; id: string; type: OrderEventType },
    createdAt: number,
  ): object {
    let at = createdAt + 5;
    let attempts = 0;
    let error: string | null = null;
    while (at < this.now - 4 * secondMs) {
      const { status, delayMs } = this.replyAt(at, endpoint, type);
      const started_at = iso(at);
      const ended_at = iso(at + delayMs);
      attempts += 1;
      this.rows.requests.push({ endpoint_id: endpoint.id, message_id: message, started_at, duration: delayMs, status });
      if (status === 200) return { status: 'succeeded', attempts, due_at: started_at, settled_at: ended_at };
      error = String(status);
      this.rows.failures.push({ delivery_id: id, number: attempts, started_at, ended_at, outcome: 'retried', error });
      at += retryDelaysMs[attempts - 1]!;
    }
    return { status: 'pending', attempts, due_at: iso(at), last_error: error };
  }

  private replyAt(at: number, endpoint: StoreEndpoint, type: OrderEventType): Reply {
    const isDown = this.input.outages.some(
      ({ tenant, since, until = Infinity }) => tenant === endpoint.tenant && at >= since && at < until,
    );
    return isDown ? unavailable() : endpoint.reply(type);
  }

  /**
   * Adds the rows of an event and its deliveries.
   *
   * @returns the event's id
   */
  private addEvent(type: string, payload: object, at: number, deliveries: readonly DeliveryRow[]): string {
    const id = uuidv7({ msecs: at });
    const time = iso(at);
    const deliveryIds = deliveries.map((delivery) => delivery.id);
    this.rows.events.push({ id, type, payload, occurred_at: time, delivery_ids: deliveryIds });
    for (const delivery of deliveries) {
      this.rows.deliveries.push({ ...delivery, event_id: id, created_at: time, waiting_since: time });
    }
    return id;
  }
}

/** Returns a random time until the next order. Most orders come in the afternoon. */
function orderIntervalMs(at: number): number {
  const perHour = 100 + 50 * Math.sin(((new Date(at).getHours() - 9) / 24) * 2 * Math.PI);
  return (hourMs / perHour) * (0.2 + Math.random() * 1.6);
}

const iso = (time: number): string => new Date(time).toISOString();
