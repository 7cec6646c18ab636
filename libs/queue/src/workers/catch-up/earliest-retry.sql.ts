// Decides in SQL whether a catch-up may move a retry, and how far. Finding and releasing retries both ask that.
import { stillPending } from '../../core/delivery/row';

/**
 * An SQL condition: the due time of the delivery `d` is still the random backoff that was drawn for it. Any write that
 * moves `due_at` makes it false, whichever release or person makes it.
 */
export const awaitsRandomBackoff = 'd.due_at = d.backoff_due_at';

/** SQL for the end of the attempt `a`, with a margin, because the report of a failure dates it a little late. */
const attemptEnd = `a.ended_at + interval '1 second'`;

/** The fields of a `RetryFilter` that {@link earliestRetrySql} reads, as a list of columns. */
export const filterColumns = 'channel text, lane text, since timestamptz, until timestamptz, round integer, error text';

/**
 * Returns SQL for the earliest time to which the retry of the delivery `d` may move. It is null unless the delivery
 * awaits a random backoff and matches the `RetryFilter` in the row `f`. An attempt before `since` matches if it belongs
 * to an earlier outage, whose catch-up was cut short.
 */
export const earliestRetrySql = (schema: string): string => `
  CASE WHEN ${awaitsRandomBackoff} AND ${stillPending('d')} AND d.claim_token IS NULL AND d.due_at > now()
        AND coalesce(d.early_attempts, 0) < f.round
        AND (f.error IS NULL OR d.last_error = f.error) THEN (
    SELECT a.ended_at + d.backoff_min_ms * interval '1 ms'
      FROM ${schema}.delivery_attempts a
     WHERE a.delivery_id = d.id
       AND a.number = d.attempts
       AND a.started_at <= CASE WHEN ${attemptEnd} >= f.since THEN f.until ELSE (
         SELECT o.until
           FROM ${schema}.delivery_outages o
          WHERE o.channel = f.channel AND o.lane = f.lane AND o.since <= ${attemptEnd}
          ORDER BY o.since DESC
          LIMIT 1) END) END`;
