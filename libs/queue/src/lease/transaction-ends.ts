import type { PoolClient } from 'pg';
import { listenToReplies, type ReplyListener } from '../database/pg-replies';

/** @param isCommitted the write is certain to have committed. Otherwise it may have */
type OnEnd = (isCommitted: boolean) => void;

const followed = new WeakMap<PoolClient, TransactionEnds>();

/** Follows the server's replies on a connection of `pg`, to tell whether a write has committed. */
export class TransactionEnds {
  /**
   * When a transaction last ended or a savepoint was rolled back, by `performance.now()`. What came before the first
   * call is unknown.
   */
  private changedAt = performance.now();
  /** When the last statement ended, if it left no transaction open. */
  private idleAt = -Infinity;
  private readonly writes: { readonly sentAt: number; readonly onEnd: OnEnd }[] = [];

  /** Undefined unless it is the JavaScript client of `pg`. */
  static of(client: PoolClient | undefined): TransactionEnds | undefined {
    if (!client) return undefined;
    if (!followed.has(client)) {
      const ends = new TransactionEnds();
      if (listenToReplies(client, ends.listener())) followed.set(client, ends);
    }
    return followed.get(client);
  }

  /**
   * Calls `onEnd` when the transaction of a write has ended.
   *
   * @param sentAt before the write was sent, by `performance.now()`
   * @returns false if it may have ended already
   */
  follow(sentAt: number, onEnd: OnEnd): boolean {
    if (this.changedAt >= sentAt) return false;
    this.writes.push({ sentAt, onEnd });
    return true;
  }

  /**
   * Whether the statement that has just succeeded is known to have run outside a transaction.
   *
   * @param sentAt as for {@link follow}
   */
  hasAutocommitted(sentAt: number): boolean {
    return this.idleAt > sentAt;
  }

  private listener(): ReplyListener {
    return {
      // So that the start is planned before the commit wakes the workers for later events of the transaction.
      goesFirst: true,
      onCommand: (tag) => {
        if (tag === 'COMMIT') this.end(true);
        // ROLLBACK TO SAVEPOINT has this reply too.
        else if (tag === 'ROLLBACK' || tag === 'PREPARE TRANSACTION') this.changedAt = performance.now();
      },
      onReady: (isIdle) => {
        this.idleAt = isIdle ? performance.now() : -Infinity;
        // This is all that follows a COMMIT that fails.
        if (isIdle) this.end(false);
      },
      onClose: () => this.end(false),
    };
  }

  private end(isCommit: boolean): void {
    for (const { sentAt, onEnd } of this.writes) onEnd(isCommit && this.changedAt < sentAt);
    this.writes.length = 0;
    this.changedAt = performance.now();
  }
}
