/** A broker's message in the form that `WebhookInbox.store` takes. */
export interface ConsumedMessage {
  /** The name of the sender in the option `receive` of `WebhooksModule`. */
  readonly source: string;
  /** The message's id. It is the same on every redelivery, so that the inbox recognizes duplicates. */
  readonly id: string;
  /** The destination that the message was published to. Handlers select messages by it. */
  readonly kind: string;
  /** The routing key of a RabbitMQ message whose property `type` is its kind. Handlers can select it by either. */
  readonly routingKey?: string;
  /** The queue to which such a message was sent without an exchange. Handlers can select it by exactly this name. */
  readonly queue?: string;
  readonly body: Uint8Array;
  readonly contentType?: string;
  readonly orderingKey?: string;
  /** The message's headers as text, without those that carry the id, the ordering key and the envelope. */
  readonly headers?: Readonly<Record<string, string>>;
}
