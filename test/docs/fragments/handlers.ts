import { type BatchHandling, deliveryEvent, DeliveryHandler, type Handling, type PayloadOf } from 'nest-deliveries';
import { Column, Entity, type EntityManager, PrimaryGeneratedColumn } from 'typeorm';
import { DeliveriesModule, failed, postponed, succeeded } from 'nest-deliveries';

export const orderPaid = deliveryEvent<{ orderId: string; accountId: string }>('order_paid', {
  subject: (event) => event.orderId,
});

export const quoteAsked = deliveryEvent<{ isImport: boolean }>('quote_asked');
export const render = { isReady: true };

export const orderCancelled = deliveryEvent<{ orderId: string }>('order_cancelled');

export class OrderList {
  constructor(private readonly list: { add(...ids: string[]): Promise<void>; remove(id: string): Promise<void> }) {}

  @DeliveryHandler([orderPaid, orderCancelled], { name: 'order-list', orderingKey: (event) => event.orderId })
  async update({ orderId }: PayloadOf<typeof orderPaid | typeof orderCancelled>, { event }: Handling) {
    if (orderPaid.is(event)) await this.list.add(orderId, event.payload.accountId);
    else await this.list.remove(orderId);
  }
}

DeliveriesModule.forRoot({ handlers: { sendTimeout: '30s', maxAge: '7d', concurrency: 50 } });

export const tableBooked = deliveryEvent<{ startsAt: Date }>('table_booked');
export const productEdited = deliveryEvent<{ productId: string; shopId: string; editedAt: Date }>('product_edited');

const nextMinute = (time: string) => new Date(Math.ceil(Date.parse(time) / 60_000) * 60_000);

export class Jobs {
  @DeliveryHandler(orderPaid, { name: 'review-request', delay: '7d' })
  ask(): void {}

  @DeliveryHandler(tableBooked, { name: 'no-show', notBefore: (event) => new Date(event.startsAt) })
  check(): void {}

  @DeliveryHandler(orderPaid, { name: 'invoice', dedupeKey: (event) => event.orderId })
  issueInvoice(): void {}

  @DeliveryHandler(productEdited, { name: 'product-index', latestOnly: (event) => event.productId, delay: '5s' })
  index(): void {}

  @DeliveryHandler(productEdited, {
    name: 'price-feed',
    latestOnly: (event) => `${event.productId} ${nextMinute(event.editedAt).getTime()}`,
    notBefore: (event) => nextMinute(event.editedAt),
  })
  feed(): void {}

  @DeliveryHandler(productEdited, {
    name: 'shop-index',
    tenant: (event) => event.shopId,
    latestOnly: (event) => event.productId,
    keys: 'perTenant',
  })
  indexForShop(): void {}

  @DeliveryHandler(productEdited, { name: 'thumbnails', tenant: (event) => event.shopId })
  resize(): void {}

  @DeliveryHandler(quoteAsked, { name: 'quotes', perSecond: 5, priority: (event) => (event.isImport ? 10 : 1) })
  quote() {
    if (!render.isReady) return postponed('30s', { onlyThis: true });
    return succeeded();
  }

  @DeliveryHandler(orderPaid, { name: 'accounting', perSecond: 1, lateAfter: '4h' })
  @DeliveryHandler(orderPaid, { name: 'erp', perSecond: 5 })
  sync(): void {}

  @DeliveryHandler(orderPaid, { name: 'export', globalConcurrency: 2 })
  export(): void {}
}

export const pageViewed = deliveryEvent<{ path: string }>('page_viewed');

@Entity()
export class PageView {
  @PrimaryGeneratedColumn()
  id!: number;

  @Column('text')
  path!: string;
}

export class Analytics {
  constructor(private readonly search: { bulk(rows: object[], options: object): Promise<{ error?: string }[]> }) {}

  @DeliveryHandler(pageViewed, { name: 'analytics', batchSize: 500, batchRetries: true, transactional: true })
  async store(views: PayloadOf<typeof pageViewed>[], { tx }: BatchHandling<EntityManager>) {
    await tx.insert(PageView, views);
  }

  @DeliveryHandler(pageViewed, { name: 'view-index', batchSize: 100, batchRetries: true })
  async index(views: PayloadOf<typeof pageViewed>[], { signal }: BatchHandling) {
    const results = await this.search.bulk(views, { signal });
    return results.map(({ error }) => (error ? failed(error) : undefined));
  }
}
