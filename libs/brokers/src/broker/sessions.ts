import { inOwnContext } from '../../../queue/src';
import { singleFlight, withTimeout } from '../../../utils/src';
import { BrokerUnavailableError } from '../errors';

/** How long a server may take to accept a connection, or to answer a check, in ms. */
export const patience = 5_000;

/** An open connection to one server. */
export interface Session {
  readonly isOpen: boolean;
  /** Never rejects, and doesn't wait for a server that is gone. */
  close(): Promise<void>;
}

/**
 * Waits for a server's answer.
 *
 * @throws Error with the code `ETIMEDOUT`
 */
export async function answerOf<T>(asked: Promise<T>, ms = patience): Promise<T> {
  const answer = await withTimeout(ms, Promise.all([asked]));
  if (answer) return answer[0];
  throw Object.assign(new Error(`No answer within ${ms} ms.`), { code: 'ETIMEDOUT' });
}

/**
 * Keeps one connection, and opens it when it is needed. Nothing is buffered while there is none: the queue is the
 * buffer. After a failure, the next server is tried first.
 */
export class Sessions<S extends Session> {
  private session: S | undefined;
  private readonly opened = singleFlight(() => inOwnContext(() => this.openAny()));
  private turn = 0;
  private isClosed = false;

  /** @param open rejects with a `BrokerUnavailableError` */
  constructor(
    private readonly servers: readonly URL[],
    private readonly open: (server: URL) => Promise<S>,
  ) {}

  /** @throws BrokerUnavailableError */
  current(): S | Promise<S> {
    return this.session?.isOpen ? this.session : this.opened();
  }

  /** Doesn't wait for a connection that is being opened. It is closed when it is open. */
  async close(): Promise<void> {
    this.isClosed = true;
    await this.session?.close();
  }

  private async openAny(): Promise<S> {
    let failure: unknown = new BrokerUnavailableError();
    for (let tried = 0; tried < this.servers.length && !this.isClosed; tried += 1) {
      try {
        this.session = await this.open(this.servers[this.turn++ % this.servers.length]!);
        if (!this.isClosed) return this.session;
        await this.session.close();
      } catch (error) {
        failure = error;
      }
    }
    throw failure;
  }
}
