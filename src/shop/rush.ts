import { Injectable } from '@nestjs/common';
import { deliveryEvent, DeliveryHandler, DeliveryRecorder, type PayloadOf } from 'nest-deliveries';
import type { EntityManager } from 'typeorm';
import { OrdersService } from '../orders/orders.service';
import { randomOrder } from './random-order';
import { ShopSettings } from './settings';
import { ShopSetup } from './shop-setup';

/** A part of a rush: orders that share a transaction. The rush is its subject, and the second one of each order. */
const rushOrdered = deliveryEvent<{ orders: number; rush: string }>('rush_ordered', { subject: ({ rush }) => rush });

/** Places many orders through the queue, so that a restart or a crash loses none and repeats none. */
@Injectable()
export class Rush {
  constructor(
    private readonly recorder: DeliveryRecorder,
    private readonly orders: OrdersService,
    private readonly setup: ShopSetup,
    private readonly settings: ShopSettings,
  ) {}

  /** Records an event for each batch of a rush. */
  async start(tx: EntityManager): Promise<void> {
    const { rush, batchSize } = this.settings.load;
    const batch = { orders: batchSize, rush: `rush_${Date.now()}` };
    const events = Array.from({ length: rush / batchSize }, () => rushOrdered(batch));
    await this.recorder.record(tx, events);
  }

  /** Places the orders of a batch, without payments. They commit together with the delivery's success. */
  @DeliveryHandler(rushOrdered, { name: 'rush', transactional: true, concurrency: 2, sendTimeout: '2m' })
  async place({ orders, rush }: PayloadOf<typeof rushOrdered>): Promise<void> {
    const customers = await this.setup.ensureReady();
    await this.orders.place(Array.from({ length: orders }, () => ({ ...randomOrder(customers), rush })));
  }
}
