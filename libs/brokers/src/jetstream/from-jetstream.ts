import type { ConsumedMessage } from '../broker/consumed-message';
import { decodeOrderingKey, headersForHandlers, orderingKeyHeader } from '../broker/headers';

/** The parts of the NATS client's `JsMsg` that `fromJetStream` reads. */
export interface JetStreamMessage {
  readonly subject: string;
  readonly data: Uint8Array;
  readonly headers?: { get(name: string): string; keys?(): string[] } | undefined;
  readonly info: { readonly stream: string; readonly streamSequence: number; readonly timestampNanos: number };
}

/**
 * Converts a consumed message for `WebhookInbox.store`. Acknowledge it after `store` has resolved. A message without
 * `Nats-Msg-Id` is identified by its place in the stream.
 *
 * @param source the name of the sender in the option `receive` of `WebhooksModule`
 */
export function fromJetStream(source: string, { subject, data, headers, info }: JetStreamMessage): ConsumedMessage {
  const orderingKey = decodeOrderingKey(headers?.get(orderingKeyHeader));
  const headerEntries = headers?.keys?.().map((name) => [name, headers.get(name)] as const);
  const contentType = headerEntries?.find(([name]) => name.toLowerCase() === 'content-type')?.[1];
  return {
    source,
    // The fallback includes the time, because a stream that is created again counts from 1.
    id: headers?.get('Nats-Msg-Id') || `${info.stream}:${info.streamSequence}:${info.timestampNanos}`,
    kind: subject,
    body: data,
    ...(contentType && { contentType }),
    ...(orderingKey !== undefined && { orderingKey }),
    ...headersForHandlers(headerEntries ?? []),
  };
}
