// One message is pending per queue, in all processes together. A handler's `orderingKey` reads the body, so a consumer
// can't tell which messages may overtake each other.
import { type MessageSink, type MessageSource, messageSourceKey } from '../../../queue/src';
import type { Broker } from './broker';
import { describeProblem } from './problems';
import type { Session, SessionKeeper } from './sessions';

/**
 * The broker is reachable, but its queue or stream can't be consumed. The error's message completes the sentence "the
 * broker … at …", and `action` tells operators what to do.
 */
export class NotConsumable extends Error {
  constructor(
    state: string,
    readonly action: string,
  ) {
    super(state);
  }
}

/**
 * Attaches a message source to a broker, so that the inbox can consume from it on a separate connection.
 *
 * @param consume runs until the sink's signal aborts, or throws. It may return earlier, to be called again
 */
export function withMessageSource<S extends Session>(
  broker: Broker,
  newSessions: () => SessionKeeper<S>,
  consume: (session: S, sink: MessageSink) => Promise<void>,
): Broker {
  const source: MessageSource = async (sink) => {
    const sessions = newSessions();
    try {
      await consume(await unlessAborted(sessions.current(), sink.signal), sink);
      return undefined;
    } catch (error) {
      const { state, action } =
        error instanceof NotConsumable
          ? { state: `${broker.name} at ${broker.address} ${error.message}`, action: error.action }
          : describeProblem(broker, error);
      return { state: `the broker ${state}`, action };
    } finally {
      await sessions.close();
    }
  };
  return Object.assign(broker, { [messageSourceKey]: source });
}

/** Waits for `work`, but rejects as soon as the signal aborts, because a server may never answer. */
export function unlessAborted<T>(work: T | Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason);
    signal.addEventListener('abort', abort, { once: true });
    void Promise.resolve(work)
      .then(resolve, reject)
      .finally(() => signal.removeEventListener('abort', abort));
    if (signal.aborted) abort();
  });
}
