import type * as Amqplib from 'amqplib';
import { failed, type Outcome, retry, succeeded } from 'nest-deliveries';
import { singleFlight } from '../../../utils/src';
import { answerOf, type Session } from '../broker/sessions';
import { BrokerUnavailableError } from '../errors';
import { Confirms, type Publication } from './confirms';

/** Reply codes of AMQP 0-9-1. */
export const [accessRefused, notFound] = [403, 404];
const preconditionFailed = 406;

/** The default of amqplib since 0.10.7. RabbitMQ 4.1 refuses the 4,096 bytes of earlier versions. */
const frameMax = { frameMax: '131072' };

/** Adds the settings that the URL's query doesn't have. */
export function withDefaults(url: URL, settings: Readonly<Record<string, string>>): URL {
  const changed = new URL(url);
  for (const [name, value] of Object.entries(settings)) {
    if (!url.searchParams.has(name)) changed.searchParams.set(name, value);
  }
  return changed;
}

/** One connection to RabbitMQ. */
export class RabbitMqSession implements Session {
  isOpen = true;
  private isBlocked = false;
  private lastError: unknown;
  private confirms: Confirms | undefined;
  private readonly reopened = singleFlight(async () => (this.confirms = await this.newChannel()));
  /** The end of the line of messages that are published alone. */
  private alone: Promise<unknown> = Promise.resolve();

  private constructor(
    private readonly connection: Amqplib.ChannelModel,
    private readonly socket: AbortController,
  ) {
    connection.on('error', (error: unknown) => (this.lastError = error));
    connection.on('close', () => void this.close());
    connection.on('blocked', () => (this.isBlocked = true));
    connection.on('unblocked', () => (this.isBlocked = false));
  }

  /** @throws BrokerUnavailableError */
  static async open(amqplib: typeof Amqplib, url: URL, socketOptions: object | undefined): Promise<RabbitMqSession> {
    const socket = new AbortController();
    const options = {
      noDelay: true,
      clientProperties: { connection_name: 'nest-deliveries' },
      ...socketOptions,
      recovery: undefined,
      signal: socket.signal,
    };
    try {
      return new RabbitMqSession(await answerOf(amqplib.connect(withDefaults(url, frameMax).href, options)), socket);
    } catch (cause) {
      socket.abort();
      // amqplib's errors of the handshake have no code. The second is the answer to a virtual host that the user can't
      // open.
      const isRefused = /ACCESS.REFUSED|Expected ConnectionOpenOk/.test(String(cause));
      throw new BrokerUnavailableError(isRefused ? 'login_rejected' : 'unreachable', { cause });
    }
  }

  /** @throws BrokerUnavailableError */
  async publish(publication: Publication): Promise<Outcome> {
    if (this.isBlocked) throw new BrokerUnavailableError('blocked');
    return (await this.publishOn(await this.channel(), publication)) ?? this.publishAlone(publication);
  }

  /** @throws BrokerUnavailableError */
  async check(exchange: string): Promise<void> {
    // A blocked connection is kept: a new one would pass the check, since RabbitMQ blocks it only when it publishes.
    if (this.isBlocked) throw new BrokerUnavailableError('blocked');
    try {
      await answerOf(this.checkExchange(exchange));
    } catch (cause) {
      const { code } = cause as { code?: unknown };
      if (code === notFound) throw new BrokerUnavailableError('no_exchange');
      // Newer versions demand a permission for the check that publishing may not need. The refusal is an answer too.
      if (code === accessRefused) return;
      if (this.isBlocked) throw new BrokerUnavailableError('blocked');
      void this.close();
      throw cause instanceof BrokerUnavailableError ? cause : new BrokerUnavailableError('unreachable', { cause });
    }
  }

  /** A channel without confirmations. The call that makes the broker close it rejects with the reason. */
  async plainChannel(): Promise<Amqplib.Channel> {
    return (await this.connection.createChannel()).on('error', () => undefined);
  }

  async close(): Promise<void> {
    if (!this.isOpen) return;
    this.isOpen = false;
    await answerOf(this.connection.close(), 1_000).catch(() => undefined);
    this.socket.abort();
  }

  /** Uses a separate channel, because a refusal closes it. */
  private async checkExchange(exchange: string): Promise<void> {
    const confirms = await this.newChannel();
    if (exchange !== '') await confirms.checkExchange(exchange);
    await confirms.close();
  }

  /** @returns undefined if the broker has closed the channel because of a message, which may be another one */
  private async publishOn(confirms: Confirms, publication: Publication): Promise<Outcome | undefined> {
    const answer = await confirms.publish(publication);
    if (answer !== 'closed') return answer === 'stored' ? succeeded() : retry(answer);
    if (confirms.closedWith === notFound) throw new BrokerUnavailableError('no_exchange');
    if (confirms.closedWith === undefined) throw new BrokerUnavailableError('unreachable', { cause: this.lastError });
    return undefined;
  }

  /** Finds out whether this message is the one that closed the channel, so that the others don't use up an attempt. */
  private publishAlone(publication: Publication): Promise<Outcome> {
    const outcome = this.alone.then(async () => {
      const confirms = await this.newChannel();
      const own = await this.publishOn(confirms, publication);
      void confirms.close();
      if (own) return own;
      if (confirms.closedWith === preconditionFailed) return failed('too_large');
      return retry(confirms.closedWith === accessRefused ? 'access_refused' : confirms.closedWith!);
    });
    this.alone = outcome.catch(() => undefined);
    return outcome;
  }

  private channel(): Confirms | Promise<Confirms> {
    return this.confirms?.isOpen ? this.confirms : this.reopened();
  }

  private async newChannel(): Promise<Confirms> {
    try {
      return await Confirms.open(this.connection);
    } catch (cause) {
      throw new BrokerUnavailableError('unreachable', { cause: this.lastError ?? cause });
    }
  }
}
