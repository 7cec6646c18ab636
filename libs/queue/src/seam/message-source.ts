// The interface between the brokers' consumers and the inbox. It is here so that neither library imports the other.
//
// The inbox finds a consumer under the symbol `messageSourceKey`, so `Broker` promises nothing about it.

/** The key under which a broker that is configured to consume exposes its {@link MessageSource}. */
export const messageSourceKey = Symbol.for('nest-deliveries.message-source');

/** Returns the consumer of a broker, or undefined if the broker is not configured to consume. */
export const messageSourceOf = (broker: unknown): MessageSource | undefined =>
  Object(broker)[messageSourceKey] as MessageSource | undefined;

/** A message that a broker's consumer has received, and passes to the inbox. */
export interface SourcedMessage {
  readonly id: string;
  readonly kind: string;
  readonly routingKey?: string;
  readonly queue?: string;
  readonly body: Uint8Array;
  readonly contentType?: string;
  readonly orderingKey?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/**
 * Why a broker's consumer receives no messages, and what to do. `state` completes a sentence, such as "the broker … is
 * unreachable".
 */
export interface SourceProblem {
  readonly state: string;
  readonly action: string;
}

/** The inbox as a broker's consumer sees it: it stores the messages, and tracks whether the consumer is connected. */
export interface MessageSink {
  /** Aborts at shutdown. */
  readonly signal: AbortSignal;
  /**
   * Reports that the consumer is connected and works.
   *
   * @param news a line for the log, if there is something to say
   */
  connected(news?: string): void;
  /** Whether the inbox can store a message now. If not, it has reported why. */
  canStore(): Promise<boolean>;
  /**
   * Stores a message, and retries until that works. Acknowledge the message afterwards.
   *
   * @param setAside called instead for a message that can never be stored. It moves the message elsewhere and returns
   *   the place, or returns a problem in order to be called again
   * @param lost ends the retries with a rejection
   */
  take(message: SourcedMessage, setAside: () => Promise<string | SourceProblem>, lost: AbortSignal): Promise<void>;
}

/**
 * A broker's consumer. It connects, and passes one message at a time to the sink, until the connection is lost or the
 * sink's signal aborts. Never rejects.
 */
export type MessageSource = (sink: MessageSink) => Promise<SourceProblem | undefined>;
