import { Injectable } from '@nestjs/common';
import { deliveryEvent, DeliveryHandler, type PayloadOf } from 'nest-deliveries';

export abstract class InvoiceFiles {
  abstract write(orderId: string): Promise<void>;
}

export const orderPlaced = deliveryEvent<{ orderId: string }>('order_placed');

@Injectable()
export class InvoiceProcessor {
  constructor(private readonly files: InvoiceFiles) {}

  @DeliveryHandler(orderPlaced, { name: 'invoice', concurrency: 2, retry: { first: '1m' }, maxAge: '34h' })
  async process({ orderId }: PayloadOf<typeof orderPlaced>) {
    await this.files.write(orderId);
  }
}
