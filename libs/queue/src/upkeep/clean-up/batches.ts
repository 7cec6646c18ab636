// Each kind of clean-up work, as a batch that `DeliveryCleaner` repeats until nothing is left.
import { dayMs } from '../../../../utils/src';
import { onlyRow } from '../../database/connections/only-row';
import { restoreLanesSql } from '../../channels/pause/parking.sql';
import type { SqlRunner } from '../../database/connections/named-sql';
import type { CleanUpStep } from './retention';
import type { CleanUpTally } from './tally';
import { deleteEndedOfHandlersSql, deleteEndedSql } from './ended-deliveries.sql';
import {
  deleteAuditEventsSql,
  deleteIdleEventsSql,
  deleteUnreferencedEventsSql,
  emptyPurgedEventsSql,
} from './events.sql';
import { deleteHistorySql } from './history.sql';
import { deleteIdleTenantsSql, deleteStaleEntriesSql } from './tenant-rates.sql';
import type { EventRetention } from './event-retention';
import { type AbandonCursor, KeyAbandoner } from './key-abandoner';

/** Maximum number of rows that one transaction deletes, which takes about 50 ms. */
export const batchSize = 1_000;
/** How long audit events are kept, in ms. */
const auditRetentionMs = 400 * dayMs;
/** How long a stale entry of a waitlist stays after it was due. Workers find the lists that have stalled by these. */
const staleEntryRetentionMs = dayMs;

/** Runs one batch of clean-up work in the transaction of `run`, and returns whether there may be more to do. */
export type Batch = (run: SqlRunner) => Promise<boolean>;

/** Returns the batch that carries out a step: it deletes deliveries or abandons keys, and counts them in `tally`. */
export function batchForStep(step: CleanUpStep, tally: CleanUpTally): Batch {
  const { channel, retentionMs, handlers } = step;
  if (step.do === 'delete') {
    const sql = handlers ? deleteEndedOfHandlersSql : deleteEndedSql;
    return oldestFirst(async (run, cursor) => {
      const values = {
        channel,
        status: step.ending,
        retentionMs,
        limit: batchSize,
        cursor,
        handlerNames: handlers?.handlerNames,
        isAmong: handlers?.isAmong,
      };
      const deleted = onlyRow<DeletedBatch>(await run(sql, values));
      tally.deleted[step.ending] += deleted.count;
      return nextCursor(deleted);
    });
  }
  const abandoner = new KeyAbandoner();
  let from: AbandonCursor | undefined;
  return async (run) => {
    const { keys, cancelled, next } = await abandoner.abandon(run, step, from);
    tally.abandoned.keys += keys;
    tally.abandoned.cancelled += cancelled;
    from = next;
    return next !== undefined;
  };
}

/** Returns the batches that empty purged events and delete old ones, in the order in which they must run. */
export function eventBatches(schema: string, eventRetention: EventRetention, tally: CleanUpTally): Batch[] {
  // The batch for events with deliveries reads this, and the batch for events without any reuses it.
  let retentionMs = Infinity;
  return [
    async (run) => {
      const emptied = onlyRow(await run<CountRow>(emptyPurgedEventsSql(schema), [batchSize]));
      return emptied.count === batchSize;
    },
    oldestFirst(async (run, cursor) => {
      retentionMs = await eventRetention.read(run);
      if (retentionMs === Infinity) return null;
      const values = { retentionMs, limit: batchSize, cursor };
      const deleted = onlyRow<DeletedBatch>(await run(deleteUnreferencedEventsSql, values));
      tally.events += deleted.count;
      // Some of the checked events stay, so the count doesn't show whether the batch was full.
      return deleted.last;
    }),
    oldestFirst(async (run, cursor) => {
      if (retentionMs === Infinity) return null;
      const values = { retentionMs, limit: batchSize, cursor };
      const deleted = onlyRow<DeletedBatch>(await run(deleteIdleEventsSql, values));
      tally.events += deleted.count;
      return nextCursor(deleted);
    }),
    oldestFirst(async (run, cursor) => {
      const values = { retentionMs: auditRetentionMs, limit: batchSize, cursor };
      const deleted = onlyRow<DeletedBatch>(await run(deleteAuditEventsSql, values));
      tally.auditEvents += deleted.count;
      return nextCursor(deleted);
    }),
  ];
}

/** Returns the batch that deletes old counts, outages, receivers, operations and streaks of failures. */
export function historyBatch(schema: string): Batch {
  return async (run) => {
    const deleted = onlyRow(await run<CountRow>(deleteHistorySql(schema), [batchSize, auditRetentionMs]));
    return deleted.count === batchSize;
  };
}

/** Returns the batch that inserts the missing rows of lanes with parked deliveries, so that workers find those again. */
export function restoreLanesBatch(schema: string): Batch {
  return async (run) => {
    await run(restoreLanesSql(schema));
    return false;
  };
}

/** Returns the batch that deletes the rates of tenants that have had no attempt for a day. */
export function idleTenantsBatch(): Batch {
  return async (run) => {
    const deleted: CountRow[] = await run(deleteIdleTenantsSql, { limit: batchSize });
    return onlyRow(deleted).count === batchSize;
  };
}

/** Returns the batch that deletes the old entries of waitlists whose deliveries are no longer pending. */
export function staleEntriesBatch(): Batch {
  return oldestFirst(async (run, cursor) => {
    const values = { retentionMs: staleEntryRetentionMs, limit: batchSize, cursor };
    return nextCursor(onlyRow<DeletedBatch>(await run(deleteStaleEntriesSql, values)));
  });
}

/** The result of a clean-up statement: the number of rows that it has changed. */
interface CountRow {
  readonly count: number;
}

/** The result of a statement that deletes the oldest rows first. */
interface DeletedBatch extends CountRow {
  /** The latest time among the rows of the batch, or null if it had none. */
  readonly last: Date | null;
}

/** Returns the cursor for the next batch, or null if this batch was not full and so nothing is left. */
const nextCursor = ({ count, last }: DeletedBatch): Date | null => (count === batchSize ? last : null);

/**
 * Builds a batch that deletes the oldest rows first, and continues at the time where its previous run ended. Create it
 * anew for each pass, because a late commit can add an older row.
 *
 * @param deleteFrom returns the cursor for the next batch, or null if nothing is left
 */
function oldestFirst(deleteFrom: (run: SqlRunner, cursor: Date | null) => Promise<Date | null>): Batch {
  let cursor: Date | null = null;
  return async (run) => {
    cursor = await deleteFrom(run, cursor);
    return cursor !== null;
  };
}
