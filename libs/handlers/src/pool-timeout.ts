import { type Attempt, type AttemptAbortedError, causesOf, propertyOf, saysPoolTimeout } from '../../queue/src';

/** The kind of an attempt that failed because the application's pool gave it no connection in time. */
export const poolTimeoutKind = 'pool_timeout';

class PoolTimeoutError extends Error {
  override readonly name = 'PoolTimeoutError';
}

export const isPoolTimeout = (thrown: unknown): boolean =>
  causesOf(thrown).some((error) => propertyOf(error, 'name') === 'PoolTimeoutError' || saysPoolTimeout(error));

/**
 * Most pools let callers wait without a limit. So a timeout is put down to the pool if the transaction took most of the
 * time to begin.
 *
 * @param timeout of the attempt, in ms
 * @param transaction calls `onBegun` before the handler
 */
export async function watchingPool<T>(
  attempt: Attempt,
  timeout: number,
  transaction: (onBegun: () => void) => Promise<T>,
): Promise<T> {
  const leftBefore = attempt.remaining();
  let leftAfter = 0;
  try {
    return await transaction(() => (leftAfter ||= attempt.remaining()));
  } catch (error) {
    const waited = Math.round(leftBefore - leftAfter);
    const abort = attempt.signal.reason as AttemptAbortedError | undefined;
    if (abort?.kind !== 'timeout' || waited <= timeout / 2) throw error;
    throw new PoolTimeoutError(`The handler waited ${waited} of its ${timeout} ms for a database connection.`);
  }
}
