import { type DeliverySummary, wasFiltered } from '../../operations/src';
import { durationText, wasReplaced } from '../../queue/src';

/** Formats a duration in ms for a table, or returns null if it is unknown. */
export const formatDuration = (ms: number | null | undefined): string | null =>
  typeof ms === 'number' ? durationText(ms) : null;

/**
 * Returns the status to print for a delivery. A replaced one says `replaced`, because it is stored as a success
 * although it may have failed.
 */
export function statusLabel(delivery: DeliverySummary): string {
  if (wasFiltered(delivery)) return 'filtered';
  return wasReplaced(delivery) ? 'replaced' : delivery.status;
}
