import { setImmediate as nextTurn } from 'node:timers/promises';
import { DeliveriesLogger } from '../../../../../options/src';
import { withTimeout } from '../../../../../utils/src';
import { isPoolTimeoutError } from '../../clients/errors';
import type { RunningCalls } from '../running-calls';

/** How long a transaction may take to begin before its pool counts as full. Prisma's callers give up after 2 s. */
const maxBeginMs = 250;
/**
 * The shorter limit while an earlier transaction still waits. It leaves time to join the caller's transaction with a
 * savepoint.
 */
const maxBeginOnFullPoolMs = 10;

/** A callback that runs in a transaction. */
type Work<T> = (tx: unknown) => Promise<T>;

/**
 * Gives up transactions that don't begin, for applications that have the option `transaction` but not
 * `standaloneCalls`. It takes each delay for a full pool, although the option may be joining a busy transaction.
 */
export class StallGuard {
  /** How many transactions were given up, and still wait for a connection. */
  private stalledCount = 0;
  private hasWarned = false;

  constructor(private readonly runningCalls: RunningCalls) {}

  /**
   * Runs `work` in the transaction that `open` opens, if that begins soon. One that begins later stays empty.
   *
   * @returns undefined if `work` was not called
   */
  async run<T>(open: (work: Work<T | undefined>) => Promise<T | undefined>, work: Work<T>): Promise<[T] | undefined> {
    const state = { hasBegun: false, isGivenUp: false };
    const opened = open(async (tx) => {
      if (state.isGivenUp) return undefined;
      state.hasBegun = true;
      return await work(tx);
    });
    // A shutdown waits for it, even if it is given up. Prisma 6 can't disconnect while a transaction waits to begin.
    void this.runningCalls.track(opened, { isReported: false });
    try {
      const limitMs = this.stalledCount > 0 ? maxBeginOnFullPoolMs : maxBeginMs;
      await withTimeout(limitMs, opened);
      // After a blocked event loop, the timer fires before the answers that have arrived are read.
      if (!state.hasBegun) await nextTurn();
      if (state.hasBegun) return [(await opened) as T];
    } catch (error) {
      if (state.hasBegun || !isPoolTimeoutError(error)) throw error;
    }
    state.isGivenUp = true;
    this.stalledCount += 1;
    void opened.catch(() => undefined).finally(() => (this.stalledCount -= 1));
    this.warnOnce();
    return undefined;
  }

  private warnOnce(): void {
    if (this.hasWarned) return;
    this.hasWarned = true;
    new DeliveriesLogger().warn(
      'A call of sendMail or emit bypassed the option transaction, because that was slow to begin. The call commits by itself, ' +
        "even if its caller rolls back. In DeliveriesModule, set standaloneCalls: 'transaction' if your option joins the " +
        "caller's transaction or sets a role, and standaloneCalls: 'direct' if it only opens a new transaction.",
    );
  }
}
