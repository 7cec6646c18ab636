import { isObservable, lastValueFrom, type Observable } from 'rxjs';
import { takeUntil } from 'rxjs/operators';
import {
  asCause,
  type Attempt,
  type AttemptAbortedError,
  cancelled,
  deliveriesOfCall,
  type Delivery,
  endOfAttempt,
  failed,
  isError,
  isOutcome,
  kindOfThrown,
  type Outcome,
  postponed,
  retry,
  succeeded,
  timeoutKind,
  withDetails,
} from '../../queue/src';
import type { Handler } from './find-handlers';
import type { BatchHandling, Handling } from './handler.decorator';
import type { LateReturns } from './late-returns';
import { WatchedSignal } from './watched-signal';

/** The payload that a handler is called with, and the event or inbox message that it came from. */
export interface OpenedMessage extends Pick<Handling, 'message' | 'event'> {
  readonly payload: unknown;
}

/** What a call needs besides its payload. */
interface CallContext {
  /** The transaction of a transactional handler. */
  readonly tx?: unknown;
  /** Set if the handler's work lasts after a timeout. That ends a transaction, and keeps an email from being sent. */
  readonly lateReturns?: LateReturns;
}

/**
 * The functions that create an outcome other than success, by name. A handler that returns one without calling it has
 * not done its work.
 */
const unsuccessfulOutcomeFactories = Object.entries({ retry, failed, cancelled, postponed });

/**
 * Calls a handler's method, and turns its result into an outcome. A result that is not an outcome counts as success.
 *
 * @throws TypeError if the method returns a function such as `retry` without calling it, or a list of outcomes that
 *   doesn't fit its batch
 */
export async function callHandler(
  handler: Handler,
  opened: OpenedMessage,
  delivery: Delivery,
  attempt: Attempt,
  context: CallContext,
): Promise<Outcome> {
  const result = await resultOfHandler(handler, opened, delivery, attempt, context);
  const isListed = handler.batchSize !== undefined && isOutcomeList(result);
  return isListed ? outcomeOfList(handler, result, delivery, attempt) : toOutcome(result);
}

/** Returns the name of the function, if a handler has returned one such as `retry` without calling it. */
const uncalledFactoryName = (result: unknown): string | undefined =>
  unsuccessfulOutcomeFactories.find(([, create]) => create === result)?.[0];

/** Turns the result for one payload or one call into an outcome. */
function toOutcome(result: unknown): Outcome {
  const name = uncalledFactoryName(result);
  if (name) {
    throw new TypeError(`The handler returned the function ${name} without calling it. Write return ${name}(…).`);
  }
  return isOutcome(result) ? result : succeeded();
}

/** Whether a result says what has become of a delivery, so that it doesn't count as a success by default. */
const isExplicit = (result: unknown): boolean =>
  isOutcome(result) || isError(result) || uncalledFactoryName(result) !== undefined;

/** Whether a result lists outcomes or errors. Any other list, such as the rows of a bulk insert, is a success. */
const isOutcomeList = (result: unknown): result is readonly unknown[] =>
  Array.isArray(result) && result.some(isExplicit);

/**
 * Turns a method's list into the outcome of its call, whose details have the outcome of each delivery. An error in the
 * list retries its delivery.
 *
 * @throws the list's first error, if it concerns the whole call
 */
function outcomeOfList(handler: Handler, list: readonly unknown[], delivery: Delivery, attempt: Attempt): Outcome {
  const payloadCount = deliveriesOfCall(delivery, attempt).length;
  const hasSeparateOutcomes = !handler.transactional && list.length === payloadCount && payloadCount > 1;
  const firstError = list.find(isError);
  if (firstError && !hasSeparateOutcomes) throw firstError;
  if (handler.transactional) {
    throw new TypeError(
      'The handler returned a list of outcomes, but its transaction commits for all payloads or none. Return one outcome, or remove transactional.',
    );
  }
  if (list.length !== payloadCount) {
    throw new TypeError(
      `The handler's list of outcomes must have the length of its batch, ${payloadCount}; got ${list.length}. Return one for each payload, with undefined for a success.`,
    );
  }
  if (payloadCount === 1) return toOutcome(list[0]);
  // Unlike `map`, this visits the holes of a sparse list.
  const listed = Array.from(list, (item) => (isError(item) ? retry(kindOfThrown(item)) : toOutcome(item)));
  const listedErrors = new Map(
    list.flatMap((error, index) => (isError(error) ? [[index, { error, method: handler.place }] as const] : [])),
  );
  return withDetails(succeeded(), { listed, listedErrors });
}

/**
 * Calls a handler's method, and returns its raw result, or the last value of an observable.
 *
 * @throws the reason of the abort, if the method may have stopped because of it and returns no outcome
 */
export function resultOfHandler(
  handler: Handler,
  { payload, message, event }: OpenedMessage,
  delivery: Delivery,
  attempt: Attempt,
  { tx, lateReturns }: CallContext = {},
): Promise<unknown> {
  return asCause(delivery, async () => {
    const handling = new HandlerCall(tx, delivery, message, event, attempt);
    const result = await (handler.batchSize === undefined
      ? handler.call(payload, handling)
      : callWithBatch(handler, handling, deliveriesOfCall(delivery, attempt)));
    // An observable does nothing until it is subscribed to.
    const last = isObservable(result) ? await lastValueOf(result, attempt) : result;
    const sign = HandlerCall.signOfStop(handling);
    if (sign === undefined || isOutcome(last)) return last;

    // Of a result that may be incomplete, only the outcomes count.
    const abort = attempt.signal.reason as AttemptAbortedError;
    const list = handler.batchSize !== undefined && isOutcomeList(last) ? Array.from(last) : undefined;
    if (list?.every(isExplicit)) return list;
    const deliveries = deliveriesOfCall(delivery, attempt);
    const outcomes = sign === 'listener' ? await lateReturns?.outcomesOf(handler, deliveries) : undefined;
    if (list) return list.map((item, index) => (isExplicit(item) ? item : (outcomes?.[index] ?? retry(abort.kind))));
    if (outcomes) return outcomes[0];
    throw abort;
  });
}

/** Calls the method of a handler with `batchSize`. It always gets a list, also for a delivery that runs alone. */
async function callWithBatch(
  handler: Handler,
  handling: HandlerCall,
  deliveries: readonly Delivery[],
): Promise<unknown> {
  const batchHandling: BatchHandling<unknown> = Object.assign(handling, { deliveries });
  const payloads = deliveries.map(({ payload }) => payload);
  const result = await handler.call(payloads, batchHandling);
  if (!Array.isArray(result)) return result;
  // The result of `payloads.map(async …)` would otherwise count as a success before its work is done, and that of
  // `Promise.allSettled` despite its rejections.
  return (await Promise.all(result)).map(unwrapSettled);
}

/**
 * Returns the value of an item from `Promise.allSettled`, or throws its reason. Any other item is returned as it is,
 * such as a row that has a `status` among other columns.
 */
function unwrapSettled(item: unknown): unknown {
  if (typeof item !== 'object' || item === null || Object.keys(item).length !== 2) return item;
  const settled = item as PromiseSettledResult<unknown>;
  if (settled.status === 'rejected' && 'reason' in settled) throw settled.reason;
  return settled.status === 'fulfilled' && 'value' in settled ? settled.value : item;
}

/**
 * Waits for the last value of a handler's observable. An abort unsubscribes with an error, so that an observable that
 * was cut off never looks like a success.
 */
function lastValueOf(results: Observable<unknown>, attempt: Attempt): Promise<unknown> {
  const cutOff = endOfAttempt(attempt).then(() => attempt.signal.throwIfAborted());
  return lastValueFrom(results.pipe(takeUntil(cutOff)), { defaultValue: undefined });
}

/**
 * The second argument of a handler's method. It creates the abort signal only if the handler reads it, because that is
 * expensive.
 */
class HandlerCall implements Handling<unknown> {
  /** The number of the current attempt. */
  readonly attempt: number;
  /** The attempt in progress, which provides the abort signal. */
  readonly #running: Attempt;
  #watched: WatchedSignal | undefined;

  constructor(
    readonly tx: unknown,
    readonly delivery: Delivery,
    readonly message: Handling['message'],
    readonly event: Handling['event'],
    running: Attempt,
  ) {
    this.attempt = running.number;
    this.#running = running;
  }

  /**
   * Returns why the method that got `call` may have returned before its work was done, or undefined if it can't have.
   * Any abort but the timeout counts, because it won't recur, and nothing shows who reads an `AbortSignal.any`.
   */
  static signOfStop(call: HandlerCall): 'abort' | 'listener' | undefined {
    const watched = call.#watched;
    const abort = watched && (call.#running.signal.reason as AttemptAbortedError | undefined);
    if (!watched || !abort) return undefined;
    if (abort.kind !== timeoutKind || watched.isAbortRead) return 'abort';
    return watched.isListenerCalled ? 'listener' : undefined;
  }

  get signal(): AbortSignal {
    this.#watched ??= new WatchedSignal(this.#running.signal);
    return this.#watched.signal;
  }
}
