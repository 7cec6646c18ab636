import { DeliveriesLogger } from '../../../../options/src';
import { TransactionRequiredError } from '../../core/errors';

const logger = new DeliveriesLogger();

/** Returns the message of a TransactionRequiredError, and undefined for any other error. */
const describeRefusal = (error: unknown): string | undefined =>
  error instanceof TransactionRequiredError ? error.message : undefined;

/**
 * The promise of a call whose `await` may have been forgotten. Node ends the process if a promise rejects that nothing
 * awaits. A TransactionRequiredError is logged instead, because it occurs after the caller's code has continued. If the
 * promise is awaited, it rejects as usual.
 */
export class MaybeFloating<T> extends Promise<T> {
  /** Whether the caller has awaited this promise, or attached a handler to it. */
  private isAwaited = false;

  /** Makes `then` return an ordinary promise. */
  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  /**
   * Wraps the promise of a call, so that its error is logged if the caller doesn't await it.
   *
   * @param describe returns the log's text for an error, or undefined if that error should end the process as usual.
   *   Default: only a TransactionRequiredError is logged
   */
  static of<T>(call: Promise<T>, describe = describeRefusal): Promise<T> {
    // A second `then` on `call` would hide the functions that await it from its call stack.
    const result = new MaybeFloating<T>((resolve, reject) => {
      call.then(resolve, (thrown: unknown) => {
        reject(thrown);
        const message = describe(thrown);
        if (message !== undefined) result.logIfFloating(message);
      });
    });
    return result;
  }

  /**
   * Notes that the promise is awaited. `await`, `Promise.all` and `catch` all call this, because the constructor is not
   * that of a plain promise.
   */
  override then<A = T, B = never>(
    onFulfilled?: ((value: T) => A | PromiseLike<A>) | null,
    onRejected?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.isAwaited = true;
    return super.then(onFulfilled, onRejected);
  }

  /** Handles this promise's rejection, and logs a missing `await` unless it is awaited by the next turn. */
  private logIfFloating(message: string): void {
    const log = (): void => {
      if (!this.isAwaited) logger.error(`Missing await: ${message}`);
    };
    super.then(undefined, () => setImmediate(log));
  }
}
