// The part of the shop that calls a carrier, with a random backoff. It runs on 1.8.0 and later.
import { Injectable, type Type } from '@nestjs/common';
import { deliveryEvent, DeliveryHandler, type Outcome } from 'nest-deliveries';
import type { Booking } from './bookings';

export const parcelPacked = deliveryEvent<Booking>('parcel_packed');

export function shipping(callCarrier: (parcel: Booking) => Outcome | void): Type {
  @Injectable()
  class Shipping {
    @DeliveryHandler(parcelPacked, {
      name: 'shipping',
      tenant: ({ guest }) => guest,
      retry: { first: '28m', max: '28m' },
    })
    ship(parcel: Booking): Outcome | void {
      return callCarrier(parcel);
    }
  }
  return Shipping;
}
