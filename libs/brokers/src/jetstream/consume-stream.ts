import type { Consumer, ConsumerInfo, JetStreamManager, JsMsg } from '@nats-io/jetstream';
import type { MessageSink, SourceProblem } from '../../../queue/src';
import { awaitReply, replyTimeoutMs } from '../broker/sessions';
import { NotConsumable, unlessAborted } from '../broker/source';
import { fromJetStream } from './from-jetstream';
import type { JetStreamSession } from './jetstream-session';

/** JetStream's error code for a consumer that doesn't exist. */
const consumerNotFoundCode = 10014;
/** JetStream's error code for a stream that doesn't exist. */
const streamNotFoundCode = 10059;
/** How long one pull request waits for a message. After each empty pull, the consumer's settings are checked again. */
const pullTimeoutMs = 3_000;
/**
 * The acknowledgement timeout of a consumer that this library creates. After a crash, the stream waits this long before
 * it redelivers the pending message.
 */
const ackWaitNs = 10e9;
/**
 * How long to wait before recreating a deleted consumer, since an operator may be about to create it with other
 * settings.
 */
const recreateDelayMs = 5_000;

/** Returns the JetStream API code of an error, if it has one. */
const apiErrorCode = (error: unknown): unknown => (Object(error) as { code?: unknown }).code;

/**
 * Consumes a JetStream stream through a durable pull consumer. Only one message is pending at a time, so any number of
 * processes keep the order.
 */
export class StreamConsumer {
  /** The time from which a missing consumer is created, by `performance.now()`. Undefined while it exists. */
  private createConsumerAt: number | undefined = 0;

  constructor(
    private readonly stream: string,
    private readonly name: string,
  ) {}

  /** Passes the stream's messages to the inbox and acknowledges each, until the sink stops or an error occurs. */
  async consume(session: JetStreamSession, sink: MessageSink): Promise<void> {
    const stopSignal = AbortSignal.any([sink.signal, session.closed]);
    try {
      const manager = await session.manager();
      for (;;) {
        const info = await unlessAborted(this.ensureConsumer(manager), stopSignal);
        sink.connected();
        const consumer = session.js.consumers.getConsumerFromInfo(info);
        for (;;) {
          const message = await this.pullMessage(consumer, stopSignal);
          if (!message) break;
          // Three progress reports per `ack_wait` keep the server from redelivering while PostgreSQL is down.
          const progressIntervalMs = (info.config.ack_wait ?? ackWaitNs) / 3e6;
          const progressTimer = setInterval(reportProgress, progressIntervalMs, message);
          const { source: _, ...sourced } = fromJetStream('', message);
          const setAside = (): Promise<string | SourceProblem> =>
            this.setAside(session, manager, message).catch(() => this.describeSetAsideFailure());
          await sink.take(sourced, setAside, stopSignal).finally(() => clearInterval(progressTimer));
          await message.ackAck({ timeout: replyTimeoutMs });
        }
      }
    } catch (error) {
      throw this.explainError(session, error);
    }
  }

  /** Pulls the next message from the stream, or returns null if none arrives in time. */
  private pullMessage(consumer: Consumer, stopSignal: AbortSignal): Promise<JsMsg | null> {
    stopSignal.throwIfAborted();
    return unlessAborted(
      awaitReply(consumer.next({ expires: pullTimeoutMs }), pullTimeoutMs + replyTimeoutMs),
      stopSignal,
    );
  }

  /** Creates the durable consumer if it is missing, validates it, and limits it to one pending message. */
  private async ensureConsumer({ consumers }: JetStreamManager): Promise<ConsumerInfo> {
    const { stream, name } = this;
    const info = await consumers.info(stream, name).catch((error: unknown) => {
      if (apiErrorCode(error) !== consumerNotFoundCode) throw error;
      this.createConsumerAt ??= performance.now() + recreateDelayMs;
      if (performance.now() < this.createConsumerAt) throw error;
      return consumers.add(stream, {
        durable_name: name,
        ack_policy: 'explicit',
        max_ack_pending: 1,
        ack_wait: ackWaitNs,
      });
    });
    this.createConsumerAt = undefined;
    const { ack_policy, deliver_subject, max_ack_pending } = info.config;
    if (ack_policy === 'none' || deliver_subject) {
      throw new NotConsumable(
        `has a consumer "${name}" that is no pull consumer with explicit acknowledgements`,
        'Create it again as one, or delete it to get a new one.',
      );
    }
    return max_ack_pending === 1 ? info : consumers.update(stream, name, { max_ack_pending: 1 });
  }

  /**
   * Preserves a message that the inbox can't store, and returns where operators find it. Most streams keep a message
   * after it is acknowledged. For the others, it is copied to a separate dead-letter stream.
   */
  private async setAside(session: JetStreamSession, { streams }: JetStreamManager, message: JsMsg): Promise<string> {
    const { stream } = this;
    if ((await streams.info(stream)).config.retention === 'limits') {
      return `in the stream "${stream}", at ${message.seq}`;
    }
    const name = `${stream}-${this.name}-invalid`;
    await streams.info(name).catch(() => streams.add({ name, subjects: [name] }));
    const headers = session.client.nats.headers();
    // The server's own headers, such as the expected stream, would make it refuse the copy.
    for (const [key, values] of message.headers ?? []) {
      if (/^nats-(?!msg-id$)/i.test(key)) continue;
      for (const value of values) headers.append(key, value);
    }
    headers.set('original-subject', message.subject);
    await session.js.publish(name, message.data, { headers, timeout: replyTimeoutMs });
    return `in the stream "${name}"`;
  }

  /** Tells operators that a message could neither be stored nor moved to the dead-letter stream. */
  private describeSetAsideFailure(): SourceProblem {
    return {
      state: `one can't be stored, and the broker doesn't let it move to the stream "${this.stream}-${this.name}-invalid"`,
      action: "Let the user read and create streams, or raise the sender's limit.",
    };
  }

  /** Converts a known JetStream error to one with advice for operators. Other errors are returned unchanged. */
  private explainError(session: JetStreamSession, error: unknown): unknown {
    const { stream, name } = this;
    const { streams } = session.client;
    if (apiErrorCode(error) === streamNotFoundCode) {
      return new NotConsumable(`has no stream "${stream}"`, 'Create it, or correct the option stream.');
    }
    if (apiErrorCode(error) === consumerNotFoundCode || /consumer deleted/i.test(String(error))) {
      return new NotConsumable(
        `no longer has the consumer "${name}" of "${stream}"`,
        'Unless you create it now, a new one starts at the first message of the stream.',
      );
    }
    if (error instanceof streams.JetStreamApiError) {
      return new NotConsumable(
        `refuses a request for the consumer "${name}" of "${stream}" (error ${error.code})`,
        "Look the code up in JetStream's list of errors.",
      );
    }
    if (!session.isPermissionError(error)) return error;
    return new NotConsumable(
      `refuses access to the consumer "${name}" of "${stream}"`,
      'Let the user publish to $JS.API.> and $JS.ACK.>.',
    );
  }
}

/** Tells the server that a message is still being processed, which restarts its acknowledgement timeout. */
function reportProgress(message: JsMsg): void {
  try {
    message.working();
  } catch {
    // The connection is closed, which ends the tries to store the message.
  }
}
