// The part of the shop that subscribes, reminds and gets a replay. It runs on 1.1.0 and later.
import { Injectable, type Type } from '@nestjs/common';
import { deliveryEvent, DeliveryHandler } from 'nest-deliveries';
import { sharedKeys } from '../../support/releases/shared-keys';
import type { Message } from './fixture';

export interface Booking {
  readonly guest: string;
  readonly text: string;
}

export const booked = deliveryEvent<Booking>('booked');
export const stayEnded = deliveryEvent<Booking>('stay_ended');
/** `minutes` counts from when the delivery is prepared, because tests can't move a time inside a payload. */
export const reminderSet = deliveryEvent<Booking & { readonly minutes: number }>('reminder_set');

export const subscribe = { handlers: { subscribe: true } } as const;

/** The id is not that of the delivery, which a replay has yet to create. */
export const messageOf = (to: string, { guest, text }: Booking): Message => ({
  to,
  id: `${to}/${guest}/${text}`,
  content: text,
});

const guestOf = ({ guest }: Booking): string => guest;
const recipient = ({ guest }: Booking): { guest: string } => ({ guest });

/** @param handled gets a message for each call of a handler */
export function bookings(handled: Message[]): Type {
  @Injectable()
  class Bookings {
    @DeliveryHandler(booked, { name: 'calendar', orderingKey: guestOf, recipient })
    calendar(booking: Booking): void {
      handled.push(messageOf('calendar', booking));
    }

    @DeliveryHandler(reminderSet, {
      name: 'reminder',
      latestOnly: guestOf,
      notBefore: ({ minutes }) => new Date(Date.now() + minutes * 60_000),
      tenant: () => 'hotel',
      ...sharedKeys,
      recipient,
    })
    remind(booking: Booking): void {
      handled.push(messageOf('reminder', booking));
    }

    @DeliveryHandler(stayEnded, { name: 'archive', recipient })
    archive(booking: Booking): void {
      handled.push(messageOf('archive', booking));
    }
  }
  return Bookings;
}
