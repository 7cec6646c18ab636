import type { Consumer, ConsumerInfo, JetStreamManager, JsMsg } from '@nats-io/jetstream';
import type { MessageSink, SourceProblem } from '../../../queue/src';
import { answerOf, patience } from '../broker/sessions';
import { NotConsumable, unlessAborted } from '../broker/source';
import { fromJetStream } from './from-jetstream';
import type { JetStreamSession } from './jetstream-session';

/** JetStream's error codes. */
const [consumerNotFound, streamNotFound] = [10014, 10059];
/** How long a request for a message waits, in ms. The consumer is checked after each that got none. */
const pullFor = 3_000;
/** Of a consumer that is created here, in ns. After a crash, the stream waits this long for the pending message. */
const ackWait = 10e9;
/** In ms. A deleted consumer may be about to be created again with other settings. */
const recreateAfter = 5_000;

const apiCodeOf = (error: unknown): unknown => (Object(error) as { code?: unknown }).code;

/** Consumes a stream through a durable pull consumer. With one pending message, any number of processes keep the order. */
export class StreamConsumer {
  /** The time from which a missing consumer is created, by `performance.now()`. Undefined while it exists. */
  private createFrom: number | undefined = 0;

  constructor(
    private readonly stream: string,
    private readonly name: string,
  ) {}

  async consume(session: JetStreamSession, sink: MessageSink): Promise<void> {
    const lost = AbortSignal.any([sink.signal, session.closed]);
    try {
      const manager = await session.manager();
      for (;;) {
        const info = await unlessAborted(this.prepare(manager), lost);
        sink.connected();
        const consumer = session.js.consumers.getConsumerFromInfo(info);
        for (let message; (message = await this.next(consumer, lost));) {
          // Keeps the server from delivering it again while PostgreSQL is down.
          const working = setInterval(stillWorking, (info.config.ack_wait ?? ackWait) / 3e6, message);
          const { source: _, ...sourced } = fromJetStream('', message);
          const keeping = this.setAside.bind(this, session, manager, message);
          const setAside = (): Promise<string | SourceProblem> => keeping().catch(() => this.notSetAside());
          await sink.take(sourced, setAside, lost).finally(() => clearInterval(working));
          await message.ackAck({ timeout: patience });
        }
      }
    } catch (error) {
      throw this.explained(session, error);
    }
  }

  private next(consumer: Consumer, lost: AbortSignal): Promise<JsMsg | null> {
    lost.throwIfAborted();
    return unlessAborted(answerOf(consumer.next({ expires: pullFor }), pullFor + patience), lost);
  }

  private async prepare({ consumers }: JetStreamManager): Promise<ConsumerInfo> {
    const { stream, name } = this;
    const info = await consumers.info(stream, name).catch((error: unknown) => {
      if (apiCodeOf(error) !== consumerNotFound) throw error;
      if (performance.now() < (this.createFrom ??= performance.now() + recreateAfter)) throw error;
      return consumers.add(stream, {
        durable_name: name,
        ack_policy: 'explicit',
        max_ack_pending: 1,
        ack_wait: ackWait,
      });
    });
    this.createFrom = undefined;
    const { ack_policy, deliver_subject, max_ack_pending } = info.config;
    if (ack_policy === 'none' || deliver_subject) {
      throw new NotConsumable(
        `has a consumer "${name}" that is no pull consumer with explicit acknowledgements`,
        'Create it again as one, or delete it to get a new one.',
      );
    }
    return max_ack_pending === 1 ? info : consumers.update(stream, name, { max_ack_pending: 1 });
  }

  /** Most streams keep a message after it is acknowledged. For the others, it is copied to a separate stream. */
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
      if (!/^nats-(?!msg-id$)/i.test(key)) for (const value of values) headers.append(key, value);
    }
    headers.set('original-subject', message.subject);
    await session.js.publish(name, message.data, { headers, timeout: patience });
    return `in the stream "${name}"`;
  }

  private notSetAside(): SourceProblem {
    return {
      state: `one can't be stored, and the broker doesn't let it move to the stream "${this.stream}-${this.name}-invalid"`,
      action: "Let the user read and create streams, or raise the sender's limit.",
    };
  }

  private explained(session: JetStreamSession, error: unknown): unknown {
    const { stream, name } = this;
    const { streams } = session.client;
    if (apiCodeOf(error) === streamNotFound) {
      return new NotConsumable(`has no stream "${stream}"`, 'Create it, or correct the option stream.');
    }
    if (apiCodeOf(error) === consumerNotFound || /consumer deleted/i.test(String(error))) {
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
    if (!session.isRefusal(error)) return error;
    return new NotConsumable(
      `refuses access to the consumer "${name}" of "${stream}"`,
      'Let the user publish to $JS.API.> and $JS.ACK.>.',
    );
  }
}

function stillWorking(message: JsMsg): void {
  try {
    message.working();
  } catch {
    // The connection is closed, which ends the tries to store the message.
  }
}
