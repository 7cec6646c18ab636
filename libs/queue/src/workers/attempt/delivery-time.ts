import { isSubjectKey } from '../../channels/order/subject-keys';
import type { Delivery } from '../../core/delivery/delivery';

/**
 * Returns when the delivery time of a delivery began, in ms since 1970: at its scheduled time, or else at its creation.
 * Only `waiting_since` has the scheduled time. An operator's retry overwrites it, and so does the first attempt in a
 * subject key, so those deliveries count from their creation.
 */
export function deliveryTimeStartMs(
  { createdAt, retriedAt, orderingKey, lane }: Pick<Delivery, 'createdAt' | 'retriedAt' | 'orderingKey' | 'lane'>,
  waitingSinceMs: number,
): number {
  return retriedAt !== null || isSubjectKey(orderingKey, lane) ? createdAt.getTime() : waitingSinceMs;
}
