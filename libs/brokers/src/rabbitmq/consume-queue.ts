import { EventEmitter, on } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Channel, ConsumeMessage } from 'amqplib';
import { v7 as uuidv7 } from 'uuid';
import { type MessageSink, type SourcedMessage, type SourceProblem } from '../../../queue/src';
import { withTimeout } from '../../../utils/src';
import { answerOf } from '../broker/sessions';
import { NotConsumable, unlessAborted } from '../broker/source';
import { openEnvelope } from './envelope';
import { fromRabbitMq } from './from-rabbitmq';
import { accessRefused, notFound, type RabbitMqSession } from './rabbitmq-session';

/** How often a process on standby checks whether the queue's active consumer has gone. */
const standbyInterval = 1_000;

/** Returns the AMQP reply code of an error, if it has one. */
const replyCodeOf = (error: unknown): unknown => (Object(error) as { code?: unknown }).code;

/** The callbacks of a subscription to a queue: one for each message, and one for when the subscription ends. */
interface ConsumerEvents {
  arrived(message: ConsumeMessage): void;
  ended(reason: Error): void;
}

/**
 * Passes the messages of a RabbitMQ queue to the inbox, one at a time. Only one process consumes, since two would store
 * the messages of an ordering key in any order.
 */
export async function consumeQueue(session: RabbitMqSession, queue: string, sink: MessageSink): Promise<void> {
  const ended = new AbortController();
  const lost = AbortSignal.any([sink.signal, ended.signal]);
  const arrivals = new EventEmitter();
  const messages = on(arrivals, 'message', { signal: lost }) as AsyncIterable<[ConsumeMessage]>;
  const events: ConsumerEvents = {
    arrived: (message) => arrivals.emit('message', message),
    ended: (reason) => ended.abort(reason),
  };
  let channel: Channel | undefined;
  try {
    channel = await unlessAborted(subscribe(session, queue, events, sink), lost);
    if (!channel) return;
    sink.connected();
    for await (const [message] of messages) {
      const sourced = sourcedOf(message);
      await sink.take(sourced, () => setAside(session, queue, message, sourced.id), lost);
      channel.ack(message);
    }
  } catch (error) {
    throw lost.aborted ? lost.reason : error;
  } finally {
    // Closing only the connection could overtake the last acknowledgement.
    if (channel) {
      await withTimeout(
        1_000,
        channel.close().catch(() => undefined),
      );
    }
  }
}

/**
 * Waits until the queue has no consumer, and then subscribes to it.
 *
 * @returns the subscribed channel, or undefined if another process subscribed at the same time
 */
async function subscribe(
  session: RabbitMqSession,
  queue: string,
  events: ConsumerEvents,
  sink: MessageSink,
  exclusive = true,
): Promise<Channel | undefined> {
  const channel = await answerOf(session.plainChannel());
  const consumers = async (): Promise<number> => (await answerOf(channel.checkQueue(queue))).consumerCount;
  try {
    while ((await consumers()) > 0) {
      sink.connected(`The queue "${queue}" has another consumer. This process takes over when that one stops.`);
      await sleep(standbyInterval, undefined, { signal: sink.signal });
    }
    await answerOf(channel.prefetch(1));
    const cancelled = new NotConsumable(`has cancelled the consumer of "${queue}"`, 'Check that the queue exists.');
    const arrive = (message: ConsumeMessage | null): void =>
      message ? events.arrived(message) : events.ended(cancelled);
    await answerOf(channel.consume(queue, arrive, { exclusive }));
    channel.once('close', () => events.ended(new Error('The channel was closed.')));
    // Quorum queues ignore `exclusive`.
    return (await consumers()) > 1 ? undefined : channel;
  } catch (error) {
    const code = replyCodeOf(error);
    if (code === notFound) {
      throw new NotConsumable(`has no queue "${queue}"`, 'Declare it, or correct the option queue.');
    }
    if (code !== accessRefused) throw error;
    // A queue with a single active consumer refuses `exclusive`, and so does one that another process has just taken.
    if (/exclusive/.test(String(error))) return exclusive ? subscribe(session, queue, events, sink, false) : undefined;
    throw new NotConsumable(`refuses access to the queue "${queue}"`, 'Grant the user the permission to read it.');
  }
}

/**
 * Converts a consumed message for the inbox. Unlike `fromRabbitMq`, it accepts what Nest's `ClientProxy` emits: an
 * envelope without a header, and no id.
 */
function sourcedOf({ content, fields, properties }: ConsumeMessage): SourcedMessage {
  // A channel sets the type, and its payload may look like an envelope.
  const envelope = properties.type ? undefined : openEnvelope(content);
  const messageId: unknown = properties.messageId || uuidv7();
  const { source: _, ...message } = fromRabbitMq('', { content, fields, properties: { ...properties, messageId } });
  return { ...message, ...envelope };
}

/**
 * Copies a message that the inbox can't store to `<queue>.invalid`, and declares that queue if necessary. Rejecting the
 * message would delete it, unless the queue has a dead-letter exchange, which a client can't find out.
 *
 * @returns where operators find the message, or why it could not be copied
 */
async function setAside(
  session: RabbitMqSession,
  queue: string,
  message: ConsumeMessage,
  id: string,
): Promise<string | SourceProblem> {
  const invalid = `${queue}.invalid`;
  // These would make RabbitMQ delete, refuse or copy the message.
  const { expiration: _, userId: __, ...properties } = message.properties;
  const headers = {
    ...properties.headers,
    CC: undefined,
    BCC: undefined,
    'original-routing-key': message.fields.routingKey,
  };
  const publish = (): ReturnType<RabbitMqSession['publish']> =>
    answerOf(
      session.publish({
        exchange: '',
        routingKey: invalid,
        content: message.content,
        properties: { ...properties, headers, messageId: id, persistent: true, mandatory: true },
      }),
    );
  if ((await publish()).type === 'succeeded') return `in the queue "${invalid}"`;
  const channel = await answerOf(session.plainChannel());
  await answerOf(channel.assertQueue(invalid, { durable: true }).then(() => channel.close())).catch(() => undefined);
  if ((await publish()).type === 'succeeded') return `in the queue "${invalid}"`;
  return {
    state: `one can't be stored, and the broker doesn't let it move to the queue "${invalid}"`,
    action: "Declare that queue and let the user publish to it, or raise the sender's limit.",
  };
}
