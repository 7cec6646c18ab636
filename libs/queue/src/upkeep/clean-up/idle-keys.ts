import { dayMs, hourMs } from '../../../../utils/src';
import { onlyRow } from '../../database/connections/only-row';
import type { SqlRunner } from '../../database/connections/named-sql';
import { deleteOrderingsSql, lockIdleOrderingsSql, pageOfOrderingsSql } from './idle-keys.sql';
import type { CleanUpTally } from './tally';

/**
 * How long an ordering key must be unused before its row is deleted, in ms. If the key is used again, its ordinals
 * start at the clock. They stay unique unless the clock was set back by more than this.
 */
const orderingKeyIdleMs = dayMs;
/**
 * How much each remaining ordering key delays the next walk through all keys. With the default interval of ten minutes,
 * passes begin to skip the walk at about 30,000 keys.
 */
const pausePerKeyMs = 20;
/** The longest pause between two walks through all ordering keys. */
const maxPauseMs = 6 * hourMs;

/** An ordering key, and whether it has been unused for long enough that its row may be deleted. */
interface OrderingRow {
  readonly channel: string;
  readonly ordering_key: string;
  readonly idle: boolean;
}

/** How far a walk through the ordering keys has come: the last key that it has read, and how many it has kept. */
interface WalkProgress {
  readonly channel: string;
  readonly key: string;
  readonly keptKeys: number;
}

/** The progress of a walk that has not read any key yet. */
const initialProgress: WalkProgress = { channel: '', key: '', keptKeys: 0 };

/**
 * Deletes the rows of ordering keys that are no longer used. No index finds them, so it walks through all keys. The
 * next walk is due after a pause that grows with their number. Otherwise, each pass would read every key of the last
 * day. `DeliveryCleaner.runOnce` always walks.
 */
export class IdleKeys {
  /** The position of the current walk through the keys. After a pass that ended early, the next one continues here. */
  private progress = initialProgress;
  /** When the next walk through the keys is due, by `performance.now()`. */
  private dueAt = -Infinity;

  constructor(private readonly pageSize: number) {}

  /** Whether the pause after the last walk through the keys is over. */
  get isDue(): boolean {
    return performance.now() >= this.dueAt;
  }

  /** Ends the pause, so that the current or next clean-up pass walks through the keys. */
  makeDue(): void {
    this.dueAt = -Infinity;
  }

  /** Reads the next page of ordering keys and deletes the unused ones. Returns whether there may be more keys. */
  async checkNextPage(run: SqlRunner, tally: CleanUpTally): Promise<boolean> {
    const { channel, key } = this.progress;
    const values = { afterChannel: channel, afterKey: key, limit: this.pageSize, idleMs: orderingKeyIdleMs };
    const page: OrderingRow[] = await run(pageOfOrderingsSql, values);
    const idle = page.filter((row) => row.idle);
    let keptKeys = this.progress.keptKeys + page.length;
    for (const name of new Set(idle.map((row) => row.channel))) {
      const keys = idle.filter((row) => row.channel === name).map((row) => row.ordering_key);
      const deleted = await this.delete(run, name, keys);
      tally.orderings += deleted;
      keptKeys -= deleted;
    }

    const lastOfFullPage = page[this.pageSize - 1];
    if (lastOfFullPage) {
      this.progress = { channel: lastOfFullPage.channel, key: lastOfFullPage.ordering_key, keptKeys };
      return true;
    }
    this.progress = initialProgress;
    this.dueAt = performance.now() + Math.min(keptKeys * pausePerKeyMs, maxPauseMs);
    return false;
  }

  /** Deletes the rows of those keys that are still idle and have no unfinished deliveries, and returns their number. */
  private async delete(run: SqlRunner, channel: string, keys: string[]): Promise<number> {
    const locked: OrderingRow[] = await run(lockIdleOrderingsSql, { channel, keys, idleMs: orderingKeyIdleMs });
    const lockedKeys = locked.map((row) => row.ordering_key);
    const rows: { count: number }[] = await run(deleteOrderingsSql, { channel, keys: lockedKeys });
    return onlyRow(rows).count;
  }
}
