import { Injectable } from '@nestjs/common';
import { DeliveryRecorder } from 'nest-deliveries';
import { PrismaService } from './prisma.service.js';

@Injectable()
export class OrdersService {
  constructor(
    private readonly prisma: PrismaService,
    private readonly recorder: DeliveryRecorder,
  ) {}

  /** Saves the order and records its event in one transaction. */
  place(item: string) {
    return this.prisma.$transaction(async (tx) => {
      const order = await tx.order.create({ data: { item } });
      // The dashboard's search finds the order by its subject.
      await this.recorder.record(tx, { type: 'order_placed', subject: order.id, payload: { orderId: order.id, item } });
      return order;
    });
  }
}
