// A handler is a declared lane of the queue, which gives it its settings. A process claims only the destinations of its
// handlers, and expired deliveries.
//
// A handler with `concurrency: 0` is a lane without destinations. Claims treat it like another application's. With only
// a cap of 0, its backlog would count as waiting, and halve the others' share.
import { Injectable, type OnModuleInit } from '@nestjs/common';
import { DiscoveryService, ModulesContainer } from '@nestjs/core';
import { DeliveriesLogger } from '../../options/src';
import { DeliveriesMetrics } from '../../monitoring/src';
import {
  AttemptObserver,
  ChannelRegistry,
  type ChannelSettings,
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
  QueueSeam,
  type RecordedDelivery,
  type Transaction,
  TransactionalSends,
} from '../../queue/src';
import { handlerNamesOnTokens, applyOverrides, checkOverrides, overrideSchedule } from './by-name';
import { refuseDisabledCronJobs, requireTimeZone } from './cron-differences';
import { HandlerDefinitionError } from './errors';
import { type BuiltInHandler, findHandlers, type Handler, sendersOf } from './find-handlers';
import { deliveryHandlerKind, type HandlerKind, handlerKinds } from './handler.decorator';
import { draftForEvent } from './handler-draft';
import { HandlerMetric } from './handler-metric';
import { HandlerRunner } from './handler-runner';
import { HandlersChannel, type StoredMessages } from './handlers.channel';
import { LateHandlers } from './late-handlers';
import { LateReturns } from './late-returns';
import { findUncreatedProvider } from './missing-handlers';
import { callOption } from './placement';
import { checkBuiltInEvents, checkReactions } from './reaction-event';

/** The callback that `ChannelRegistry.declare` calls to get a channel. */
type DeclareChannel = Parameters<ChannelRegistry['declare']>[0];

/** The default size of the pools of `pg`, TypeORM and Prisma. */
const usualPoolSize = 10;

/** Describes a handler to the queue, which needs that to report the handler and to prepare its incoming deliveries. */
const toLocalHandler = (channel: string, handler: Handler, { options }: Queue): LocalHandler => ({
  channel,
  name: handler.name,
  transactional: handler.transactional,
  latestOnly: handler.latestOnly !== undefined,
  hasDedupeKey: handler.dedupeKey !== undefined,
  isOff: handler.lane.isOff,
  timing: handlerTiming(handler),
  perSecond: handler.perSecond,
  perSecondPerTenant: handler.perSecondPerTenant,
  globalConcurrency: handler.globalConcurrency,
  lateAfter: handler.lateAfter,
  schedule: handler.schedule,
  offBy: handler.schedule && scheduleDisabledBy(handler, options.handlers?.schedules),
  recipient: handler.recipient,
  shown: {
    method: handler.place,
    isolation: handler.isolation,
    tenant: handler.tenant && true,
    priority: handler.priority && true,
    batchSize: handler.batchSize,
    dedupeUntil: handler.dedupeKey && (handler.dedupeUntil ?? 'deleted'),
  },
  sources: handler.sources.map((source) => ({
    destination: source.destination,
    type: handler.schedule ? null : (source.type ?? null),
    reactsTo: source.reactsTo,
    isBuiltInEvent: source.isBuiltInEvent,
    createEvent: source.createEvent,
    draftOf: (payload, occurredAt) => draftForEvent(handler, source, { type: source.type!, payload }, occurredAt),
    notBeforeOf: (payload) => callOption.notBefore(handler, () => payload),
  })),
});

/** Returns the option that switches a scheduled handler's schedule off in this process, if any. */
function scheduleDisabledBy({ isDisabled }: Handler, schedules = true): LocalHandler['offBy'] {
  if (!schedules) return 'schedules';
  return isDisabled ? 'disabled' : undefined;
}

/** Returns what can make a handler's deliveries wait: an ordering key, `notBefore` or a delay. */
function handlerTiming({ orderingKey, notBefore, delay }: Handler): HandlerTiming | undefined {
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
  /** Marks this provider as one that declares channels in its constructor. See `ChannelRegistry.declare`. */
  static readonly declaresChannels = true;
  /** Refuses the events and messages of handlers that were loaded after the start. */
  readonly late: LateHandlers;
  /** The channel of all `@DeliveryHandler` methods, once they have been discovered. */
  private channel: HandlersChannel | undefined;
  /** Reads the inbox's stored messages. It is undefined if the application has no inbox. */
  private messages: StoredMessages | undefined;
  /** The kinds of handlers for which an imported module provides a channel. */
  private readonly servedKinds = new Set([deliveryHandlerKind]);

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
    seam: QueueSeam,
    modules: ModulesContainer,
  ) {
    this.late = new LateHandlers(modules, known, queue.options.name);
    channels.lateHandlers = this.late;
    channels.whenComplete(() => this.late.start());
    const findMissing = (): string | undefined =>
      findUncreatedProvider(discovery, queue.options.name, this.servedKinds);
    channels.declare(() => {
      const handlers = findHandlers(discovery, queue.options);
      if (handlers.size === 0) return undefined;
      for (const [name, handler] of handlers) {
        handlers.set(name, applyOverrides(handler, queue.options.handlers?.byName));
      }
      known.declare([...handlers.values()].map((handler) => toLocalHandler(handlersChannel, handler, queue)));
      const timeoutOf = (name: string): number => channels.of(HandlersChannel).lanes!.get(name)!.sendTimeout;
      const channel = new HandlersChannel(
        handlers,
        sends,
        this.maxOpenTransactions(),
        this.messages,
        timeoutOf,
        this.runner(),
        { size: this.poolSize(), borrowedConnections: queue.borrowedConnections },
        new LateReturns(seam.attempts),
      );
      this.channel = channel;
      return {
        options: { name: handlersChannel, ...this.channelSettings([...handlers.values()]) },
        instance: channel,
        lanes: [...handlers.values()].map(({ lane }) => lane),
        onUnknown: (destination) => {
          if (!handlers.get(handlerNameOf(destination))?.lane.isOff) channel.reportUnknown(destination);
        },
      };
    }, findMissing);
  }

  /**
   * Checks the handlers against each other and against the module's options, and registers their count of attempts.
   *
   * @throws HandlerDefinitionError, DeliveriesOptionsError
   */
  onModuleInit(): void {
    this.requireModules();
    checkReactions(this.known.local);
    checkBuiltInEvents(this.known.local);
    const { name, handlers: { byName = {} } = {} } = this.queue.options;
    checkOverrides(byName, this.known.local, () => handlerNamesOnTokens(this.discovery, name));
    this.checkSchedules();
    this.requireBatchTenants();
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
  serve(
    kind: HandlerKind,
    channelFor: (handlers: Handler[], others: string[]) => ReturnType<DeclareChannel>,
    builtIn?: BuiltInHandler,
  ): void {
    this.servedKinds.add(kind);
    this.channels.declare(() => {
      const found = findHandlers(this.discovery, this.queue.options, kind, builtIn);
      const handlers = [...found.values()].map((one) => overrideSchedule(one, this.queue.options.handlers?.byName));
      const channel = handlers.length > 0 ? channelFor(handlers, this.channels.names()) : undefined;
      if (channel) {
        this.known.declare(handlers.map((handler) => toLocalHandler(channel.options.name, handler, this.queue)));
      }
      return channel;
    });
  }

  /**
   * Creates a runner that calls handlers inside `handlers.around`.
   *
   * @param context the logger context of its entries
   */
  runner(context?: string): HandlerRunner {
    return new HandlerRunner(this.queue.options.handlers, new DeliveriesLogger(context), this.outputs);
  }

  /** Throws if a handler's decorator, such as `@EmailHandler`, needs a module that is not imported. */
  private requireModules(): void {
    for (const kind of handlerKinds) {
      const [unserved] = this.servedKinds.has(kind)
        ? []
        : findHandlers(this.discovery, this.queue.options, kind).values();
      if (!unserved) continue;
      throw new HandlerDefinitionError(
        `${unserved.place} has an @${kind.decorator}, but ${kind.needs} is not imported for its DeliveriesModule. Import ${kind.needs}.forRoot().`,
      );
    }
  }

  /** Throws if a schedule would tick when its author may not expect it. A passive process records no ticks. */
  private checkSchedules(): void {
    const { handlers, passive } = this.queue.options;
    if (passive || !this.known.local.some(({ schedule }) => schedule)) return;
    const scheduled = [...this.servedKinds].flatMap((kind) =>
      [...findHandlers(this.discovery, this.queue.options, kind).values()]
        .filter(({ name, schedule }) => schedule && !this.known.find(kind.channel, name)?.isOff)
        .map((handler) => overrideSchedule(handler, handlers?.byName)),
    );
    for (const handler of scheduled) requireTimeZone(handler);
    if (handlers?.schedules !== undefined) return;
    const withoutSwitch = scheduled.filter(({ isDisabled }) => isDisabled === undefined);
    refuseDisabledCronJobs(this.discovery, withoutSwitch);
  }

  /** Throws if a handler's batches could run one customer's payloads in the context of another. */
  private requireBatchTenants(): void {
    const option = (['around', 'request'] as const).find((name) => this.queue.options.handlers?.[name]);
    if (!option) return;
    const handler = this.all().find(({ batchSize, tenant, mixesTenants }) => batchSize && !tenant && !mixesTenants);
    if (!handler) return;
    const cure = handler.priority
      ? 'replace priority with the option tenant, or remove batchSize'
      : 'return that customer from the option tenant';
    throw new HandlerDefinitionError(
      `Handler "${handler.name}" (${handler.place}): batchSize needs a tenant, because handlers.${option} sees only the first payload of ` +
        `a batch. If it sets a context for a customer, ${cure}. Otherwise, write tenant: 'all'.`,
    );
  }

  /** Throws if a handler listens to received webhooks, but the application has no inbox. */
  private requireInbox(): void {
    const waiting = this.all().find((handler) => sendersOf(handler).length > 0);
    if (!waiting || this.messages) return;
    throw new HandlerDefinitionError(
      `${waiting.place} handles messages from "${sendersOf(waiting)[0]}", but there is no inbox. Import WebhooksModule with the options ` +
        'keyring and receive.',
    );
  }

  /** Returns all `@DeliveryHandler` methods of this module, and discovers them first if needed. */
  all(): Handler[] {
    this.channels.discover();
    return [...(this.channel?.handlers.values() ?? [])];
  }

  /**
   * Sets the reader of the inbox's stored messages. Call it from a constructor, so that it is set before handlers are
   * discovered.
   */
  readMessagesWith(messages: StoredMessages): void {
    this.messages = messages;
  }

  /** Stores deliveries for handlers in the caller's transaction, without an event. The inbox uses it. */
  enqueue(tx: Transaction, drafts: readonly DeliveryDraft[]): Promise<RecordedDelivery[]> {
    return this.recorder.enqueue(tx, HandlersChannel, drafts);
  }

  /**
   * Returns the settings of the handlers' channel. A channel's `concurrency` counts per worker, so with
   * `handlers.concurrency` it gets a single worker, which makes the limit count per process.
   */
  private channelSettings(all: readonly Handler[]): ChannelSettings & Pick<DeliveryChannelOptions, 'maxAge'> {
    const { channelDefaults } = this.queue.options;
    const { sendTimeout, maxAttempts, retry, maxAge = '3d', concurrency } = this.queue.options.handlers ?? {};
    const workers = concurrency === undefined ? channelDefaults.workers : Math.min(1, channelDefaults.workers);
    const runsAny = all.some(({ lane }) => !lane.isOff);
    return { sendTimeout, maxAttempts, retry, maxAge, concurrency, workers: runsAny ? workers : 0 };
  }

  /**
   * Returns how many transactional handlers may run at once. The default is half of the application's pool, so that
   * requests and the other queries of handlers still get connections.
   */
  private maxOpenTransactions(): number {
    return this.queue.options.handlerTransactions ?? Math.max(1, Math.floor(this.poolSize() / 2));
  }

  /** Returns the size of the pool that handlers get their transactions from, or the usual size if it is unknown. */
  private poolSize(): number {
    const { options, dataSource, connection } = this.queue;
    const { poolSize, extra } = (dataSource?.options ?? {}) as { poolSize?: number; extra?: { max?: number } };
    const sizeWithoutTypeOrm = options.transaction ? undefined : connection.max;
    const pool = dataSource ? (extra?.max ?? poolSize) : sizeWithoutTypeOrm;
    return pool ?? usualPoolSize;
  }
}
