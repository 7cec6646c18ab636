// A handler gets its own signal, which notes whether the handler has learned of the abort. Only then does a plain
// return count as unfinished. If every late return did, a slow handler would repeat for days. A listener that a library
// never removes looks like the handler's own, and only that of `fetch` is recognized.
import { getEventListeners } from 'node:events';

/**
 * The abort signal that a handler gets, which notes whether the handler has learned of the abort. Such a handler may
 * have stopped early. Any other one has run to its end, however late.
 */
export class WatchedSignal {
  readonly signal: AbortSignal;
  /** Whether the handler has read `aborted` as true, got the error of `throwIfAborted`, or had its listener called. */
  isAbortNoticed = false;

  /** @param source the signal of the attempt. The module's own code reads it too, so it can't be watched */
  constructor(source: AbortSignal) {
    const controller = new AbortController();
    const { signal } = controller;
    const readAborted = (): boolean => {
      this.isAbortNoticed ||= source.aborted;
      return source.aborted;
    };
    const throwIfAborted = (): void => {
      if (readAborted()) throw source.reason;
    };
    const abort = (): void => {
      const hasOwnListener = getEventListeners(signal, 'abort').some((listener) => !isListenerOfFetch(listener));
      this.isAbortNoticed ||= hasOwnListener;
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
