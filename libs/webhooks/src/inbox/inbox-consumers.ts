import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { Logger, type OnApplicationBootstrap, type OnModuleDestroy } from '@nestjs/common';
import type { Obstacles } from 'nest-deliveries';
import { Loop, type MessageSink, type QueueSeam, type SourcedMessage, type SourceProblem } from '../../../queue/src';
import { withTimeout } from '../../../utils/src';
import { WebhookInboxError } from '../errors';
import type { WebhookReceivers } from '../receive/webhook-receivers';
import type { WebhookVerifier } from '../receive/webhook-verifier';
import type { WebhookInbox } from './webhook-inbox';

/**
 * Between two tries to connect or to store, in ms. Up to as much again is added, since replicas lose their broker
 * together.
 */
const retryAfter = 500;
/** How long a shutdown waits for the message that is being stored, in ms. Without its acknowledgement, it arrives again. */
const stopPatience = 5_000;

/** Runs the consumers of the senders that have the option `from`. */
export class InboxConsumers implements OnApplicationBootstrap, OnModuleDestroy {
  private readonly logger = new Logger('Webhooks');
  private readonly stopping = new AbortController();
  private readonly loops: Loop[] = [];

  constructor(
    private readonly seam: QueueSeam,
    private readonly obstacles: Obstacles,
    private readonly receivers: WebhookReceivers,
    private readonly inbox: WebhookInbox,
  ) {}

  onApplicationBootstrap(): void {
    if (this.seam.isCommandProcess) return;
    for (const sender of this.receivers.all().filter(({ from }) => from)) {
      if (!this.receivers.inInbox.has(sender.source)) {
        this.logger.warn(
          `This process has no handler for "${sender.source}", so it leaves those messages to other processes.`,
        );
        continue;
      }
      const loop = new Loop(() => this.keepConsuming(sender));
      this.loops.push(loop);
      // Not awaited: a broker that is down must not hold up the start.
      this.seam.afterStart(() => void loop.runOnce());
    }
  }

  /** Runs before the hook that closes the inbox's connections. */
  async onModuleDestroy(): Promise<void> {
    this.stopping.abort();
    await withTimeout(stopPatience, Promise.all(this.loops.map((loop) => loop.stop())));
  }

  /** Never rejects. Its timers keep a process alive that only consumes. */
  private async keepConsuming(sender: WebhookVerifier): Promise<void> {
    const { signal } = this.stopping;
    let lastNews: string | undefined;
    const sink: MessageSink = {
      signal,
      connected: (news) => {
        this.report(sender.source, undefined);
        if (news !== undefined && news !== lastNews) this.logger.log(news);
        lastNews = news;
      },
      take: (...given) => this.take(sender, ...given),
    };
    while (!signal.aborted) {
      const problem = await sender.from!(sink);
      if (problem && !signal.aborted) this.report(sender.source, problem);
      await pause(signal).catch(() => undefined);
    }
  }

  private report(source: string, problem: SourceProblem | undefined): void {
    const key = `inbox:${source}`;
    if (!problem) {
      if (this.obstacles.current.some((each) => each.key === key)) this.receivers.log.note(source, 'connected');
      return this.obstacles.clear(key);
    }
    const sentence = `Messages from "${source}" are not received: ${problem.state}.`;
    this.receivers.log.note(source, 'disconnected', { problem: sentence });
    this.obstacles.report(key, {
      problem: sentence,
      action: problem.action,
      solved: `Messages from "${source}" are received again.`,
      // They wait in the broker. Taking this process out of service would not help.
      isNote: true,
    });
  }

  /**
   * Holds the message until it has a place. Returning it to the broker would use up its deliveries, and could change
   * the order.
   */
  private async take(
    { source, limit }: WebhookVerifier,
    ...[message, setAside, lost]: Parameters<MessageSink['take']>
  ): Promise<void> {
    const refusal =
      message.body.length > limit
        ? `it has ${message.body.length} bytes, and the limit is ${limit}`
        : await this.store(source, message, lost);
    if (refusal === undefined) return;
    let place: string | SourceProblem;
    while (typeof (place = await setAside()) !== 'string') {
      this.report(source, place);
      await pause(lost);
    }
    this.report(source, undefined);
    this.receivers.log.note(source, 'set_aside', { kind: message.kind });
    this.logger.error(`A message from "${source}" can't be stored, because ${refusal}. It was set aside ${place}.`);
  }

  /** @returns why the message can never be stored */
  private async store(source: string, message: SourcedMessage, lost: AbortSignal): Promise<string | undefined> {
    const id = /^[^\0]{1,255}$/.test(message.id) ? message.id : createHash('sha256').update(message.id).digest('hex');
    for (;;) {
      try {
        // A fanout exchange needs no routing key. The kind is then the body's `type`.
        await this.inbox.store({ ...message, source, id, kind: message.kind || undefined });
        return undefined;
      } catch (error) {
        // `store` has logged it.
        if (error instanceof WebhookInboxError && !error.isTemporary) return 'it is invalid';
        await pause(lost);
      }
    }
  }
}

const pause = (signal: AbortSignal): Promise<void> => sleep(retryAfter * (1 + Math.random()), undefined, { signal });
