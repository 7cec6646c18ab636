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

/** Time between two checks of a broker that is down, in ms. */
const probeInterval = 1_000;
/** Time limit of a check, in ms: to connect, and for a round trip. */
const checkLimit = 2 * patience;

/** Publishes the deliveries of one channel, and pauses it while the broker is down. */
export class Publisher {
  private readonly pause: ProbedPause;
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

  get isDown(): boolean {
    return this.pause.trouble !== undefined;
  }

  /**
   * If no confirmation has arrived after half the time, the broker is checked. That tells a broker that hangs, which
   * must not use up attempts, from a single queue that hangs, which must not pause the channel.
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

  stop(): void {
    this.pause.stop();
  }

  private async publish(message: BrokerMessage, timeLeft: number): Promise<Outcome> {
    try {
      return await this.broker.publish(message, timeLeft);
    } catch (error) {
      if (!(error instanceof BrokerUnavailableError)) throw error;
      return this.postpone(troubleOf(this.channel, this.broker, error));
    }
  }

  /** Doesn't wait for the pause to be written: with a slow database, the attempt would time out and count. */
  private postpone(trouble: Trouble): Outcome {
    if (!this.isDown && !this.pause.isStopped) void this.pause.pause(trouble);
    return postponed(probeInterval);
  }

  private async checkNow(): Promise<Trouble | undefined> {
    try {
      await answerOf(this.broker.check(), checkLimit);
      return undefined;
    } catch (error) {
      return troubleOf(this.channel, this.broker, error);
    }
  }
}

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
