import { Injectable } from '@nestjs/common';
import { DeliveriesLogger } from '../../../../options/src';
import { Queue } from '../../database/queue';
import { ChannelRegistry } from './channel-registry';
import { KnownHandlers } from './known-handlers';

/**
 * How many event types are checked for causing no delivery. This bounds memory and log if an application generates
 * event types dynamically.
 */
const maxCheckedEventTypes = 100;

/** Matches the event types of the package itself, which most applications have no channel for. */
const builtInEventPattern = /^webhook_endpoint_/;

/** The event types that were defined for handlers. Outside production, one that causes no delivery gets a warning. */
const declaredTypes = new Set<string>();

/** Registers an event type as meant for handlers, so that recording it without a handler gives a warning. */
export function declareEventType(type: string): void {
  if (declaredTypes.size < 100 * maxCheckedEventTypes) declaredTypes.add(type);
}

/**
 * Logs events that caused no delivery, once per type, because the channel that should have got them may be in another
 * application.
 */
@Injectable()
export class UnwantedEvents {
  private readonly logger = new DeliveriesLogger();
  /** The event types that have been checked, so that each is logged at most once. */
  private readonly checkedTypes = new Set<string>();
  /** The checked types of which no event has caused a delivery yet. */
  private readonly unwantedTypes = new Set<string>();
  /** The event types that caused no delivery. Those without a subscriber are logged after the next report. */
  private readonly typesToLog: string[] = [];

  constructor(
    private readonly channels: ChannelRegistry,
    private readonly queue: Queue,
    private readonly handlers: KnownHandlers,
  ) {}

  /**
   * Checks a recorded event, and queues its type for a log line if the first such event caused no delivery.
   *
   * @param count how many drafts and queries the channels returned for the event
   * @throws ChannelDefinitionError, HandlerDefinitionError if a channel or handler could not be asked
   */
  checkEvent(type: string, count: number): void {
    this.channels.checkReceiversOf(type);
    if (count > 0) this.unwantedTypes.delete(type);
    if (this.checkedTypes.has(type) || this.checkedTypes.size >= maxCheckedEventTypes) return;
    this.checkedTypes.add(type);
    if (count > 0 || builtInEventPattern.test(type)) return;
    this.unwantedTypes.add(type);
    this.typesToLog.push(type);
  }

  /** Returns the event types that have caused no delivery, each with the channels of this process. */
  toReport(): Record<string, string[]> {
    const names = this.channels.names();
    return Object.fromEntries([...this.unwantedTypes].map((type) => [type, names]));
  }

  /**
   * Logs the event types that have caused no delivery so far. It first lets `refresh` read the subscriptions, because
   * this process may not know the newest ones.
   */
  async logAfter<T>(refresh: () => Promise<T>): Promise<T> {
    const types = this.typesToLog.splice(0);
    const result = await refresh();
    for (const type of types) if (!this.handlers.isWanted(type)) this.logUnwanted(type);
    return result;
  }

  /** Logs that an event type caused no delivery: as a warning if that is probably a mistake, otherwise as `debug`. */
  private logUnwanted(type: string): void {
    const { run } = this.queue.options;
    const channels = this.channels.all();
    const sends = channels.some(({ name, workers }) => workers > 0 && (!run || run.includes(name)));
    const kinds = channels.some(({ lanes }) => !lanes) ? 'channels and handlers' : 'handlers';
    const names = channels.flatMap(({ name, lanes }) => [...(lanes?.keys() ?? [name])]);
    const isDeclared = declaredTypes.has(type);
    const providerAdvice = isDeclared
      ? ' If you wrote a handler for it, add its class to the providers of a module.'
      : '';
    // A process that sends usually has all channels, and they may ignore an event. In production, a declared one may be
    // recorded for later.
    const isLikelyMistake = !sends || (isDeclared && process.env.NODE_ENV !== 'production');
    this.logger[isLikelyMistake ? 'warn' : 'debug'](
      `Event ${JSON.stringify(type)} caused no delivery. record calls only the ${kinds} of this application (` +
        `${names.join(', ') || 'none'}).${providerAdvice} A handler in another application gets the events from its first start on.`,
    );
  }
}
