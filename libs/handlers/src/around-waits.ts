// An attempt enters the limit on transactions before `around`, so that its time limit begins with its turn. If `around`
// waits, the attempt may lend its place to others. Until a handler's first call of `run` shows whether `around` holds a
// connection, its jobs lend only as many places as the pool has connections to spare.
import {
  type Attempt,
  type Delivery,
  type BorrowedConnections,
  lendPlaceIfUnused,
  type LentPlace,
  type Outcome,
} from '../../queue/src';
import type { TransactionLimit } from './transaction-limit';

/** The pool from which handlers get their transactions. */
export interface TransactionPool {
  readonly size: number;
  readonly borrowedConnections: BorrowedConnections;
}

/**
 * Decides whether a transactional attempt lends its place in the limit on transactions while it waits in
 * `handlers.around`.
 *
 * It doesn't if `around` holds a connection, as for an advisory lock. Each further attempt would take one too, until
 * the pool has none left for the transaction that they all wait for. `around` may also take its connection after the
 * wait, which shows only when it calls `run`.
 */
export class AroundWaits {
  /** Whether each handler's `around` has ever called `run` with a connection. Unset until its first call. */
  private readonly runsWithConnection = new Map<string, boolean>();
  /** The running attempts that have lent their place before their handler's first call of `run`. */
  private readonly earlyLenders = new Set<Delivery>();

  constructor(
    private readonly limit: TransactionLimit,
    private readonly pool: TransactionPool,
  ) {}

  /** Runs an attempt. `work` must take the place just before it opens the handler's transaction. */
  run(
    handler: string,
    delivery: Delivery,
    attempt: Attempt,
    work: (takePlace: LentPlace['take']) => Promise<Outcome>,
  ): Promise<Outcome> {
    return this.pool.borrowedConnections.watch((mayHoldConnection) => {
      const place = lendPlaceIfUnused(
        attempt,
        () => this.limit.withdraw(delivery),
        () => !mayHoldConnection() && this.admitLender(handler, delivery),
      );
      const takePlace: LentPlace['take'] = () => {
        this.runsWithConnection.set(handler, this.runsWithConnection.get(handler) === true || mayHoldConnection());
        return place.take();
      };
      return work(takePlace).finally(() => {
        place.close();
        this.earlyLenders.delete(delivery);
      });
    });
  }

  /** Whether an attempt that has no connection yet may lend its place. */
  private admitLender(handler: string, delivery: Delivery): boolean {
    const runsWithConnection = this.runsWithConnection.get(handler);
    if (runsWithConnection !== undefined) {
      return !runsWithConnection;
    }
    // Even if all of these attempts take a connection, one must be left for a transaction.
    const attemptsAfterLending = this.limit.capacity + this.earlyLenders.size + 1;
    if (attemptsAfterLending >= this.pool.size) {
      return false;
    }
    this.earlyLenders.add(delivery);
    return true;
  }
}
