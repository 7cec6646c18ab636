import { Injectable } from '@nestjs/common';
import { DeliveryHandler } from 'nest-deliveries';
import { received } from 'nest-deliveries/webhooks';
import { OrdersService } from '../orders/orders.service';
import type { Payment } from './payment-provider';

const paymentReceived = received<Payment>('stripe', 'checkout.session.completed');

@Injectable()
export class Checkout {
  constructor(private readonly orders: OrdersService) {}

  /**
   * Places the order that a payment is for. `OrdersService` joins the handler's transaction, so each payment places its
   * order exactly once.
   */
  @DeliveryHandler(paymentReceived, { name: 'checkout', transactional: true })
  async placeOrder({ data }: Payment): Promise<void> {
    await this.orders.place([data.object.metadata]);
  }
}
