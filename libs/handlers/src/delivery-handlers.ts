import { Injectable, type OnModuleInit } from '@nestjs/common';
import { DiscoveryService } from '@nestjs/core';
import { DeliveriesMetrics } from '../../monitoring/src';
import {
  AttemptObserver,
  ChannelRegistry,
  type ChannelSettings,
  DeliveriesLogger,
  type DeliveryChannelOptions,
  type DeliveryDraft,
  DeliveryRecorder,
  handlerNameOf,
  handlersChannel,
  type HandlerTiming,
  KnownHandlers,
  type LocalHandler,
  Outputs,
  Queue,
  type RecordedDelivery,
  type Transaction,
  TransactionalSends,
} from '../../queue/src';
import { namesOfTokens, overridden, requireNamed } from './by-name';
import { cronSwitchWarning } from './cron-switch';
import { HandlerDefinitionError } from './errors';
import { findHandlers, type Handler, sendersOf } from './find-handlers';
import { checkReactions } from './gave-up';
import { deliveryHandlerKind, type HandlerKind, handlerKinds } from './handler.decorator';
import { draftsOf } from './handler-draft';
import { HandlerMetric } from './handler-metric';
import { HandlerRunner } from './handler-runner';
import { HandlersChannel, type StoredMessages } from './handlers.channel';
import { missingForHandlers } from './missing-handlers';
import { askFor } from './placement';

type DeclareChannel = Parameters<ChannelRegistry['declare']>[0];

/** The default size of the pools of `pg`, TypeORM and Prisma. */
const usualPoolSize = 10;

/** What the queue needs to report a handler, and to prepare its incoming deliveries. */
const localHandler = (channel: string, handler: Handler, { options }: Queue): LocalHandler => ({
  channel,
  name: handler.name,
  transactional: handler.transactional,
  latestOnly: handler.latestOnly !== undefined,
  isOff: handler.lane.isOff,
  timing: timingOf(handler),
  perSecond: handler.perSecond,
  globalConcurrency: handler.globalConcurrency,
  lateAfter: handler.lateAfter,
  schedule: handler.schedule,
  offBy: handler.schedule && offByOf(handler, options.handlers?.schedules),
  recipient: handler.recipient,
  shown: {
    method: handler.place,
    isolation: handler.isolation,
    tenant: handler.tenant && true,
    priority: handler.priority && true,
  },
  sources: handler.sources.map((source) => ({
    destination: source.destination,
    type: handler.schedule ? null : (source.type ?? null),
    reactsTo: source.reactsTo,
    draftOf: (payload, occurredAt) => draftsOf([[handler, source]], { type: source.type!, payload }, occurredAt)[0]!,
    notBeforeOf: (payload) => askFor.notBefore(handler, () => payload),
  })),
});

function offByOf({ isDisabled }: Handler, schedules = true): LocalHandler['offBy'] {
  if (!schedules) return 'schedules';
  return isDisabled ? 'disabled' : undefined;
}

function timingOf({ orderingKey, notBefore, delay }: Handler): HandlerTiming | undefined {
  if (orderingKey) return { isOrdered: true };
  if (notBefore) return { hasNotBefore: true };
  return delay ? { delay } : undefined;
}

/**
 * Adds the channel of the handlers and their metric, if the application has a handler. The inbox reaches handlers
 * through it.
 */
@Injectable()
export class DeliveryHandlers implements OnModuleInit {
  /** See `ChannelRegistry.declare`. */
  static readonly declaresChannels = true;
  private channel: HandlersChannel | undefined;
  private messages: StoredMessages | undefined;
  private readonly served = new Set([deliveryHandlerKind]);

  constructor(
    private readonly queue: Queue,
    private readonly channels: ChannelRegistry,
    private readonly recorder: DeliveryRecorder,
    private readonly observer: AttemptObserver,
    private readonly metrics: DeliveriesMetrics,
    private readonly discovery: DiscoveryService,
    sends: TransactionalSends,
    private readonly known: KnownHandlers,
    private readonly outputs: Outputs,
  ) {
    const findMissing = (): string | undefined => missingForHandlers(discovery, queue.options.name, this.served);
    channels.declare(() => {
      const handlers = findHandlers(discovery, queue.options.name);
      if (handlers.size === 0) return undefined;
      for (const [name, handler] of handlers) handlers.set(name, overridden(handler, queue.options.handlers?.byName));
      known.declare([...handlers.values()].map((handler) => localHandler(handlersChannel, handler, queue)));
      const timeoutOf = (name: string): number => channels.of(HandlersChannel).lanes!.get(name)!.sendTimeout;
      const channel = (this.channel = new HandlersChannel(
        handlers,
        sends,
        this.mostTransactions(),
        this.messages,
        timeoutOf,
        this.runner(),
      ));
      return {
        options: { name: handlersChannel, ...this.settings([...handlers.values()]) },
        instance: channel,
        lanes: [...handlers.values()].map(({ lane }) => lane),
        onUnknown: (destination) => {
          if (!handlers.get(handlerNameOf(destination))?.lane.isOff) channel.reportUnknown(destination);
        },
      };
    }, findMissing);
  }

  /** @throws HandlerDefinitionError, DeliveriesOptionsError */
  onModuleInit(): void {
    this.requireModules();
    checkReactions(this.known.local);
    const { name, handlers: { byName = {} } = {} } = this.queue.options;
    requireNamed(byName, this.known.local, () => namesOfTokens(this.discovery, name));
    this.warnOfCronSwitch();
    this.requireInbox();
    if (this.known.local.length === 0) return;
    const metric = new HandlerMetric(this.known.local);
    if (this.metrics.add(metric)) this.observer.subscribe(metric);
  }

  /**
   * Adds the channel for the handlers of another decorator, if the application has one. Call it from a constructor or a
   * factory.
   *
   * @param channelFor also gets the names of the application's own channels
   */
  serve(kind: HandlerKind, channelFor: (handlers: Handler[], others: string[]) => ReturnType<DeclareChannel>): void {
    this.served.add(kind);
    this.channels.declare(() => {
      const handlers = [...findHandlers(this.discovery, this.queue.options.name, kind).values()];
      const channel = handlers.length > 0 ? channelFor(handlers, this.channels.names()) : undefined;
      if (channel) {
        this.known.declare(handlers.map((handler) => localHandler(channel.options.name, handler, this.queue)));
      }
      return channel;
    });
  }

  /** @param context of its log entries */
  runner(context?: string): HandlerRunner {
    return new HandlerRunner(this.queue.options.handlers, new DeliveriesLogger(context), this.outputs);
  }

  private requireModules(): void {
    for (const kind of handlerKinds) {
      const [idle] = this.served.has(kind) ? [] : findHandlers(this.discovery, this.queue.options.name, kind).values();
      if (!idle) continue;
      throw new HandlerDefinitionError(
        `${idle.place} has an @${kind.decorator}, but ${kind.needs} is not imported for its DeliveriesModule. Import ${kind.needs}.forRoot().`,
      );
    }
  }

  private warnOfCronSwitch(): void {
    const { name: module, handlers, passive } = this.queue.options;
    if (passive || handlers?.schedules !== undefined || !this.known.local.some(({ schedule }) => schedule)) return;
    const names = [...this.served].flatMap((kind) =>
      [...findHandlers(this.discovery, module, kind).values()]
        .filter(
          ({ name, schedule, isDisabled }) =>
            schedule && isDisabled === undefined && this.known.mayRun(kind.channel, name),
        )
        .map(({ name }) => name),
    );
    const warning = cronSwitchWarning(this.discovery, names);
    if (warning) new DeliveriesLogger().warn(warning);
  }

  private requireInbox(): void {
    const waiting = this.all().find((handler) => sendersOf(handler).length > 0);
    if (!waiting || this.messages) return;
    throw new HandlerDefinitionError(
      `${waiting.place} handles messages from "${sendersOf(waiting)[0]}", but there is no inbox. Import WebhooksModule with the options ` +
        'keyring and receive.',
    );
  }

  all(): Handler[] {
    this.channels.discover();
    return [...(this.channel?.handlers.values() ?? [])];
  }

  /** Call it from a constructor, so that it is set before handlers are looked for. */
  readMessagesWith(messages: StoredMessages): void {
    this.messages = messages;
  }

  enqueue(tx: Transaction, drafts: readonly DeliveryDraft[]): Promise<RecordedDelivery[]> {
    return this.recorder.enqueue(tx, HandlersChannel, drafts);
  }

  /**
   * A channel's `concurrency` counts per worker, so a single worker makes that of the option `handlers` count per
   * process.
   */
  private settings(all: readonly Handler[]): ChannelSettings & Pick<DeliveryChannelOptions, 'maxAge'> {
    const { channelDefaults } = this.queue.options;
    const { sendTimeout, maxAttempts, retry, maxAge = '3d', concurrency } = this.queue.options.handlers ?? {};
    const workers = concurrency === undefined ? channelDefaults.workers : Math.min(1, channelDefaults.workers);
    const runsAny = all.some(({ lane }) => !lane.isOff);
    return { sendTimeout, maxAttempts, retry, maxAge, concurrency, workers: runsAny ? workers : 0 };
  }

  /** Half of the application's pool, so that requests and the other queries of handlers still get connections. */
  private mostTransactions(): number {
    const { options, dataSource, connection } = this.queue;
    const { poolSize, extra } = (dataSource?.options ?? {}) as { poolSize?: number; extra?: { max?: number } };
    const pool = dataSource ? (extra?.max ?? poolSize) : options.transaction ? undefined : connection.max;
    return options.handlerTransactions ?? Math.max(1, Math.floor((pool ?? usualPoolSize) / 2));
  }
}
