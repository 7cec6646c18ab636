// Where the brokers' consumers meet the inbox. Neither library imports the other.

/** The key of the {@link MessageSource} of a broker that names something to consume. */
export const messageSourceKey = Symbol.for('nest-deliveries.message-source');

export const messageSourceOf = (broker: unknown): MessageSource | undefined =>
  Object(broker)[messageSourceKey] as MessageSource | undefined;

export interface SourcedMessage {
  readonly id: string;
  readonly kind: string;
  readonly body: Uint8Array;
  readonly orderingKey?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/** Why a source delivers nothing. `state` completes a sentence, such as "the broker … is unreachable". */
export interface SourceProblem {
  readonly state: string;
  readonly action: string;
}

export interface MessageSink {
  /** Aborts at shutdown. */
  readonly signal: AbortSignal;
  /**
   * The source works.
   *
   * @param news worth a line in the log
   */
  connected(news?: string): void;
  /**
   * Stores a message, and tries until that works. Acknowledge it afterwards.
   *
   * @param setAside called instead for a message that can never be stored. It keeps it elsewhere and returns the place,
   *   or a problem to be called again
   * @param lost ends the tries with a rejection
   */
  take(message: SourcedMessage, setAside: () => Promise<string | SourceProblem>, lost: AbortSignal): Promise<void>;
}

/**
 * Connects, and passes on one message at a time, until the connection is lost or the sink's signal aborts. Never
 * rejects.
 */
export type MessageSource = (sink: MessageSink) => Promise<SourceProblem | undefined>;
