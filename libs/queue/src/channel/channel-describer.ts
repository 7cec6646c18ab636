import type { Delivery, DeliveryStatus } from '../delivery/delivery';

/** A message in the words of operators. All operators see these fields, except `content` and `body`. */
export interface MessageDescription {
  /** The id by which the receiver knows the message. Default: the id of its first delivery. */
  readonly id?: string;
  /** What kind of message it is, such as `order.paid`. Default: the type of the recorded event. */
  readonly title?: string | null;
  /** What it is about, such as the id of an order. */
  readonly subject?: string | null;
  readonly customer?: string | null;
  /** Its idempotency key. */
  readonly key?: string | null;
  /** Shown instead of the payload, and only to users who may see payloads. */
  readonly content?: unknown;
  /** The exact bytes that are sent, for the same users, who can copy them. Null if they can't be read any more. */
  readonly body?: Uint8Array | null;
  /** All deliveries of the message, the first one first. Default: those of the recorded event, if it has at most 100. */
  readonly deliveryIds?: readonly string[];
  /** How the deliveries ended that clean-up has deleted, if the channel keeps that. */
  readonly deleted?: readonly {
    readonly id: string;
    readonly lane: string | null;
    readonly status: DeliveryStatus;
    readonly lastError: string | null;
  }[];
}

/** A message that matches a search. */
export interface FoundMessage extends MessageDescription {
  readonly deliveryIds: readonly string[];
}

/** What an operator searches for. */
export interface MessageQuery {
  /** An id, a subject, a key, a title or a customer. */
  readonly text: string;
  /** Only messages of this customer. */
  readonly customer: string | undefined;
  /** Only messages whose first delivery has a lower id. */
  readonly before: string | undefined;
  readonly limit: number;
}

/**
 * Describes and finds the messages of a channel, for the dashboard, the admin API and the commands. Sending never calls
 * it.
 */
export interface ChannelDescriber<Payload = unknown, Recipient = unknown> {
  /**
   * Returns a description for each delivery, in the same order.
   *
   * @param options.inDetail false for lists and searches, which don't use `content`
   */
  describe?(
    deliveries: readonly Delivery<Payload, Recipient>[],
    options: { readonly inDetail: boolean },
  ): readonly (MessageDescription | undefined)[] | Promise<readonly (MessageDescription | undefined)[]>;

  /**
   * Returns the newest matching messages. Without it, a search finds recorded subjects, and compares the descriptions
   * of the newest 500 deliveries.
   */
  find?(query: MessageQuery): readonly FoundMessage[] | Promise<readonly FoundMessage[]>;

  /**
   * Returns the lanes whose name or customer is the text, and then those whose customer begins with it. Without it, a
   * search compares the names of the 1,000 receivers with the latest attempts.
   */
  findReceivers?(text: string, limit: number): Promise<readonly { readonly lane: string; readonly isExact: boolean }[]>;

  /** Returns the lanes at a host. It may be slow: a search calls it only if nothing else matches. @internal */
  findByHost?(text: string, limit: number): Promise<readonly { readonly lane: string; readonly isExact: boolean }[]>;

  /** The subjects, keys and customers that `describe` returns are all stored as names. @internal */
  readonly isIndexed?: true;

  /** Errors which mean that the receiver was turned off or removed. They are not reported as an outage. */
  readonly disabledErrors?: readonly string[];

  /**
   * Returns those of the lanes whose receivers no longer exist. Their earlier failures are not reported.
   *
   * @internal
   */
  removedReceivers?(lanes: readonly string[]): Promise<readonly string[]>;
}
