import { deliveryEvent } from 'nest-deliveries';

/** In ms. */
export const [handlerTimeout, lease] = [2_000, 8_000];

/** In ms. Commits wake the workers, so polls mostly find expired leases, and are most of an idle process's cost. */
export const pollInterval = process.env.TEST_LONG ? 250 : 1_000;

/** The payments of an account are numbered from 0. */
export interface Payment {
  readonly account: number;
  readonly n: number;
}

export const booked = deliveryEvent<Payment>('payment_booked');

export interface WorkerSetup {
  readonly seed: number;
  /** Version 2 has a further handler. */
  readonly version: 1 | 2;
  readonly database: string;
  readonly nats: string;
  readonly smtp: string;
  readonly keys: string;
  readonly ca: string;
}
