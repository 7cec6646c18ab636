import { type Attempt, type AttemptAbortedError, causesOf, propertyOf, isPoolTimeoutError } from '../../queue/src';

/** The kind of an attempt that failed because the application's pool gave it no connection in time. */
export const poolTimeoutKind = 'pool_timeout';

/** Replaces the timeout of an attempt that spent most of its time waiting for a database connection. */
class PoolTimeoutError extends Error {
  override readonly name = 'PoolTimeoutError';
}

/** Whether an error, or one of its causes, says that the application's pool gave no connection in time. */
export const isPoolTimeout = (thrown: unknown): boolean =>
  causesOf(thrown).some((error) => propertyOf(error, 'name') === 'PoolTimeoutError' || isPoolTimeoutError(error));

/**
 * Runs a handler's transaction, and turns a timeout into a `PoolTimeoutError` if beginning the transaction took most of
 * the time. Most pools let callers wait without a limit, and so throw no error themselves.
 *
 * @param timeout the time limit of the attempt, in ms
 * @param transaction must call `onBegun` before it calls the handler
 */
export async function detectPoolTimeout<T>(
  attempt: Attempt,
  timeout: number,
  transaction: (onBegun: () => void) => Promise<T>,
): Promise<T> {
  const remainingBeforeMs = attempt.remaining();
  let remainingAfterMs = 0;
  try {
    return await transaction(() => {
      remainingAfterMs ||= attempt.remaining();
    });
  } catch (error) {
    const waited = Math.round(remainingBeforeMs - remainingAfterMs);
    const abort = attempt.signal.reason as AttemptAbortedError | undefined;
    if (abort?.kind !== 'timeout' || waited <= timeout / 2) throw error;
    throw new PoolTimeoutError(`The handler waited ${waited} of its ${timeout} ms for a database connection.`);
  }
}
