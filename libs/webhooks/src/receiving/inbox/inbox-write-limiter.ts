import { RequestTimeoutError } from '../../../../queue/src';
import { minuteMs, secondMs, Semaphore } from '../../../../utils/src';

/** The longest that a message may have waited for a connection, while the inbox's writes succeed. */
const maxWaitMs = minuteMs;
/** The longest that a message may have waited for a connection, after a write has failed. */
const maxWaitInOutageMs = 5 * secondMs;

/**
 * Limits the inbox's concurrent writes to its number of connections. In the pool's queue, a burst of large messages
 * would time out although PostgreSQL works, and GitHub doesn't send a message again.
 */
export class InboxWriteLimiter {
  private readonly semaphore: Semaphore;
  /** Whether the last write failed, which suggests that PostgreSQL is down. */
  private isFailing = false;

  constructor(maxConcurrentWrites: number) {
    this.semaphore = new Semaphore(maxConcurrentWrites);
  }

  /**
   * Runs a write as soon as a connection is free.
   *
   * @throws RequestTimeoutError if the write has waited too long by then
   */
  run<T>(write: () => Promise<T>): Promise<T> {
    const queuedAt = performance.now();
    return this.semaphore.run(() => {
      const limitMs = this.isFailing ? maxWaitInOutageMs : maxWaitMs;
      if (performance.now() - queuedAt > limitMs) throw new RequestTimeoutError(limitMs);
      return write().then(
        (result) => {
          this.isFailing = false;
          return result;
        },
        (error: unknown) => {
          this.isFailing = true;
          throw error;
        },
      );
    });
  }
}
