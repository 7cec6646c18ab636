// The library owns the connection. Nest's `ClientProxy` doesn't report a message that no queue takes, and clients that
// reconnect by themselves buffer messages, which would then arrive after their attempt has ended.
import { inOwnContext } from '../../../queue/src';
import { singleFlight, withTimeout } from '../../../utils/src';
import { BrokerUnavailableError } from '../errors';

/** How long a broker's server may take to accept a connection, or to answer a request. */
export const replyTimeoutMs = 5_000;

/** An open connection to one server of a broker. */
export interface Session {
  readonly isOpen: boolean;
  /** Closes the connection. It never rejects, and doesn't wait for a server that is gone. */
  close(): Promise<void>;
}

/**
 * Waits for a broker's reply, but no longer than the timeout.
 *
 * @throws Error with the code `ETIMEDOUT`
 */
export async function awaitReply<T>(reply: Promise<T>, timeoutMs = replyTimeoutMs): Promise<T> {
  // The array tells a reply of `undefined` from a timeout.
  const answer = await withTimeout(timeoutMs, Promise.all([reply]));
  if (answer) return answer[0];
  throw Object.assign(new Error(`No answer within ${timeoutMs} ms.`), { code: 'ETIMEDOUT' });
}

/**
 * Keeps one connection to a broker, and opens it on demand. Messages are not buffered while it is disconnected, because
 * they stay in the delivery queue. After a failure, the next server is tried first.
 */
export class SessionKeeper<S extends Session> {
  /** The connection that was opened last, which may have closed since. */
  private session: S | undefined;
  /** Opens a connection. Concurrent callers share one attempt, which runs outside their async context. */
  private readonly connectOnce = singleFlight(() => inOwnContext(() => this.connectToAnyServer()));
  /** The round-robin position in the list of servers. It counts all attempts to connect. */
  private nextServerIndex = 0;
  /** Whether `close` was called, after which no connection is opened. */
  private isClosed = false;

  /** @param open connects to one server, or rejects with a `BrokerUnavailableError` */
  constructor(
    private readonly servers: readonly URL[],
    private readonly open: (server: URL) => Promise<S>,
  ) {}

  /**
   * Returns the open connection, and connects first if necessary.
   *
   * @throws BrokerUnavailableError
   */
  current(): S | Promise<S> {
    return this.session?.isOpen ? this.session : this.connectOnce();
  }

  /** Closes the connection permanently. One that is still being opened is closed later, without waiting. */
  async close(): Promise<void> {
    this.isClosed = true;
    await this.session?.close();
  }

  /** Tries each server once, in round-robin order, and returns the first connection that opens. */
  private async connectToAnyServer(): Promise<S> {
    let failure: unknown = new BrokerUnavailableError();
    for (let tried = 0; tried < this.servers.length && !this.isClosed; tried += 1) {
      try {
        const server = this.servers[this.nextServerIndex % this.servers.length]!;
        this.nextServerIndex += 1;
        this.session = await this.open(server);
        if (!this.isClosed) return this.session;
        await this.session.close();
      } catch (error) {
        failure = error;
      }
    }
    throw failure;
  }
}
