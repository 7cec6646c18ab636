import { Body, Controller, Post } from '@nestjs/common';
import { DeliveryRecorder } from 'nest-deliveries';
import { eventType, Webhooks } from 'nest-deliveries/webhooks';

export const eventTypes = {
  'order.shipped': eventType<{ orderId: string }>({
    description: 'An order has left the warehouse.',
    example: { orderId: 'ord_1' },
  }),
};

@Controller('shipments')
export class ShipmentsController {
  constructor(
    private readonly recorder: DeliveryRecorder,
    private readonly webhooks: Webhooks<typeof eventTypes>,
  ) {}

  @Post()
  ship(@Body() { customer, orderId }: { customer: string; orderId: string }) {
    return this.recorder.transaction(async (tx) => {
      // A real shop would update the order with `tx` here.
      await this.webhooks.publish(tx, { tenant: customer, type: 'order.shipped', data: { orderId }, subject: orderId });
      return { orderId };
    });
  }
}
