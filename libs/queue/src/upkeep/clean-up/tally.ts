// Counts what clean-up has deleted, for its report, its log line and the metrics.
import type { Ending } from '../../core/options/retention';

/** The result of a clean-up pass. */
export interface CleanUpReport {
  /** Deleted deliveries by status. Failures that blocked an ordering key are counted under `abandoned`. */
  readonly deleted: Readonly<Record<Ending, number>>;
  /** Abandoned keys, and the deliveries cancelled with them. The failed delivery of each key was deleted. */
  readonly abandoned: { readonly keys: number; readonly cancelled: number };
  /** Deleted events that no longer had deliveries. */
  readonly events: number;
  readonly auditEvents: number;
  /** Deleted rows of unused ordering keys. */
  readonly orderings: number;
  /** False if the pass ended early because another process was cleaning up or this one was shutting down. */
  readonly complete: boolean;
}

/** The running counts of what clean-up has deleted, from which it makes a {@link CleanUpReport}. */
export interface CleanUpTally {
  deleted: Record<Ending, number>;
  abandoned: { keys: number; cancelled: number };
  events: number;
  auditEvents: number;
  orderings: number;
}

/** Returns clean-up counts that are all zero. */
export const emptyTally = (): CleanUpTally => ({
  deleted: { succeeded: 0, failed: 0, cancelled: 0 },
  abandoned: { keys: 0, cancelled: 0 },
  events: 0,
  auditEvents: 0,
  orderings: 0,
});

/** Adds the counts of a clean-up pass to `sum`, in place. */
export function addToTally(
  sum: CleanUpTally,
  { deleted, abandoned, events, auditEvents, orderings }: CleanUpTally,
): void {
  sum.deleted.succeeded += deleted.succeeded;
  sum.deleted.failed += deleted.failed;
  sum.deleted.cancelled += deleted.cancelled;
  sum.abandoned.keys += abandoned.keys;
  sum.abandoned.cancelled += abandoned.cancelled;
  sum.events += events;
  sum.auditEvents += auditEvents;
  sum.orderings += orderings;
}

/** Formats the counts of a clean-up pass for the log. It leaves out zeros, so the text may be empty. */
export function cleanUpInWords({ deleted, abandoned, events, auditEvents, orderings }: CleanUpTally): string {
  const counts: [number, string][] = [
    [deleted.succeeded, 'succeeded deliveries deleted'],
    [deleted.failed, 'failed deliveries deleted'],
    [deleted.cancelled, 'cancelled deliveries deleted'],
    [abandoned.keys, 'keys abandoned'],
    [abandoned.cancelled, 'deliveries cancelled with them'],
    [events, 'events deleted'],
    [auditEvents, 'audit events deleted'],
    [orderings, 'rows of idle keys deleted'],
  ];
  return counts
    .filter(([count]) => count > 0)
    .map(([count, what]) => `${count} ${what}`)
    .join(', ');
}
