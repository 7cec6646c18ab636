import { deliveryEvent } from 'nest-deliveries';
import { orderSubject } from '../webhooks/event-types';

/** The data about an order that partners receive. */
export interface Order {
  readonly number: number;
  readonly item: string;
}

interface PlacedOrder extends Order {
  readonly accountId: string;
  readonly rush?: string | undefined;
}

export const orderPlaced = deliveryEvent<PlacedOrder>('order_placed', {
  subject: (order) => [orderSubject(order), order.rush],
});
