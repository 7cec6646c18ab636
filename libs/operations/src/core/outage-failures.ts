import { secondMs } from '../../../utils/src';
import type { DeliveryConditions } from './conditions';
import type { ReceiverKey } from './receiver';

// The filter for the deliveries that an outage has given up: as SQL for their count, and as conditions for their list.
// A `Date` has no microseconds, so both round the times of the outage to whole milliseconds.

/** How long before its stored start an outage may have begun, because a failure is written before it is reported. */
const reportDelayMs = secondMs;

/** Returns the time from which failures belong to an outage. */
export const outageStart = (since: Date): Date => new Date(since.getTime() - reportDelayMs);
export const outageStartSql = (since: string): string =>
  `date_trunc('milliseconds', ${since}) - interval '${reportDelayMs} ms'`;

/** Returns the first time that no longer belongs to an outage. */
export const outageEnd = (until: Date): Date => new Date(until.getTime() + 1);
export const outageEndSql = (until: string): string => `date_trunc('milliseconds', ${until}) + interval '1 ms'`;

/**
 * Counts the deliveries that failed in the outage `o`, and were not retried or cancelled since.
 *
 * @param lane SQL for their lane, or null for the whole channel
 * @param endColumn `created_at` also counts those that were recorded in time, but given up after the end
 */
export const countOutageFailuresSql = (
  schema: string,
  o: string,
  lane: string | null = `${o}.lane`,
  endColumn: 'settled_at' | 'created_at' = 'settled_at',
): string => `
  SELECT count(*)::integer AS failed
    FROM ${schema}.deliveries d
   WHERE d.status = 'failed' AND d.channel = ${o}.channel ${lane === null ? '' : `AND d.lane = ${lane}`}
     AND d.settled_at >= ${outageStartSql(`${o}.since`)}
     AND d.${endColumn} < coalesce(${outageEndSql(`${o}.until`)}, 'infinity')`;

/** Returns the conditions that select what {@link countOutageFailuresSql} counts for one receiver. */
export const outageFailureConditions = (
  { channel, lane, from, until }: ReceiverKey & { readonly from: Date; readonly until: Date | null },
  end: 'until' | 'createdBefore' = 'until',
): DeliveryConditions => ({
  status: 'failed',
  channel,
  lane: lane ?? '',
  from: outageStart(from),
  ...(until && { [end]: outageEnd(until) }),
});
