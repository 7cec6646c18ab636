import { Injectable, Logger, Module } from '@nestjs/common';
import { DeliveriesModule, deliveryEvent, DeliveryHandler, type PayloadOf } from 'nest-deliveries';

export const orderPaid = deliveryEvent<{ orderId: string }>('order_paid', { subject: (event) => event.orderId });

@Injectable()
export class SearchIndex {
  @DeliveryHandler(orderPaid, { name: 'search-index', orderingKey: (event) => event.orderId })
  update({ orderId }: PayloadOf<typeof orderPaid>) {
    Logger.log(`Indexing order ${orderId}`);
  }
}

@Module({
  imports: [DeliveriesModule.forRoot({ connection: process.env.DATABASE_URL, handlers: { subscribe: true } })],
  providers: [SearchIndex],
})
export class WorkerModule {}

@Module({ imports: [DeliveriesModule.forRoot({ connection: process.env.DATABASE_URL })] })
export class ApiModule {}
