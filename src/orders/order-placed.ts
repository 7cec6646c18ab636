import { deliveryEvent } from 'nest-deliveries';
import { orderSubject } from '../webhooks/event-types';

/** The data about an order that partners receive. */
export interface Order {
  readonly number: number;
  readonly item: string;
}

export const orderPlaced = deliveryEvent<Order & { readonly accountId: string }>('order_placed', {
  subject: orderSubject,
});
