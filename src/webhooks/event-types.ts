import { type EventType, eventType } from 'nest-deliveries/webhooks';

export interface AccountCreatedData {
  readonly accountId: string;
  readonly handle: string;
}

export interface OrderData {
  readonly number: number;
  readonly item: string;
}

const orderEvent = (description: string): EventType<OrderData> =>
  eventType<OrderData>({ description, example: { number: 1042, item: 'Coffee' } });

/** The events that stores, partners and accounts can subscribe to. */
export const eventTypes = {
  'account.created': eventType<AccountCreatedData>({
    description: 'An account was created.',
    example: { accountId: '0197a3f0-8d5e-7c21-9b1a-5f0e2d4c6b8a', handle: 'ada' },
  }),
  'order.placed': orderEvent('An order was placed.'),
  'order.shipped': orderEvent('An order has left the warehouse.'),
  'order.refunded': orderEvent('An order was returned, and its price refunded.'),
};

export const orderEventTypes = ['order.placed', 'order.shipped', 'order.refunded'] as const;

export type OrderEventType = (typeof orderEventTypes)[number];

/** Returns the subject of an order's events and webhooks, such as `ord_1042`. Support and customers search for it. */
export const orderSubject = ({ number }: Pick<OrderData, 'number'>): string => `ord_${number}`;

export type EventTypes = typeof eventTypes;

/**
 * The tenant of all partners, whose endpoints are registered by operators. Each store and each account is a tenant,
 * too.
 */
export const partnersTenant = 'partners';
