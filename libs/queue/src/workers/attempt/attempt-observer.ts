import { channel as diagnosticsChannel } from 'node:diagnostics_channel';
import { Injectable, type LogLevel } from '@nestjs/common';
import { DeliveriesLogger } from '../../../../options/src';
import { secondMs, withTimeout } from '../../../../utils/src';
import { ChannelRegistry } from '../../channels/registry/channel-registry';
import { KnownHandlers } from '../../channels/registry/known-handlers';
import { tuning } from '../../channels/registry/tuning';
import type { Delivery } from '../../core/delivery/delivery';
import { handlerChannels, handlerNameOf } from '../../core/delivery/handler-rows';
import { isSkipReason, shutdownKind } from '../../core/delivery/outcome';
import { Queue } from '../../database/queue';
import { AttemptTally, type CountedOutcome } from './attempt-tally';
import { type ChannelDurations, Durations } from './durations';
import { attemptChannel, EndedAttempt } from './ended-attempt';

/** Timing of a send, in ms. */
export interface SendTimes {
  /** The time from when the delivery was due to the start of the send. */
  readonly waited: number;
  /** The time from its creation or scheduled time to the start of the send. It includes earlier attempts and backoff. */
  readonly waitedInAll: number;
  /** The time from its creation to the start of the send. */
  readonly age: number;
  /** The duration of the send. */
  readonly took: number;
  /** When the send ended, by `performance.now()`. */
  readonly endedAt: number;
}

/** What a worker reports about an attempt that has ended. */
export interface AttemptReport {
  readonly delivery: Delivery;
  /** The number of the attempt, from 1. */
  readonly attempt: number;
  readonly outcome: CountedOutcome;
  /** The kind of the error, or why the delivery was skipped. */
  readonly kind: string | undefined;
  /** Undefined if the delivery was not sent. */
  readonly times: SendTimes | undefined;
  /**
   * Whether the channel has cancelled the delivery, such as a failed test. In a lane, that counts neither as failed nor
   * against its receiver.
   */
  readonly isCancelled: boolean;
  /** The time until the delivery is due again, if it is retried. */
  readonly retryDelayMs: number | undefined;
}

/** A finished attempt whose outcome says something about its receiver, as subscribers get it. */
export interface EndedSend {
  readonly channel: string;
  readonly lane: string | null;
  /** The name of its handler. */
  readonly handler?: string | undefined;
  readonly deliveryId: string;
  /** The number of the attempt, from 1. */
  readonly attempt: number;
  readonly outcome: Exclude<CountedOutcome, 'lease_lost'>;
  /** The kind of the error. Undefined for a success. */
  readonly error: string | undefined;
  readonly times: Omit<SendTimes, 'waitedInAll' | 'age'>;
  /** The time from the delivery's creation or scheduled time to the end of this attempt, in ms. */
  readonly deliveryMs: number;
}

/** Receives the finished sends of this process, for example to keep statistics about their receivers. */
export interface SendSubscriber {
  add(ended: EndedSend): void;
  /** Called after the last send, while the connections are still open. */
  close?(): Promise<void>;
}

/** How long a drain waits for logs and statistics to be written. */
const flushTimeoutMs = 5_000;

/** The log level for each outcome of an attempt. */
const logLevels = {
  succeeded: 'debug',
  retried: 'log',
  failed: 'warn',
  lease_lost: 'warn',
} as const satisfies Record<CountedOutcome, LogLevel>;

/**
 * Counts, logs and publishes every ended attempt. It is called tens of thousands of times per second, so it creates an
 * `EndedAttempt` only if it is logged or has subscribers.
 */
@Injectable()
export class AttemptObserver {
  private readonly logger = new DeliveriesLogger();
  /** The diagnostics channel on which ended attempts are published. */
  private readonly diagnostics = diagnosticsChannel(attemptChannel);
  /** The histograms of waiting and sending times, by channel. */
  private readonly durations = new Map<string, ChannelDurations>();
  /** The subscribers that are told about each send that has ended. */
  private readonly subscribers: SendSubscriber[] = [];
  /** The functions that store gathered logs and statistics when {@link flush} is called. */
  private readonly writers: (() => Promise<void>)[] = [];

  constructor(
    private readonly tally: AttemptTally,
    private readonly queue: Queue,
    private readonly handlers: KnownHandlers,
    private readonly channels: ChannelRegistry,
  ) {}

  /** Passes every later send that says something about its receiver to `subscriber`. */
  subscribe(subscriber: SendSubscriber): void {
    this.subscribers.push(subscriber);
  }

  /**
   * Registers a function for {@link flush} to call.
   *
   * @param write stores what has been gathered about attempts. Must not reject
   */
  onFlush(write: () => Promise<void>): void {
    this.writers.push(write);
  }

  /**
   * Stores the gathered logs and statistics now. It is called after a drain, since the host may then freeze the process
   * with its timers.
   */
  async flush(): Promise<void> {
    await withTimeout(flushTimeoutMs, Promise.all(this.writers.map((write) => write())));
  }

  /** Lets subscribers write what is left before the connections are closed. */
  async close(): Promise<void> {
    await Promise.all(this.subscribers.map(async (subscriber) => subscriber.close?.()));
  }

  /** Counts an ended attempt in the metrics, logs it, and passes it to subscribers. */
  ended(report: AttemptReport): void {
    const { delivery, outcome, times, isCancelled } = report;
    const isDropped = isCancelled && delivery.lane !== null;
    const isCounted = !isDropped || this.countsCancelled(delivery);
    if (isCounted) this.tally.add(delivery.channel, outcome);
    if (times) {
      const { waited, sent } = this.durationsOf(delivery.channel);
      waited.add(times.waited);
      sent.add(times.took);
      if (isCounted) this.notifySubscribers(report, times);
    }
    this.logAndPublish(report);
  }

  /** Logs an attempt if the option `logAttempts` asks for that, and publishes it on the diagnostics channel. */
  private logAndPublish({ delivery, attempt, outcome, kind, times, isCancelled, retryDelayMs }: AttemptReport): void {
    // `Logger.isLevelEnabled` can't be used here: in NestJS 11 it returns false unless log levels were set explicitly.
    const isLogged = this.isLogged(outcome);
    if (!isLogged && !this.diagnostics.hasSubscribers) return;
    const ended = new EndedAttempt(
      delivery.id,
      delivery.eventId,
      delivery.channel,
      attempt,
      outcome,
      kind,
      times && roundDuration(times.took),
      times && roundDuration(Math.max(0, times.waited)),
      findHandlerName(delivery),
      isCancelled,
      retryDelayMs,
    );
    if (isLogged) this.logger[logLevels[outcome]](ended);
    this.diagnostics.publish(ended);
  }

  /** Whether a cancelled delivery in a lane counts as failed; see `Tuning.countsCancelled`. */
  private countsCancelled({ channel, destination }: Delivery): boolean {
    if (!this.channels.get(channel)?.instance[tuning]?.countsCancelled) return false;
    const handler = this.handlers.find(channel, handlerNameOf(destination));
    return handler !== undefined && handler.shown.tenant === undefined && handler.perSecond === undefined;
  }

  /**
   * Passes a send to the subscribers. It leaves out outcomes that say nothing about the receiver: those of a shutdown
   * or a lost lease, and deliveries that the channel skipped.
   */
  private notifySubscribers({ delivery, attempt, outcome, kind }: AttemptReport, times: SendTimes): void {
    const isSkipped = outcome === 'succeeded' && isSkipReason(kind);
    if (outcome === 'lease_lost' || isSkipped || kind === shutdownKind) return;
    const { channel, lane, id } = delivery;
    const handler = findHandlerName(delivery);
    const wasPreparedLate = times.age - times.waitedInAll > secondMs && this.isPreparedForNow(channel, handler);
    const deliveryMs = (wasPreparedLate ? times.age : times.waitedInAll) + times.took;
    const ended = { channel, lane, handler, deliveryId: id, attempt, outcome, error: kind, times, deliveryMs };
    for (const subscriber of this.subscribers) subscriber.add(ended);
  }

  /**
   * Whether a handler is subscribed, and schedules nothing for later. Its deliveries look scheduled for the time at
   * which a worker prepared them, which would hide an outage of its workers.
   */
  private isPreparedForNow(channel: string, name: string | undefined): boolean {
    const handler = name === undefined ? undefined : this.handlers.find(channel, name);
    if (!handler || handler.timing?.delay || handler.timing?.hasNotBefore) return false;
    return this.handlers.isSubscribed(handler);
  }

  /** Durations of a channel's sends since the process started. */
  durationsOf(channel: string): ChannelDurations {
    let durations = this.durations.get(channel);
    if (!durations) {
      durations = { waited: new Durations(), sent: new Durations() };
      this.durations.set(channel, durations);
    }
    return durations;
  }

  /** Whether the option `logAttempts` asks for a log line for this outcome. */
  private isLogged(outcome: CountedOutcome): boolean {
    const { logAttempts } = this.queue.options;
    return logAttempts === 'all' || (logAttempts === 'unsuccessful' && outcome !== 'succeeded');
  }
}

/** The name of the handler that a delivery is for. Undefined if its channel has no handlers. */
const findHandlerName = ({ channel, lane, destination }: Delivery): string | undefined =>
  handlerChannels.includes(channel) ? (lane ?? handlerNameOf(destination)) : undefined;

/** Rounds a duration to 0.1 ms; more digits would be noise. */
const roundDuration = (ms: number): number => Math.round(ms * 10) / 10;
