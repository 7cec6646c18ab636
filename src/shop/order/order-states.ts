import { Injectable } from '@nestjs/common';
import { DeliveryOperations, type MessageDelivery } from 'nest-deliveries';
import { DataSource } from 'typeorm';
import { orderSubject } from '../../webhooks/event-types';
import type { Invoice } from '../invoices';
import { StoreServers } from '../store-servers';

interface StoredOrder {
  readonly number: number;
  readonly item: string;
  readonly customer: string;
  /** The tenant of its store. Null for an order of the API. */
  readonly store: string | null;
  /** The customer's loyalty points for all orders. */
  readonly points: number;
}

/** An order, and the deliveries that placing it has caused. Those of the simulated history have no handlers. */
export interface OrderState extends StoredOrder {
  readonly email: MessageDelivery | undefined;
  readonly invoice: MessageDelivery | undefined;
  readonly writtenInvoice: Invoice | null;
  readonly loyalty: MessageDelivery | undefined;
  readonly webhooks: readonly MessageDelivery[];
  readonly isStoreDown: boolean;
}

const orderSql = `
SELECT o.number, o.item, o.store, initcap(a.handle) AS customer, coalesce(l.points, 0) AS points
  FROM orders o JOIN accounts a ON a.id = o.account_id LEFT JOIN loyalty l USING (account_id)
 WHERE o.number = $1`;

/** Reads what has happened to an order, from its story. */
@Injectable()
export class OrderStates {
  constructor(
    private readonly dataSource: DataSource,
    private readonly operations: DeliveryOperations,
    private readonly servers: StoreServers,
  ) {}

  /** Returns undefined if there is no such order. */
  async read(number: number): Promise<OrderState | undefined> {
    const subject = orderSubject({ number });
    // The story comes first, so that the points include those that it calls added.
    const { entries } = await this.operations.story(subject);
    const [order] = await this.dataSource.query<StoredOrder[]>(orderSql, [number]);
    if (!order) return undefined;
    const deliveriesOf = (title: string): MessageDelivery[] =>
      entries
        .filter((entry) => entry.title === title && entry.subject === subject)
        .flatMap(({ deliveries }) => deliveries.filter(({ isLatest }) => isLatest));
    const placed = deliveriesOf('order_placed');
    const invoice = placed.find(({ receiver }) => receiver.lane === 'invoice');
    const hasInvoice = invoice?.status === 'succeeded' && !invoice.isDeleted;
    return {
      ...order,
      email: placed.find(({ receiver }) => receiver.channel.endsWith('email')),
      invoice,
      writtenInvoice: hasInvoice ? ((await this.operations.show(invoice.id)).output as Invoice | null) : null,
      loyalty: placed.find(({ receiver }) => receiver.lane === 'loyalty'),
      webhooks: deliveriesOf('order.placed'),
      isStoreDown: order.store !== null && this.servers.isDown(order.store),
    };
  }
}
