import type { Attempt } from '../../core/delivery/delivery';
import { callOf } from './running-attempt';

/**
 * A delivery's position among those that wait. Due times are only compared within a queue, so that a newsletter can't
 * block other handlers or tenants.
 */
export interface PlaceInQueue {
  /** Identifies the delivery's channel, lane and tenant. */
  readonly queue: string;
  /** When the delivery was due, in microseconds since 1970. */
  readonly dueAt: number;
}

/** The queue and due time of an attempt's delivery, by which waiting attempts are ordered. */
export function placeInQueue(attempt: Attempt): PlaceInQueue {
  const claim = callOf(attempt)?.first;
  const { channel, lane, tenant } = claim?.delivery ?? {};
  return { queue: JSON.stringify([channel, lane, tenant]), dueAt: claim?.wasDueAt ?? 0 };
}
