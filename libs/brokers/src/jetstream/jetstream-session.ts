import type * as Streams from '@nats-io/jetstream';
import type * as Nats from '@nats-io/transport-node';
import { failed, type Outcome, retry, succeeded } from 'nest-deliveries';
import { singleFlight } from '../../../utils/src';
import type { BrokerMessage } from '../broker/broker';
import { answerOf, patience, type Session } from '../broker/sessions';
import { BrokerUnavailableError } from '../errors';

export interface NatsClient {
  readonly nats: typeof Nats;
  readonly streams: typeof Streams;
}

/** JetStream's error codes. */
const [messageExceedsMaximum, storeFailed] = [10054, 10077];
/** The storage of the account or of the server is used up. */
const storageFull = new Set([10002, 10023, 10028, 10047]);
/** The longest pause for full storage, in ms. A client can't see the server's limit, or what other accounts use. */
const fullFor = 30_000;

/** One connection to a NATS server. */
export class JetStreamSession implements Session {
  readonly js: Streams.JetStreamClient;
  readonly closed: AbortSignal;
  /** Since when the storage is full, and the bytes that the account used then. */
  private full: { readonly since: number; readonly used: number } | undefined;
  private isClosing = false;
  /**
   * In bytes.
   *
   * @throws BrokerUnavailableError
   */
  private readonly usedStorage = singleFlight(() => this.askForAccount());

  private constructor(
    readonly client: NatsClient,
    private readonly connection: Nats.NatsConnection,
  ) {
    this.js = client.streams.jetstream(connection);
    const closing = new AbortController();
    this.closed = closing.signal;
    void connection.closed().then((cause) => closing.abort(new BrokerUnavailableError('unreachable', { cause })));
  }

  /** @throws BrokerUnavailableError */
  static async open(client: NatsClient, options: Nats.ConnectionOptions): Promise<JetStreamSession> {
    try {
      return new JetStreamSession(client, await client.nats.connect(options));
    } catch (cause) {
      const { AuthorizationError, UserAuthenticationExpiredError } = client.nats;
      const isRefused = cause instanceof AuthorizationError || cause instanceof UserAuthenticationExpiredError;
      throw new BrokerUnavailableError(isRefused ? 'login_rejected' : 'unreachable', { cause });
    }
  }

  get isOpen(): boolean {
    return !this.isClosing && !this.connection.isClosed();
  }

  /** @throws BrokerUnavailableError */
  async publish({ id, destination, body, headers }: BrokerMessage, timeLeft: number): Promise<Outcome> {
    const all = this.client.nats.headers();
    for (const [name, value] of Object.entries(headers)) all.set(name, value);
    try {
      // The attempt ends first, and decides what a timeout means. This one only frees the request.
      const timeout = Math.ceil(timeLeft) + 500;
      const { stream, seq } = await this.js.publish(destination, body, { msgID: id, headers: all, timeout });
      // An ordinary subscriber can answer too.
      return stream && seq > 0 ? succeeded() : retry('no_stream');
    } catch (error) {
      return this.outcomeOf(error);
    }
  }

  /** @throws BrokerUnavailableError */
  async check(): Promise<void> {
    const used = await this.usedStorage();
    const { full } = this;
    if (full && used >= full.used && performance.now() - full.since < fullFor) {
      throw new BrokerUnavailableError('blocked');
    }
  }

  manager(): Promise<Streams.JetStreamManager> {
    return this.client.streams.jetstreamManager(this.connection, { checkAPI: false, timeout: patience });
  }

  async close(): Promise<void> {
    this.isClosing = true;
    await answerOf(this.connection.close(), 1_000).catch(() => undefined);
  }

  private async outcomeOf(error: unknown): Promise<Outcome> {
    const { nats, streams } = this.client;
    if (!this.isOpen) throw new BrokerUnavailableError('unreachable');
    if (error instanceof nats.InvalidArgumentError && error.message.includes('max_payload')) return failed('too_large');
    if (this.isRefusal(error)) return retry('access_refused');
    if (error instanceof streams.JetStreamApiError) {
      if (error.code === messageExceedsMaximum) return failed('too_large');
      if (error.code === storeFailed) return retry('rejected');
      if (storageFull.has(error.code)) {
        this.full = { since: performance.now(), used: await this.usedStorage() };
        throw new BrokerUnavailableError('blocked');
      }
    }
    // The answer is the same if no stream has the subject and if JetStream is down, for example while the server shuts
    // down.
    await this.usedStorage();
    if (error instanceof streams.JetStreamApiError) return retry(error.code);
    return retry(error instanceof nats.TimeoutError ? 'timeout' : 'no_stream');
  }

  private async askForAccount(): Promise<number> {
    const { nats } = this.client;
    try {
      const { storage, memory } = await (await this.manager()).getAccountInfo();
      return storage + memory;
    } catch (cause) {
      // A user that may only publish is refused, which shows that the server answers.
      if (this.isRefusal(cause)) return 0;
      const hasAnswered = this.isOpen && !(cause instanceof nats.TimeoutError);
      // The next connection may go to another server.
      void this.close();
      throw new BrokerUnavailableError(hasAnswered ? 'no_jetstream' : 'unreachable', { cause });
    }
  }

  isRefusal(error: unknown): boolean {
    return [error, (error as Error).cause].some((each) => each instanceof this.client.nats.PermissionViolationError);
  }
}
