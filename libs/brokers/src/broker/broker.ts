// Exchanges, queues and streams are not declared. They belong to the deployment, which chooses durability and limits.
// The exceptions are JetStream's consumer, and the place for messages that can't be stored.
import type { Outcome } from '../../../deliveries/src';

/** A delivery, ready to be published. */
export interface BrokerMessage {
  /** The id of the delivery. It is the same on every attempt. */
  readonly id: string;
  /** The routing key, subject or topic. */
  readonly destination: string;
  /** The payload as JSON. */
  readonly body: string;
  readonly orderingKey: string | null;
  /**
   * The headers from `messageHeaders`, plus `ordering-key` if the delivery has one, and `traceparent` if the
   * application uses OpenTelemetry.
   */
  readonly headers: Readonly<Record<string, string>>;
  readonly createdAt: Date;
}

/** The connection of a `BrokerChannel`. `rabbitMq` and `jetStream` return one; implement it for other brokers. */
export interface Broker {
  /** The start of the reason that a pause shows, such as `kafka`: 1 to 32 of `a-z 0-9 _`, beginning with a letter. */
  readonly name: string;
  /** The hosts and ports, for logs and the dashboard. Never include credentials. */
  readonly address: string;

  /**
   * Publishes one message, and connects first if necessary. Returns `succeeded()` only after the broker has confirmed
   * that it stored the message.
   *
   * @param timeLeft the time until the attempt ends, in ms
   * @throws BrokerUnavailableError if the failure is not specific to this message. Any other error counts as a failed
   *   attempt
   */
  publish(message: BrokerMessage, timeLeft: number): Promise<Outcome>;

  /** Makes a round trip to the broker, and connects first if necessary. Rejects if it would accept no message. */
  check(): Promise<void>;

  /** Closes the connection at shutdown. */
  close(): Promise<void>;
}
