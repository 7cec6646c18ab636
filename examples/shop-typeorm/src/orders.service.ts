import { Injectable } from '@nestjs/common';
import { DeliveryRecorder } from 'nest-deliveries';
import { DataSource } from 'typeorm';
import { Order } from './order.entity';

@Injectable()
export class OrdersService {
  constructor(
    private readonly dataSource: DataSource,
    private readonly recorder: DeliveryRecorder,
  ) {}

  /** Saves the order and records its event in one transaction. */
  place(item: string): Promise<Order> {
    return this.dataSource.transaction(async (tx) => {
      const order = await tx.save(Order, { item });
      // The dashboard's search finds the order by its subject.
      await this.recorder.record(tx, { type: 'order_placed', subject: order.id, payload: { orderId: order.id, item } });
      return order;
    });
  }
}
