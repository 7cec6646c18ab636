import {
  type Attempt,
  type ChannelPauses,
  type Delivery,
  failed,
  type Obstacles,
  type Outcome,
  postponed,
  retry,
} from 'nest-deliveries';
import { currentTraceparent, ProbedPause, type Trouble } from '../../../queue/src';
import { singleFlight } from '../../../utils/src';
import type { Broker, BrokerMessage } from '../broker/broker';
import { checkedHeaders, encodeKey, orderingKeyHeader } from '../broker/headers';
import { answerOf, patience } from '../broker/sessions';
import { BrokerUnavailableError } from '../errors';
import { troubleOf } from './trouble';

/** The time between two health checks of a broker that is down. */
const probeInterval = 1_000;
/** The time limit of a broker's health check, which covers connecting and one round trip. */
const checkLimit = 2 * patience;

/** Publishes the deliveries of one channel, and pauses it while the broker is down. */
export class Publisher {
  /** Pauses the channel while the broker is down, and resumes it when a health check passes (a circuit breaker). */
  private readonly pause: ProbedPause;
  /** Runs a health check of the broker. Concurrent callers share one check. */
  private readonly check = singleFlight(() => this.checkNow());

  constructor(
    readonly channel: string,
    readonly broker: Broker,
    pauses: ChannelPauses,
    obstacles: Obstacles,
  ) {
    const probe = { key: `broker:${channel}`, channels: [channel], interval: probeInterval, patience: checkLimit };
    this.pause = new ProbedPause(pauses, obstacles, { ...probe, check: () => this.check() });
  }

  /** Whether this process has paused the channel because its broker accepts no messages. */
  get isDown(): boolean {
    return this.pause.trouble !== undefined;
  }

  /**
   * Publishes a delivery, and checks the broker's health if no confirmation has arrived after half the time. The check
   * distinguishes a broker that hangs, which must not use up attempts, from a single queue that hangs, which must not
   * pause the channel.
   */
  send(delivery: Delivery, attempt: Attempt, ownHeaders: object): Promise<Outcome> {
    const headers = checkedHeaders(ownHeaders);
    if (!headers) return Promise.resolve(failed('invalid_header'));
    return new Promise((resolve, reject) => {
      const timeLeft = attempt.remaining();
      const suspect = async (): Promise<void> => {
        let isUp = false;
        const giveUp = (): void => resolve(isUp ? retry('timeout') : postponed(probeInterval));
        if (attempt.signal.aborted) return giveUp();
        attempt.signal.addEventListener('abort', giveUp, { once: true });
        const trouble = await this.check();
        if (trouble) resolve(this.postpone(trouble));
        else isUp = true;
      };
      const timer = setTimeout(() => void suspect(), timeLeft / 2);
      void this.publish(messageOf(delivery, headers), timeLeft)
        .then(resolve, reject)
        .finally(() => clearTimeout(timer));
    });
  }

  /** Stops the health checks of the broker, at shutdown. */
  stop(): void {
    this.pause.stop();
  }

  /** Publishes a message. If the broker is unavailable, it pauses the channel and postpones the delivery. */
  private async publish(message: BrokerMessage, timeLeft: number): Promise<Outcome> {
    try {
      return await this.broker.publish(message, timeLeft);
    } catch (error) {
      if (!(error instanceof BrokerUnavailableError)) throw error;
      return this.postpone(troubleOf(this.channel, this.broker, error));
    }
  }

  /**
   * Pauses the channel, and returns the outcome that postpones the delivery. It doesn't wait for the pause to be
   * written: with a slow database, the attempt would time out and count.
   */
  private postpone(trouble: Trouble): Outcome {
    if (!this.isDown && !this.pause.isStopped) void this.pause.pause(trouble);
    return postponed(probeInterval);
  }

  /** Makes a round trip to the broker. Returns the reason to pause the channel, or undefined if it is healthy. */
  private async checkNow(): Promise<Trouble | undefined> {
    try {
      await answerOf(this.broker.check(), checkLimit);
      return undefined;
    } catch (error) {
      return troubleOf(this.channel, this.broker, error);
    }
  }
}

/** Builds the message for a delivery, and adds the headers for its ordering key and trace context. */
function messageOf(
  { id, destination, payload, orderingKey, createdAt }: Delivery,
  own: Record<string, string>,
): BrokerMessage {
  const headers = { ...own };
  if (orderingKey !== null) headers[orderingKeyHeader] = encodeKey(orderingKey);
  const traceparent = currentTraceparent();
  if (traceparent !== null) headers['traceparent'] ??= traceparent;
  return { id, destination, body: JSON.stringify(payload), orderingKey, headers, createdAt };
}
