import { v7 as uuidv7 } from 'uuid';
import { onlyRow } from '../../database/connections/only-row';
import type { SqlRunner } from '../../database/connections/named-sql';
import { abandonSql, countWaitingSql, lockFailuresSql, lockHandlerFailuresSql, lockOrderingsSql } from './abandon.sql';
import type { CleanUpStep } from './retention';

/** The result of one transaction that abandons ordering keys. */
export interface AbandonResult {
  /** The number of abandoned keys. */
  readonly keys: number;
  /** Number of deliveries cancelled because they were behind a failure. */
  readonly cancelled: number;
  /** Where the next transaction continues; `undefined` at the end. */
  readonly next: AbandonCursor | undefined;
}

/** The position from which abandoning continues: the last failed delivery that the previous transaction handled. */
export interface AbandonCursor {
  /** When the delivery failed, in µs since 1970. */
  readonly failedAt: number;
  readonly id: string;
}

/** A failed delivery that blocks its ordering key and is past its retention. */
interface BlockingFailure {
  readonly id: string;
  readonly ordering_key: string;
  readonly ordinal: string;
  readonly failed_us: number;
}

/** The maximum number of keys that one transaction abandons, because their operators and recorders wait for it. */
const maxKeysPerTransaction = 1_000;
/**
 * The number of deliveries after which a transaction takes no further key. It never splits a key, so it may change more
 * rows than this.
 */
const maxRowsPerTransaction = 10_000;

/** The cursor that comes before every failed delivery. */
const initialCursor: AbandonCursor = { failedAt: 0, id: '00000000-0000-0000-0000-000000000000' };

/**
 * Abandons ordering keys whose first delivery failed too long ago: deletes the failure and cancels the deliveries
 * behind it.
 */
export class KeyAbandoner {
  /** Abandons one batch of a channel's keys in the transaction of `run`, starting after the cursor `from`. */
  async abandon(
    run: SqlRunner,
    { channel, retentionMs, handlers }: CleanUpStep,
    from = initialCursor,
  ): Promise<AbandonResult> {
    const lockSql = handlers ? lockHandlerFailuresSql : lockFailuresSql;
    const lockValues = {
      channel,
      retentionMs,
      lastFailedUs: from.failedAt,
      lastId: from.id,
      limit: maxKeysPerTransaction,
      handlerNames: handlers?.handlerNames,
      isAmong: handlers?.isAmong,
    };
    const expiredFailures: BlockingFailure[] = await run(lockSql, lockValues);
    const lockedFailures = await this.lockKeys(run, channel, expiredFailures);
    const waitingCounts = await this.countWaiting(run, channel, lockedFailures);
    // If the count stopped early, the next transaction continues with the first failure that was not counted.
    const firstUncounted = lockedFailures[waitingCounts.length];
    const handledFailures = firstUncounted
      ? expiredFailures.slice(0, expiredFailures.indexOf(firstUncounted))
      : expiredFailures;
    const last = handledFailures.at(-1);
    const mayHaveMore = firstUncounted !== undefined || expiredFailures.length === maxKeysPerTransaction;
    const next = last && mayHaveMore ? { failedAt: last.failed_us, id: last.id } : undefined;
    if (waitingCounts.length === 0) return { keys: 0, cancelled: 0, next };

    const failures = lockedFailures.slice(0, waitingCounts.length);
    const values = {
      channel,
      ids: failures.map(({ id }) => id),
      keys: failures.map(({ ordering_key }) => ordering_key),
      ordinals: failures.map(({ ordinal }) => ordinal),
      waitingCounts,
      auditEventIds: failures.map(() => uuidv7()),
    };
    const rows: { keys: number; cancelled: number }[] = await run(abandonSql, values);
    return { ...onlyRow(rows), next };
  }

  /**
   * Locks the ordering keys of the failures, and returns the failures whose keys could be locked. An open transaction
   * that has recorded under a key has its lock.
   */
  private async lockKeys(run: SqlRunner, channel: string, failures: BlockingFailure[]): Promise<BlockingFailure[]> {
    if (failures.length === 0) return [];
    const keys = failures.map(({ ordering_key }) => ordering_key);
    const locked: { ordering_key: string }[] = await run(lockOrderingsSql, { channel, keys });
    const lockedKeys = new Set(locked.map(({ ordering_key }) => ordering_key));
    return failures.filter(({ ordering_key }) => lockedKeys.has(ordering_key));
  }

  /** Counts the deliveries behind each failure, for as many failures as fit into one transaction. */
  private async countWaiting(run: SqlRunner, channel: string, failures: BlockingFailure[]): Promise<number[]> {
    if (failures.length === 0) return [];
    const rows: { waiting: number }[] = await run(countWaitingSql, {
      channel,
      ids: failures.map(({ id }) => id),
      keys: failures.map(({ ordering_key }) => ordering_key),
      ordinals: failures.map(({ ordinal }) => ordinal),
      maxRows: maxRowsPerTransaction,
    });
    return rows.map(({ waiting }) => waiting);
  }
}
