import type { Attempt } from '../../core/delivery/delivery';
import { callOf } from './running-attempt';

/**
 * Stores `copy_lost` with the success of this attempt. The outcome stays a plain success, because channels of
 * applications read it.
 */
export function noteLostCopy(attempt: Attempt): void {
  const call = callOf(attempt);
  if (call) call.hasLostCopy = true;
}
