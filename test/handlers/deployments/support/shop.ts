import type { Type } from '@nestjs/common';
import { deliveryEvent, DeliveryHandler, type Handling } from 'nest-deliveries';
import type { Pool, PoolClient } from 'pg';

/** The payload of every event. */
export interface Fact {
  /** Its place in the history. */
  readonly id: number;
  /** An account, a product or a task. */
  readonly key: string;
  readonly person: string;
  /** The time of a reminder, in hours since the history began. Null calls it off. */
  readonly at?: number | null;
}

export const events = {
  paid: deliveryEvent<Fact>('paid'),
  refunded: deliveryEvent<Fact>('refunded'),
  listed: deliveryEvent<Fact>('listed'),
  hidden: deliveryEvent<Fact>('hidden'),
  reminder_set: deliveryEvent<Fact>('reminder_set'),
};

export type EventType = keyof typeof events;
export type Version = 1 | 2;

export const addedInVersion2: readonly EventType[] = ['refunded', 'hidden'];

/** Each handler appends to the table with its name. */
export const handlerNames = ['receipts', 'points', 'ledger', 'catalog', 'reminders'] as const;
export type HandlerName = (typeof handlerNames)[number];

/** The handlers with a `recipient`, whose rows the shop deletes with the person. */
export const personal: readonly HandlerName[] = ['receipts', 'points', 'reminders'];

export const tablesSql = handlerNames
  .map((name) => `CREATE TABLE ${name} (nth serial, id integer, key text, person text)`)
  .join(';');

/** What the handlers need from their process. */
export interface Surroundings {
  readonly pool: Pool;
  /** Converts `Fact.at`. */
  readonly dateOf: (hour: number) => Date;
  readonly afterWrite: () => Promise<void>;
}

export function handlersOf(version: Version, { pool, dateOf, afterWrite }: Surroundings): Type {
  const on = (...types: EventType[]) =>
    types.filter((type) => version === 2 || !addedInVersion2.includes(type)).map((type) => events[type]);
  const recipient = ({ person }: Fact) => ({ person });
  const byKey = ({ key }: Fact) => key;
  const notBefore = ({ at }: Fact) => (typeof at === 'number' ? dateOf(at) : new Date());
  async function write(table: HandlerName, { id, key, person }: Fact, client: Pool | PoolClient = pool): Promise<void> {
    await client.query(`INSERT INTO ${table} (id, key, person) VALUES ($1, $2, $3)`, [id, key, person]);
    await afterWrite();
  }

  class Handlers {
    @DeliveryHandler(events.paid, { name: 'receipts', recipient })
    receipts(fact: Fact) {
      return write('receipts', fact);
    }

    @DeliveryHandler(events.paid, { name: 'points', recipient, transactional: true })
    points(fact: Fact, { tx }: Handling<PoolClient>) {
      return write('points', fact, tx);
    }

    @DeliveryHandler(on('paid', 'refunded'), { name: 'ledger', orderingKey: byKey, transactional: true })
    ledger(fact: Fact, { tx }: Handling<PoolClient>) {
      return write('ledger', fact, tx);
    }

    @DeliveryHandler(on('listed', 'hidden'), { name: 'catalog', latestOnly: byKey })
    catalog(fact: Fact) {
      return write('catalog', fact);
    }

    @DeliveryHandler(events.reminder_set, { name: 'reminders', recipient, latestOnly: byKey, notBefore })
    async reminders(fact: Fact) {
      if (fact.at !== null) await write('reminders', fact);
    }
  }
  return Handlers;
}
