import { Injectable } from '@nestjs/common';
import { DeliveryRecorder } from 'nest-deliveries';
import { Webhooks } from 'nest-deliveries/webhooks';
import { DataSource, type EntityManager } from 'typeorm';
import { Notifier } from '../notifications/notifier';
import { type EventTypes, type OrderEventType, orderSubject } from '../webhooks/event-types';
import { type Order, orderPlaced } from './order-placed';

export interface NewOrder {
  /** An order number from `reserveNumber`. Default: the next one. */
  readonly number?: number;
  readonly accountId: string;
  readonly item: string;
  /** The tenant of the store that sells the item. */
  readonly store?: string;
  /** The subject that all orders of a rush share. */
  readonly rush?: string;
}

interface StoredOrder extends Order {
  readonly accountId: string;
  readonly store: string | null;
}

const orderColumns = 'number, item, account_id AS "accountId", store';
const nextNumberSql = `nextval(pg_get_serial_sequence('orders', 'number'))::integer`;

@Injectable()
export class OrdersService {
  constructor(
    private readonly recorder: DeliveryRecorder,
    private readonly notifier: Notifier,
    private readonly webhooks: Webhooks<EventTypes>,
    private readonly dataSource: DataSource,
  ) {}

  /** Reserves the number for an order that will be placed once it has been paid. */
  async reserveNumber(): Promise<number> {
    const [{ number }] = await this.dataSource.query<[{ number: number }]>(`SELECT ${nextNumberSql} AS number`);
    return number;
  }

  /**
   * Saves orders together with the messages that they cause: a confirmation by email, a notification of every partner,
   * and webhooks.
   */
  place(orders: readonly NewOrder[]): Promise<Order[]> {
    return this.recorder.transaction(async (tx) => {
      const placed: StoredOrder[] = [];
      for (const { number: reserved, accountId, item, store, rush } of orders) {
        const [order] = await tx.query<[StoredOrder]>(
          `INSERT INTO orders (number, account_id, item, store) VALUES (coalesce($1, ${nextNumberSql}), $2, $3, $4) RETURNING ${orderColumns}`,
          [reserved, accountId, item, store],
        );
        const { number } = order;
        await this.notifier.record(tx, orderPlaced({ number, accountId, item, rush }), [
          { accountId, kind: 'order_placed', data: { number, item } },
        ]);
        placed.push(order);
      }
      await this.publish(tx, 'order.placed', placed);
      return placed.map(({ number, item }) => ({ number, item }));
    });
  }

  /** Changes the status of an order, together with its webhooks. Does nothing if it has this status already. */
  changeStatus(number: number, status: 'shipped' | 'refunded'): Promise<void> {
    return this.recorder.transaction(async (tx) => {
      const [changed] = await tx.query<[StoredOrder[], number]>(
        `UPDATE orders SET status = $2 WHERE number = $1 AND status <> $2 RETURNING ${orderColumns}`,
        [number, status],
      );
      await this.publish(tx, `order.${status}`, changed);
    });
  }

  /** Publishes a webhook about each order to the endpoints of its store and of its buyer. */
  private async publish(tx: EntityManager, type: OrderEventType, orders: readonly StoredOrder[]): Promise<void> {
    const messages = orders.flatMap(({ number, item, accountId, store }) =>
      (store === null ? [accountId] : [store, accountId]).map((tenant) => ({
        tenant,
        type,
        subject: orderSubject({ number }),
        data: { number, item },
      })),
    );
    await this.webhooks.publish(tx, messages);
  }
}
