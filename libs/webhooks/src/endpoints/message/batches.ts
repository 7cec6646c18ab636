import { NIL } from 'uuid';

/**
 * SQL that makes the transaction use indexes. With poor statistics, the planner might otherwise read a whole table, or
 * all rows of a tenant, for each batch.
 */
export const forceIndexScansSql = 'SET LOCAL enable_seqscan = off; SET LOCAL enable_sort = off; SET LOCAL jit = off';

/** The primary key of an attempt, after which the next batch begins. */
export interface AttemptKey {
  readonly endpoint_id: string;
  readonly message_id: string;
  /** The time in ISO 8601, since a `Date` has no microseconds. */
  readonly started_at: string;
}

/** A key below those of all attempts, after which the first batch begins. */
export const lowestAttemptKey: AttemptKey = { endpoint_id: NIL, message_id: NIL, started_at: '-infinity' };

/** Returns the last {@link AttemptKey} of the rows in `old`, or no row if the batch was not full. */
export const lastOfAttemptsSql = (batchSize: number): string => `
SELECT endpoint_id, message_id, to_json(started_at) #>> '{}' AS started_at
  FROM old ORDER BY old.endpoint_id, old.message_id, old.started_at OFFSET ${batchSize - 1}`;
