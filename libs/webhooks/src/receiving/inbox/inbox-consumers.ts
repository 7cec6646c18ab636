import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { Inject, Injectable, type OnApplicationBootstrap, type OnModuleDestroy } from '@nestjs/common';
import type { Obstacles } from '../../../../deliveries/src';
import { DeliveriesLogger } from '../../../../options/src';
import {
  codeOf,
  Loop,
  type MessageSink,
  type MessageSource,
  QueueSeam,
  type SourcedMessage,
  type SourceProblem,
} from '../../../../queue/src';
import { withTimeout } from '../../../../utils/src';
import { WebhookInboxError } from '../../core/errors';
import { WebhookReceivers } from '../verify/webhook-receivers';
import type { WebhookVerifier } from '../verify/webhook-verifier';
import { WebhookInbox } from './webhook-inbox';
import { obstaclesToken } from '../../core/tokens';

/**
 * The minimum delay before a consumer retries connecting or storing. Jitter of up to 100% is added, because all
 * replicas lose their broker at the same time.
 */
const retryDelayMs = 500;
/** How long a shutdown waits for the message that is being stored. The broker redelivers an unacknowledged message. */
const shutdownTimeoutMs = 5_000;

/** Consumes the brokers of the senders that have the option `from`, and stores their messages in the inbox. */
@Injectable()
export class InboxConsumers implements OnApplicationBootstrap, OnModuleDestroy {
  private readonly logger = new DeliveriesLogger('Webhooks');
  /** Tells the running consumers that the application is shutting down, or that the tables are production's. */
  private readonly stopping = new AbortController();
  private readonly loops: Loop[] = [];

  constructor(
    private readonly seam: QueueSeam,
    @Inject(obstaclesToken) private readonly obstacles: Obstacles,
    private readonly receivers: WebhookReceivers,
    private readonly inbox: WebhookInbox,
  ) {}

  /** Starts a consumer for each sender that has a broker and a handler in this process. */
  onApplicationBootstrap(): void {
    if (this.seam.isCommandProcess) return;
    for (const sender of this.receivers.all()) {
      const consume = sender.from;
      if (!consume) continue;
      if (!this.receivers.inInbox.has(sender.source)) {
        this.logger.warn(
          `This process has no handler for "${sender.source}", so it leaves those messages to other processes.`,
        );
        continue;
      }
      const loop = new Loop(() => this.keepConsuming(sender, consume));
      this.loops.push(loop);
      // The loop isn't awaited, because a broker that is down must not delay the startup.
      this.seam.afterStart(() => void loop.runOnce());
      this.seam.environment.whenBarred(() => this.leaveToProduction(sender.source));
    }
  }

  /** Stops consuming, since a laptop would take production's messages, and drop those that its handlers don't select. */
  private leaveToProduction(source: string): void {
    const { environment } = this.seam;
    this.stopping.abort();
    this.obstacles.report(obstacleKeyOf(source), {
      problem: `${environment.problem}, so it doesn't take the messages from "${source}".`,
      action: `${environment.advice('request')} Then restart it.`,
      isNote: true,
    });
  }

  /** Stops the consumers. Nest calls it before the hook that closes the inbox's connections. */
  async onModuleDestroy(): Promise<void> {
    this.stopping.abort();
    await withTimeout(shutdownTimeoutMs, Promise.all(this.loops.map((loop) => loop.stop())));
  }

  /**
   * Consumes a sender's broker until shutdown, and reconnects after each disconnect. It never rejects. Its timers keep
   * a process alive that only consumes.
   */
  private async keepConsuming(sender: WebhookVerifier, consume: MessageSource): Promise<void> {
    const { signal } = this.stopping;
    const { source } = sender;
    let lastNotice: string | undefined;
    const sink: MessageSink = {
      signal,
      connected: (notice) => {
        this.reportProblem(source, undefined);
        if (notice !== undefined && notice !== lastNotice) this.logger.log(notice);
        lastNotice = notice;
      },
      canStore: () => this.canStore(source),
      take: (...args) => this.storeOrSetAside(sender, ...args),
    };
    while (!signal.aborted) {
      const problem = await consume(sink);
      if (problem && !signal.aborted) this.reportProblem(source, problem);
      await waitBeforeRetry(signal).catch(() => undefined);
    }
  }

  /** Whether the inbox can store a message now. If not, it reports why the sender's messages wait. */
  private async canStore(source: string): Promise<boolean> {
    try {
      await this.inbox.checkStorage();
      return true;
    } catch (error) {
      if (this.stopping.signal.aborted) return false;
      this.reportProblem(source, {
        state: `the inbox can't store them in PostgreSQL (${codeOf(error)})`,
        action: 'They wait in the broker. Check the database.',
      });
      return false;
    }
  }

  /** Reports a problem with a sender's broker to operators, or clears the last report if `problem` is undefined. */
  private reportProblem(source: string, problem: SourceProblem | undefined): void {
    const key = obstacleKeyOf(source);
    if (!problem) {
      if (this.obstacles.current.some((obstacle) => obstacle.key === key)) {
        this.receivers.log.record(source, 'connected');
      }
      return this.obstacles.clear(key);
    }
    const description = `Messages from "${source}" are not received: ${problem.state}.`;
    this.receivers.log.record(source, 'disconnected', { problem: description });
    this.obstacles.report(key, {
      problem: description,
      action: problem.action,
      solved: `Messages from "${source}" are received again.`,
      // The messages wait in the broker, so taking this process out of service would not help.
      isNote: true,
    });
  }

  /**
   * Stores a broker's message, or sets it aside (dead-letters it) if it can never be stored. It retries until one of
   * the two succeeds, because returning the message to the broker would use up its delivery limit, and could change the
   * order.
   */
  private async storeOrSetAside(
    { source, limit }: WebhookVerifier,
    ...[message, setAside, connectionLost]: Parameters<MessageSink['take']>
  ): Promise<void> {
    const refusal =
      message.body.length > limit
        ? `it has ${message.body.length} bytes, and the limit is ${limit}`
        : await this.storeWithRetries(source, message, connectionLost);
    if (refusal === undefined) return;
    let destination = await setAside();
    while (typeof destination !== 'string') {
      this.reportProblem(source, destination);
      await waitBeforeRetry(connectionLost);
      destination = await setAside();
    }
    this.reportProblem(source, undefined);
    this.receivers.log.record(source, 'set_aside', { kind: message.kind });
    this.logger.error(
      `A message from "${source}" can't be stored, because ${refusal}. It was set aside ${destination}.`,
    );
  }

  /**
   * Stores a message in the inbox, and retries temporary failures until the connection to the broker is lost.
   *
   * @returns why the message can never be stored, or undefined once it is stored
   */
  private async storeWithRetries(
    source: string,
    message: SourcedMessage,
    connectionLost: AbortSignal,
  ): Promise<string | undefined> {
    const id = /^[^\0]{1,255}$/.test(message.id) ? message.id : createHash('sha256').update(message.id).digest('hex');
    for (;;) {
      try {
        // A fanout exchange needs no routing key. The kind is then the body's `type`.
        await this.inbox.store({ ...message, source, id, kind: message.kind || undefined });
        return undefined;
      } catch (error) {
        // The inbox has already logged the error.
        if (error instanceof WebhookInboxError && !error.isTemporary) return 'it is invalid';
        await waitBeforeRetry(connectionLost);
      }
    }
  }
}

/** Returns the key under which a problem with a sender's broker is reported. */
const obstacleKeyOf = (source: string): string => `inbox:${source}`;

/** Waits for the retry delay plus jitter. It rejects when `signal` aborts. */
const waitBeforeRetry = (signal: AbortSignal): Promise<void> =>
  sleep(retryDelayMs * (1 + Math.random()), undefined, { signal });
