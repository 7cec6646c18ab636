// A message that can't be stored now is kept, not returned. Returning it uses up a quorum queue's `delivery-limit`, and
// can change the order. If RabbitMQ takes it back, no process subscribes again until the inbox can store.
import { EventEmitter, on } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Channel, ConsumeMessage } from 'amqplib';
import { v7 as uuidv7 } from 'uuid';
import { type MessageSink, type SourcedMessage, type SourceProblem } from '../../../queue/src';
import { withTimeout } from '../../../utils/src';
import { awaitReply } from '../broker/sessions';
import { NotConsumable, unlessAborted } from '../broker/source';
import { detectEnvelope } from './envelope';
import { fromRabbitMq } from './from-rabbitmq';
import { accessRefusedCode, notFoundCode, type RabbitMqSession } from './rabbitmq-session';

/** How often a process on standby checks whether the queue's active consumer has gone. */
const standbyPollIntervalMs = 1_000;

/** Returns the AMQP reply code of an error, if it has one. */
const amqpReplyCode = (error: unknown): unknown => (Object(error) as { code?: unknown }).code;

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
  const stopSignal = AbortSignal.any([sink.signal, ended.signal]);
  const arrivals = new EventEmitter();
  const messages = on(arrivals, 'message', { signal: stopSignal }) as AsyncIterable<[ConsumeMessage]>;
  const events: ConsumerEvents = {
    arrived: (message) => arrivals.emit('message', message),
    ended: (reason) => ended.abort(reason),
  };
  let channel: Channel | undefined;
  try {
    channel = await unlessAborted(subscribe(session, queue, events, sink), stopSignal);
    if (!channel) return;
    sink.connected();
    for await (const [message] of messages) {
      const sourced = toSourcedMessage(message);
      await sink.take(sourced, () => copyToInvalidQueue(session, queue, message, sourced.id), stopSignal);
      channel.ack(message);
    }
  } catch (error) {
    throw stopSignal.aborted ? stopSignal.reason : error;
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
 * Waits until the queue has no consumer and the inbox can store, and then subscribes to it. A quorum queue deletes a
 * message that was delivered too often, so no process takes one during an outage of the database.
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
  const channel = await awaitReply(session.openPlainChannel());
  const countConsumers = async (): Promise<number> => (await awaitReply(channel.checkQueue(queue))).consumerCount;
  try {
    for (;;) {
      if ((await countConsumers()) > 0) {
        sink.connected(`The queue "${queue}" has another consumer. This process takes over when that one stops.`);
      } else if ((await sink.canStore()) && (await countConsumers()) === 0) {
        break;
      }
      await sleep(standbyPollIntervalMs, undefined, { signal: sink.signal });
    }
    await awaitReply(channel.prefetch(1));
    const cancelled = new NotConsumable(
      `has cancelled the consumer of "${queue}"`,
      'Check that the queue exists, and that the database accepts messages.',
    );
    const arrive = (message: ConsumeMessage | null): void =>
      message ? events.arrived(message) : events.ended(cancelled);
    await awaitReply(channel.consume(queue, arrive, { exclusive }));
    // Only the broker's own closing of the channel emits an error. It comes before `close`.
    channel.once('error', (error) => events.ended(closedByBroker(queue, error)));
    channel.once('close', () => events.ended(new Error('The channel was closed.')));
    const consumerCount = await countConsumers();
    // AMQP doesn't tell the type of a queue, but only a stream counts no consumers.
    if (consumerCount === 0) {
      throw new NotConsumable(
        `has the queue "${queue}" as a stream, which would skip what is published while no process runs`,
        'Consume a classic or a quorum queue instead.',
      );
    }
    // Quorum queues ignore `exclusive`.
    return consumerCount > 1 ? undefined : channel;
  } catch (error) {
    const code = amqpReplyCode(error);
    if (code === notFoundCode) {
      throw new NotConsumable(`has no queue "${queue}"`, 'Declare it, or correct the option queue.');
    }
    if (code !== accessRefusedCode) throw error;
    // A queue with a single active consumer refuses `exclusive`, and so does one that another process has just taken.
    if (/exclusive/.test(String(error))) return exclusive ? subscribe(session, queue, events, sink, false) : undefined;
    throw new NotConsumable(`refuses access to the queue "${queue}"`, 'Grant the user the permission to read it.');
  }
}

/** Explains why the broker has closed a consumer's channel. The usual cause is its `consumer_timeout`. */
const closedByBroker = (queue: string, error: unknown): NotConsumable =>
  new NotConsumable(
    `has closed the channel of "${queue}" (${String(amqpReplyCode(error))}), as it does if a message isn't stored in time`,
    'The message is back in the queue. Check the database, and the log of the broker.',
  );

/**
 * Converts a consumed message for the inbox. Unlike `fromRabbitMq`, it accepts what Nest's `ClientProxy` emits: an
 * envelope without a header, and no id.
 */
function toSourcedMessage({ content, fields, properties }: ConsumeMessage): SourcedMessage {
  // A channel sets the type, and its payload may look like an envelope.
  const envelope = properties.type ? undefined : detectEnvelope(content);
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
async function copyToInvalidQueue(
  session: RabbitMqSession,
  queue: string,
  message: ConsumeMessage,
  id: string,
): Promise<string | SourceProblem> {
  const invalidQueue = `${queue}.invalid`;
  // These would make RabbitMQ delete, refuse or copy the message.
  const { expiration: _, userId: __, ...properties } = message.properties;
  const headers = {
    ...properties.headers,
    CC: undefined,
    BCC: undefined,
    'original-routing-key': message.fields.routingKey,
  };
  const publish = (): ReturnType<RabbitMqSession['publish']> =>
    awaitReply(
      session.publish({
        exchange: '',
        routingKey: invalidQueue,
        content: message.content,
        properties: { ...properties, headers, messageId: id, persistent: true, mandatory: true },
      }),
    );
  if ((await publish()).type === 'succeeded') return `in the queue "${invalidQueue}"`;
  const channel = await awaitReply(session.openPlainChannel());
  await awaitReply(channel.assertQueue(invalidQueue, { durable: true }).then(() => channel.close())).catch(
    () => undefined,
  );
  if ((await publish()).type === 'succeeded') return `in the queue "${invalidQueue}"`;
  return {
    state: `one can't be stored, and the broker doesn't let it move to the queue "${invalidQueue}"`,
    action: "Declare that queue and let the user publish to it, or raise the sender's limit.",
  };
}
