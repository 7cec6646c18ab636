import type { Delivery, DeliveryStatus } from '../../core/delivery/delivery';

/** Describes a message in terms that operators know. All operators see these fields, except `content` and `body`. */
export interface MessageDescription {
  /** The id by which the receiver knows the message. Default: the id of its first delivery. */
  readonly id?: string;
  /** What kind of message it is, such as `order.paid`. Default: the type of the recorded event. */
  readonly title?: string | null;
  /** What the message is about, such as the id of an order. */
  readonly subject?: string | null;
  /** The customer that the message belongs to. */
  readonly customer?: string | null;
  /** The message's idempotency key. */
  readonly key?: string | null;
  /** The content to show instead of the payload. Only users who may see payloads get it. */
  readonly content?: unknown;
  /** The exact bytes that are sent, for users who may see payloads to copy. Null if they can't be read any more. */
  readonly body?: Uint8Array | null;
  /** The message's deliveries, starting with its first. Default: those of the recorded event, if it has at most 100. */
  readonly deliveryIds?: readonly string[];
  /** The outcomes of the deliveries that clean-up has deleted, if the channel keeps them. */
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
  /** Limits the search to the messages of this customer. */
  readonly customer: string | undefined;
  /** Limits the search to messages whose first delivery has a lower id than this. */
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

  /**
   * Whether the subjects, keys and customers that `describe` returns are all stored as names. Such a `describe` gets
   * null instead of a large payload, so that lists don't load it.
   *
   * @internal
   */
  readonly isIndexed?: true;

  /** Errors which mean that the receiver was turned off or removed. They are not reported as an outage. */
  readonly disabledErrors?: readonly string[];

  /**
   * Returns those of the lanes whose receivers no longer exist. Their earlier failures are not reported.
   *
   * @internal
   */
  removedReceivers?(lanes: readonly string[]): Promise<readonly string[]>;

  /**
   * Reads whether a receiver takes deliveries now. Its last error doesn't show that, because it may be older.
   *
   * @internal
   */
  receiverState?(lane: string): Promise<ReceiverState | undefined>;
}

/**
 * Whether the owner of a receiver has left it on, turned it off or deleted it.
 *
 * @internal
 */
export type ReceiverState = 'enabled' | 'disabled' | 'removed';
