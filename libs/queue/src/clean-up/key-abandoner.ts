import { v7 as uuidv7 } from 'uuid';
import { onlyRow } from '../database/only-row';
import type { WorkerStatement } from '../database/worker-database';
import { abandonSql, countWaitingSql, lockFailuresSql, lockOrderingsSql } from './clean-up.sql';
import type { CleanUpStep } from './retention';

/** The result of one transaction that abandons ordering keys. */
export interface Abandoned {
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
interface Failure {
  readonly id: string;
  readonly ordering_key: string;
  readonly ordinal: string;
  readonly failed_us: number;
}

/** The maximum number of keys that one transaction abandons, because their operators and recorders wait for it. */
const keysAtOnce = 1_000;
/** The number of deliveries after which a transaction takes no further key. Keys are never split, so it may exceed it. */
const rowsAtOnce = 10_000;

/** The cursor that comes before every failed delivery. */
const start: AbandonCursor = { failedAt: 0, id: '00000000-0000-0000-0000-000000000000' };

/**
 * Abandons ordering keys whose first delivery failed too long ago: deletes the failure and cancels the deliveries
 * behind it.
 */
export class KeyAbandoner {
  constructor(private readonly schema: string) {}

  /** Abandons one batch of a channel's keys in the transaction of `run`, starting after the cursor `from`. */
  async abandon(run: WorkerStatement, { channel, after, handlers }: CleanUpStep, from = start): Promise<Abandoned> {
    const found = await run<Failure>(lockFailuresSql(this.schema, handlers !== undefined), [
      channel,
      after,
      from.failedAt,
      from.id,
      keysAtOnce,
      ...(handlers ?? []),
    ]);
    const free = await this.withoutRecorder(run, channel, found);
    const waiting = await this.counted(run, channel, free);
    // If the count stopped early, the next transaction continues with the first failure that was not counted.
    const stoppedAt = free[waiting.length];
    const seen = stoppedAt ? found.slice(0, found.indexOf(stoppedAt)) : found;
    const last = seen.at(-1);
    const mayHaveMore = stoppedAt !== undefined || found.length === keysAtOnce;
    const next = last && mayHaveMore ? { failedAt: last.failed_us, id: last.id } : undefined;
    if (waiting.length === 0) return { keys: 0, cancelled: 0, next };

    const failures = free.slice(0, waiting.length);
    const rows = await run<{ keys: number; cancelled: number }>(abandonSql(this.schema), [
      channel,
      failures.map(({ id }) => id),
      failures.map(({ ordering_key }) => ordering_key),
      failures.map(({ ordinal }) => ordinal),
      waiting,
      failures.map(() => uuidv7()),
    ]);
    return { ...onlyRow(rows), next };
  }

  /**
   * Locks the ordering keys of the failures, and returns the failures whose keys could be locked. An open transaction
   * that has recorded under a key has its lock.
   */
  private async withoutRecorder(run: WorkerStatement, channel: string, failures: Failure[]): Promise<Failure[]> {
    if (failures.length === 0) return [];
    const keys = failures.map(({ ordering_key }) => ordering_key);
    const locked = await run<{ ordering_key: string }>(lockOrderingsSql(this.schema), [channel, keys]);
    const free = new Set(locked.map(({ ordering_key }) => ordering_key));
    return failures.filter(({ ordering_key }) => free.has(ordering_key));
  }

  /** Counts the deliveries behind each failure, for as many failures as fit into one transaction. */
  private async counted(run: WorkerStatement, channel: string, failures: Failure[]): Promise<number[]> {
    if (failures.length === 0) return [];
    const rows = await run<{ waiting: number }>(countWaitingSql(this.schema), [
      channel,
      failures.map(({ id }) => id),
      failures.map(({ ordering_key }) => ordering_key),
      failures.map(({ ordinal }) => ordinal),
      rowsAtOnce,
    ]);
    return rows.map(({ waiting }) => waiting);
  }
}
