import type { ApplicationPool } from '../clients/application-pool';
import { getAsyncValue, withAsyncValue } from '../../core/process/async-values';

/** Tells whether a connection that was requested from the pool has been given back. */
type IsReleased = () => boolean;

/** Tells whether a piece of the application's code holds a connection of the pool that its transactions come from. */
export class BorrowedConnections {
  /** Stops listening for checkouts from the application's pool. */
  private unwatchPool: (() => void) | undefined;

  /** @param hasTransactionOption without an `applicationPool`, that option uses a pool that the module can't see */
  constructor(
    private readonly applicationPool: ApplicationPool | undefined,
    private readonly hasTransactionOption: boolean,
  ) {}

  /**
   * Calls `work` in an async context whose checkouts are tracked.
   *
   * @param work gets a check whether its context holds a connection or waits for one. That is always true for a pool
   *   that the module can't see
   */
  watch<T>(work: (mayHoldConnection: () => boolean) => T): T {
    if (this.hasTransactionOption && !this.applicationPool) {
      return work(() => true);
    }
    this.unwatchPool ??= this.applicationPool?.onCheckout((isReleased) => this.noteCheckout(isReleased));
    const checkouts = new Set<IsReleased>();
    return withAsyncValue(this, checkouts, () => work(() => [...checkouts].some((isReleased) => !isReleased())));
  }

  /** Notes that the current async context asks for a connection. */
  noteCheckout(isReleased: IsReleased): void {
    const checkouts = getAsyncValue(this) as Set<IsReleased> | undefined;
    if (!checkouts) {
      return;
    }
    // A long job would otherwise keep an entry for each of its queries.
    for (const isEarlierReleased of checkouts) {
      if (isEarlierReleased()) {
        checkouts.delete(isEarlierReleased);
      }
    }
    checkouts.add(isReleased);
  }

  /** Stops listening to the application's pool. */
  close(): void {
    this.unwatchPool?.();
  }
}
