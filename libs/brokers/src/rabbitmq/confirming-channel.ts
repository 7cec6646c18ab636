import type { ChannelModel, ConfirmChannel, Message, Options } from 'amqplib';

/** A message for RabbitMQ, as the arguments of amqplib's `publish`. */
export interface Publication {
  readonly exchange: string;
  readonly routingKey: string;
  readonly content: Buffer;
  readonly properties: Options.Publish & { readonly messageId: string };
}

/**
 * RabbitMQ's verdict on a published message. `closed` means that the channel closed first, so the message may or may
 * not be stored.
 */
export type PublishVerdict = 'stored' | 'unroutable' | 'rejected' | 'closed';

/** An AMQP channel in confirm mode. RabbitMQ also confirms a message that no queue takes, after it has returned it. */
export class ConfirmingChannel {
  /** Whether the AMQP channel is still open. */
  isOpen = true;
  /**
   * The reply code with which the broker closed the channel. It is undefined if the channel is open, or has closed with
   * its connection.
   */
  closedWith: number | undefined;
  /**
   * The messages that await a confirmation, by message id, with a callback for each copy. After a timeout, two copies
   * can be unconfirmed, and a return then counts for both.
   */
  private readonly unconfirmed = new Map<
    string,
    { copies: Set<(answer: PublishVerdict) => void>; isReturned: boolean }
  >();

  private constructor(private readonly channel: ConfirmChannel) {
    channel.on('error', ({ code }: Error & { code?: number }) => {
      this.closedWith = code;
    });
    // This listener runs before amqplib's, whose errors look like rejections, and which skips some messages in older
    // versions.
    channel.prependListener('close', () => {
      this.isOpen = false;
      for (const { copies } of this.unconfirmed.values()) {
        for (const answer of copies) answer('closed');
      }
    });
    channel.on('return', ({ properties }: Message) => {
      const message = this.unconfirmed.get(properties.messageId as string);
      if (message) message.isReturned = true;
    });
  }

  /** Opens an AMQP channel in confirm mode on the connection. */
  static async open(connection: ChannelModel): Promise<ConfirmingChannel> {
    return new ConfirmingChannel(await connection.createConfirmChannel());
  }

  /** Publishes a message, and resolves with the broker's verdict on it. It never rejects. */
  publish({ exchange, routingKey, content, properties }: Publication): Promise<PublishVerdict> {
    const id = properties.messageId;
    const message = this.unconfirmed.get(id) ?? { copies: new Set(), isReturned: false };
    this.unconfirmed.set(id, message);
    return new Promise((resolve) => {
      const answer = (given: PublishVerdict): void => {
        if (message.copies.delete(answer) && message.copies.size === 0) this.unconfirmed.delete(id);
        resolve(given);
      };
      message.copies.add(answer);
      try {
        // Ignores the signal of a full buffer: the channel's concurrency limits what is unconfirmed.
        this.channel.publish(exchange, routingKey, content, properties, (error: unknown) => {
          if (error) answer('rejected');
          else answer(message.isReturned ? 'unroutable' : 'stored');
        });
      } catch {
        answer('closed');
      }
    });
  }

  /** Checks that an exchange exists. Otherwise it rejects with the code 404, and the broker closes the channel. */
  async checkExchange(exchange: string): Promise<void> {
    await this.channel.checkExchange(exchange);
  }

  /** Closes the AMQP channel, and ignores errors. */
  async close(): Promise<void> {
    await this.channel.close().catch(() => undefined);
  }
}
