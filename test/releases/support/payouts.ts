// The part of the shop with a rate for each tenant, and a dedupe key that ends with its job. It runs on 2.0.0 and later.
import { Injectable, type Type } from '@nestjs/common';
import { deliveryEvent, DeliveryHandler, type Outcome } from 'nest-deliveries';
import type { Booking } from './bookings';

export const payoutAsked = deliveryEvent<Booking>('payout_asked');
export const recountAsked = deliveryEvent<Booking>('recount_asked');

const guestOf = ({ guest }: Booking): string => guest;

export function payouts(run: (handler: string, job: Booking) => Outcome | void): Type {
  @Injectable()
  class Payouts {
    @DeliveryHandler(payoutAsked, { name: 'payout', tenant: guestOf, perSecondPerTenant: 1 / 1_200 })
    pay(job: Booking): Outcome | void {
      return run('payout', job);
    }

    @DeliveryHandler(recountAsked, { name: 'recount', dedupeKey: guestOf, dedupeUntil: 'ended' })
    recount(job: Booking): Outcome | void {
      return run('recount', job);
    }
  }
  return Payouts;
}
