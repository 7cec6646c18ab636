import { EventEmitter } from 'node:events';
import type { PoolClient } from 'pg';

/** @param isCommitted the write is certain to have committed. Otherwise it may have */
type OnEnd = (isCommitted: boolean) => void;

const followed = new WeakMap<EventEmitter, TransactionEnds>();

/** Follows the server's replies on a connection of `pg`, to tell whether a write has committed. */
export class TransactionEnds {
  /** When a transaction last ended or a savepoint was rolled back, by `performance.now()`. What came before the first call is unknown. */
  private changedAt = performance.now();
  /** When the last statement ended, if it left no transaction open. */
  private idleAt = -Infinity;
  private readonly writes: { readonly sentAt: number; readonly onEnd: OnEnd }[] = [];

  /** Undefined unless it is the JavaScript client of `pg`. */
  static of(client: PoolClient | undefined): TransactionEnds | undefined {
    const connection = (client as { connection?: unknown } | undefined)?.connection;
    if (!(connection instanceof EventEmitter)) return undefined;
    if (!followed.has(connection)) followed.set(connection, new TransactionEnds(connection));
    return followed.get(connection);
  }

  private constructor(connection: EventEmitter) {
    // First, so that the start is planned before the commit wakes the workers for later events of the transaction.
    connection.prependListener('commandComplete', ({ text }: { text: string }) => {
      if (text === 'COMMIT') this.end(true);
      // ROLLBACK TO SAVEPOINT has this reply too, and so has the COMMIT of an aborted transaction.
      else if (text === 'ROLLBACK' || text === 'PREPARE TRANSACTION') this.changedAt = performance.now();
    });
    connection.on('readyForQuery', ({ status }: { status: string }) => {
      this.idleAt = status === 'I' ? performance.now() : -Infinity;
      // This is all that follows a COMMIT that fails.
      if (status === 'I') this.end(false);
    });
    connection.on('end', () => this.end(false));
  }

  /**
   * Calls `onEnd` when the transaction of a write has ended.
   * @param sentAt before the write was sent, by `performance.now()`
   * @returns false if it may have ended already
   */
  follow(sentAt: number, onEnd: OnEnd): boolean {
    if (this.changedAt >= sentAt) return false;
    this.writes.push({ sentAt, onEnd });
    return true;
  }

  /** Whether the statement that has just succeeded is known to have run outside a transaction. @param sentAt as for {@link follow} */
  hasAutocommitted(sentAt: number): boolean {
    return this.idleAt > sentAt;
  }

  private end(isCommit: boolean): void {
    for (const { sentAt, onEnd } of this.writes) onEnd(isCommit && this.changedAt < sentAt);
    this.writes.length = 0;
    this.changedAt = performance.now();
  }
}
