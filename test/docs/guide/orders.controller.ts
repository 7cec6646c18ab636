import { Controller, Post } from '@nestjs/common';
import { DeliveryRecorder } from 'nest-deliveries';
import { orderPaid } from './warehouse.channel';

@Controller('orders')
export class OrdersController {
  constructor(private readonly recorder: DeliveryRecorder) {}

  @Post()
  pay() {
    return this.recorder.transaction(async (tx) => {
      // A real shop would save the order with `tx` here.
      const orderId = crypto.randomUUID();
      await this.recorder.record(tx, orderPaid({ orderId }));
      return { orderId };
    });
  }
}
