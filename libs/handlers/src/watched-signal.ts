// After a timeout, a plain return counts as unfinished only if the handler has learned of the abort. If every late return
// did, a slow handler would repeat for days. A listener that a library never removes looks like the handler's own, so
// `LateReturns` bounds what it costs. Only that of Node's `fetch` is recognized.
import { getEventListeners } from 'node:events';

/**
 * The abort signal that a handler gets, which notes whether the handler has learned of the abort. Such a handler may
 * have stopped early. Any other one has run to its end, however late.
 */
export class WatchedSignal {
  readonly signal: AbortSignal;
  /** Whether the handler has read `aborted` as true, or got the error of `throwIfAborted`. */
  isAbortRead = false;
  /** Whether the abort has called a listener, which may be the handler's own or one that a library has left behind. */
  isListenerCalled = false;

  /** @param source the signal of the attempt. The module's own code reads it too, so it can't be watched */
  constructor(source: AbortSignal) {
    const controller = new AbortController();
    const { signal } = controller;
    const readAborted = (): boolean => {
      this.isAbortRead ||= source.aborted;
      return source.aborted;
    };
    const throwIfAborted = (): void => {
      if (readAborted()) throw source.reason;
    };
    const abort = (): void => {
      this.isListenerCalled = getEventListeners(signal, 'abort').some((listener) => !isListenerOfFetch(listener));
      controller.abort(source.reason);
    };
    if (source.aborted) abort();
    else source.addEventListener('abort', abort);
    this.signal = Object.defineProperties(signal, {
      aborted: { get: readAborted },
      throwIfAborted: { value: throwIfAborted },
    });
  }
}

/**
 * Whether a listener has the code of the one that `fetch` adds to its signal. `fetch` leaves that there after the
 * request has ended, so it is no sign of unfinished work.
 */
function isListenerOfFetch(listener: object): boolean {
  const { signal } = new AbortController();
  // A request adds the listener when it is created. This one is never sent.
  void new Request('data:,', { signal });
  return getEventListeners(signal, 'abort').some(
    (ofFetch) => ofFetch.toString() === (listener as () => void).toString(),
  );
}
