import type { ConsumedMessage } from '../broker/consumed-message';
import { decodeOrderingKey, headersForHandlers, orderingKeyHeader } from '../broker/headers';
import { InvalidBrokerMessageError } from '../errors';
import { envelopeHeader, readEnvelopeData } from './envelope';

/** The parts of amqplib's `ConsumeMessage` that `fromRabbitMq` reads. */
export interface RabbitMqMessage {
  readonly content: Uint8Array;
  readonly fields: { readonly routingKey: string; readonly exchange?: string };
  readonly properties: {
    readonly messageId?: unknown;
    readonly type?: unknown;
    readonly contentType?: unknown;
    readonly headers?: Readonly<Record<string, unknown>> | undefined;
  };
}

/**
 * Converts a message for `WebhookInbox.store`, in a consumer of your own. Acknowledge it after `store` has resolved.
 *
 * @param source the name of the sender in the option `receive` of `WebhooksModule`
 * @param consumed a message of amqplib, or the `RmqContext` of an `@EventPattern`
 * @throws InvalidBrokerMessageError if it has no id. Reject it without requeueing
 */
export function fromRabbitMq(source: string, consumed: RabbitMqMessage | { getMessage(): object }): ConsumedMessage {
  const { content, fields, properties } = (
    'getMessage' in consumed ? consumed.getMessage() : consumed
  ) as RabbitMqMessage;
  const { messageId: id, type, contentType, headers } = properties;
  if (typeof id !== 'string' || id === '') {
    throw new InvalidBrokerMessageError(
      'This message has no message_id, so its duplicates would not be recognized. Set the property where it is published.',
    );
  }
  const orderingKey = decodeOrderingKey(headers?.[orderingKeyHeader]);
  const { routingKey, exchange } = fields;
  const kind = typeof type === 'string' && type !== '' ? type : routingKey;
  return {
    source,
    id,
    kind,
    ...(kind !== routingKey && (exchange === '' ? { queue: routingKey } : { routingKey })),
    body: (headers?.[envelopeHeader] === 'nest' && readEnvelopeData(content)) || content,
    ...(typeof contentType === 'string' && { contentType }),
    ...(orderingKey !== undefined && { orderingKey }),
    ...headersForHandlers(Object.entries(headers ?? {})),
  };
}
