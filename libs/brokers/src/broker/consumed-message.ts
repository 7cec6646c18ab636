/** A broker's message in the form that `WebhookInbox.store` takes. */
export interface ConsumedMessage {
  /** The name of the sender in the option `receive` of `WebhooksModule`. */
  readonly source: string;
  /** The message's id. It is the same on every redelivery, so that the inbox recognizes duplicates. */
  readonly id: string;
  /** The destination that the message was published to. Handlers select messages by it. */
  readonly kind: string;
  readonly body: Uint8Array;
  readonly orderingKey?: string;
  /** The message's headers as text, without those that carry the id, the ordering key and the envelope. */
  readonly headers?: Readonly<Record<string, string>>;
}
