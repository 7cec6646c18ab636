// The part of the shop that uses handlers, the inbox, a broker and ordered endpoints. It runs on d05b1c9e and later, so code that also
// runs on earlier releases must load it on demand.
import { Injectable, type Type } from '@nestjs/common';
import {
  DeliveryChannel,
  type DeliveryEvent,
  deliveryEvent,
  DeliveryHandler,
  type Handling,
  type Outcome,
  succeeded,
} from 'nest-deliveries';
import { BrokerChannel } from 'nest-deliveries/brokers';
import { received, WebhookInbox, WebhookReceivers, Webhooks } from 'nest-deliveries/webhooks';
import { createHmac } from 'node:crypto';
import { DataSource, type EntityManager } from 'typeorm';
import { fixedOrigin } from './fixed-origin';
import type { Message, Secrets } from './fixture';
import type { Shop } from './shop';

/** Notes with the same key keep their order, wherever order was asked for. */
export interface Note {
  readonly key: string;
  readonly text: string;
}

/** Handlers and the broker write what they get into this table, so that it shows the order across processes. */
export const effectsTable =
  'CREATE TABLE effects (nth serial, receiver text, id text, content text, pid integer NOT NULL)';
export const effectsSql = 'SELECT receiver AS "to", id, content FROM effects ORDER BY nth';

/** What gets a note that was recorded, and one that was stored in the inbox. */
export const ofEvents = ['bus', 'points', 'search', 'timeline'];
export const ofInbox = ['credits', 'history', 'issues'];
export const unordered = ['search', 'issues'];

const orderPaid = deliveryEvent<Note>('order_paid');
const orderingKey = ({ key }: Note): string => key;
const secret = 'whsec_test';

export const senders = { stripe: { stripe: [secret] }, github: { github: [secret] }, orders: { broker: true } };

/** @param instead an outcome that replaces the effect of a text */
export function backOffice(
  instead: (text: string) => Outcome | Promise<Outcome> | undefined = () => undefined,
): Type[] {
  async function write(to: Pick<EntityManager, 'query'>, receiver: string, id: string, { text }: Note) {
    const outcome = await instead(text);
    if (outcome) return outcome;
    const values = [receiver, id, text, process.pid];
    await to.query('INSERT INTO effects (receiver, id, content, pid) VALUES ($1, $2, $3, $4)', values);
    return succeeded();
  }

  @Injectable()
  class Handlers {
    constructor(private readonly dataSource: DataSource) {}

    @DeliveryHandler(orderPaid, { name: 'search', recipient: ({ key }) => ({ account: key }) })
    search(note: Note, { delivery }: Handling) {
      return write(this.dataSource, 'search', delivery.id, note);
    }

    @DeliveryHandler(orderPaid, { name: 'timeline', orderingKey })
    timeline(note: Note, { delivery }: Handling) {
      return write(this.dataSource, 'timeline', delivery.id, note);
    }

    @DeliveryHandler(orderPaid, { name: 'points', transactional: true, orderingKey })
    points(note: Note, { delivery, tx }: Handling<EntityManager>) {
      return write(tx, 'points', delivery.id, note);
    }

    @DeliveryHandler(received<Note>('stripe', 'invoice.paid'), { name: 'credits', transactional: true, orderingKey })
    credits(note: Note, { delivery, tx }: Handling<EntityManager>) {
      return write(tx, 'credits', delivery.id, note);
    }

    @DeliveryHandler(received<Note>('github', 'issues'), { name: 'issues' })
    issues(note: Note, { delivery }: Handling) {
      return write(this.dataSource, 'issues', delivery.id, note);
    }

    @DeliveryHandler(received<Note>('orders'), { name: 'history' })
    history(note: Note, { delivery }: Handling) {
      return write(this.dataSource, 'history', delivery.id, note);
    }
  }

  // What a broker channel stores doesn't depend on the broker. This one needs no server.
  @DeliveryChannel({ name: 'bus', maxAge: '1d', sendTimeout: '5m', lease: '10m', retry: { first: '20m', max: '20m' } })
  class Bus extends BrokerChannel {
    constructor(dataSource: DataSource) {
      super({
        name: 'table',
        address: 'effects',
        publish: ({ id, body }) => write(dataSource, 'bus', id, JSON.parse(body)),
        check: () => Promise.resolve(),
        close: () => Promise.resolve(),
      });
    }

    deliveries(event: DeliveryEvent) {
      if (!orderPaid.is(event)) return [];
      return [{ destination: 'orders.paid', payload: event.payload, orderingKey: event.payload.key }];
    }
  }

  return [Handlers, Bus];
}

export const record = ({ recorder }: Shop, note: Note): Promise<unknown> =>
  recorder.transaction((tx) => recorder.record(tx, orderPaid(note)));

/** Stores a note as a message of each sender, and returns their states. The same note makes the same messages. */
export async function store({ module }: Shop, note: Note): Promise<string[]> {
  const id = `${note.key}/${note.text}`;
  const body = Buffer.from(JSON.stringify({ id, type: 'invoice.paid', action: 'opened', ...note }));
  const hmac = (prefix: string): string => createHmac('sha256', secret).update(prefix).update(body).digest('hex');
  const verified = (source: string, headers: Record<string, string>) =>
    module.get(WebhookReceivers).get(source).verify(Object.entries(headers).flat(), body);
  const now = Math.floor(Date.now() / 1_000);
  const messages = [
    verified('stripe', { 'Stripe-Signature': `t=${now},v1=${hmac(`${now}.`)}` }),
    verified('github', {
      'X-Hub-Signature-256': `sha256=${hmac('')}`,
      'X-GitHub-Event': 'issues',
      'X-GitHub-Delivery': hmac('guid').replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*/, '$1-$2-$3-$4-$5'),
    }),
    { source: 'orders', id, kind: 'orders.changed', body, orderingKey: note.key },
  ];
  const states: string[] = [];
  for (const message of messages) {
    states.push((await module.get(WebhookInbox).store(message)).state);
  }
  return states;
}

/** Gives a tenant an ordered endpoint at `/hooks/<tenant>`. */
export async function createOrdered({ module }: Shop, tenant: string): Promise<Secrets> {
  const endpoint = { url: `${fixedOrigin}/hooks/${tenant}`, eventTypes: ['sale'], ordered: true };
  return (await module.get(Webhooks).of(tenant).create(endpoint)).secrets;
}

/** The note's key is the subject. */
export async function publish({ module, recorder }: Shop, tenant: string, { key, text }: Note): Promise<Message> {
  const content = JSON.stringify({ text });
  const message = { tenant, type: 'sale', subject: key, body: Buffer.from(content) };
  const { id } = await recorder.transaction((tx) => module.get(Webhooks).publish(tx, message));
  return { to: `/hooks/${tenant}`, id: id!, content };
}

/**
 * Stores a note in the inbox. If it is new there, also records it, and publishes it to the tenant `ordered`. Returns
 * the inbox's states.
 */
export async function submit(shop: Shop, note: Note): Promise<string[]> {
  const states = await store(shop, note);
  if (states.includes('stored')) await Promise.all([record(shop, note), publish(shop, 'ordered', note)]);
  return states;
}
