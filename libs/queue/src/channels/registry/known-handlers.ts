import { Injectable } from '@nestjs/common';
import { singleFlight } from '../../../../utils/src';
import { WorkerDatabase } from '../../database/connections/worker-database';
import type { Delivery, DeliveryDraft, DeliveryEvent } from '../../core/delivery/delivery';
import type { DueWork } from '../../core/delivery/due-work';
import {
  handlerChannels,
  handlerNameOf,
  incomingOf,
  type ReactionTrigger,
  reactionType,
} from '../../core/delivery/handler-rows';
import { thisApplication } from '../../core/process/application';
import { Queue } from '../../database/queue';
import type { Schedule } from '../../core/calendar/schedule';
import { type Channel, ChannelRegistry } from './channel-registry';

/** An event type, or a sender of the inbox, that a handler of this process listens to. */
export interface LocalSource {
  readonly destination: string;
  /** The event type. Null for messages of the inbox and for ticks, which can't be subscribed to or replayed. */
  readonly type: string | null;
  /** The destination whose deliveries this source reacts to, if the event is a `gaveUp` or an `emailSent`. */
  readonly reactsTo?: string | undefined;
  /** Set if the source is an event of the package, and not the application's own event of that type. */
  readonly isBuiltInEvent?: true | undefined;
  /** Creates an event of this type with its declared subjects. Only a source from `deliveryEvent` has it. */
  readonly createEvent?: ((payload: unknown) => DeliveryEvent) | undefined;
  /**
   * Builds the delivery's draft for an event. It calls the handler's functions, such as `orderingKey`, and passes on
   * their errors.
   */
  readonly draftOf: (payload: unknown, occurredAt: Date) => DeliveryDraft;
  /** Returns the result of the handler's `notBefore`. Unlike the draft, it includes past times. */
  readonly notBeforeOf: (payload: unknown) => Date | undefined;
}

/** The options of a handler that make it sensitive to when, and in which order, its events arrive. */
export interface HandlerTiming {
  readonly isOrdered?: true;
  readonly hasNotBefore?: true;
  /** The handler's `delay`, in ms. */
  readonly delay?: number;
}

/** The settings of a handler that are reported only to be shown to operators. */
interface ShownSettings extends Partial<Pick<Channel, 'concurrency' | 'maxAttempts' | 'retry'>> {
  readonly method: string;
  readonly isolation: string | undefined;
  readonly tenant: true | undefined;
  readonly priority: true | undefined;
  readonly batchSize?: number | undefined;
  readonly dedupeUntil?: 'ended' | 'deleted' | undefined;
}

/** The option that switches a schedule off: `disabled` of `scheduled`, or `handlers.schedules` of the module. */
export type OffBy = 'disabled' | 'schedules';

/** A handler whose code this process has. */
export interface LocalHandler {
  readonly channel: string;
  readonly name: string;
  readonly transactional: boolean;
  readonly latestOnly: boolean;
  readonly hasDedupeKey?: boolean;
  /** Whether the handler has `concurrency: 0`, so that this process records for it but never runs it. */
  readonly isOff?: boolean | undefined;
  /** The handler's timing options. Undefined if it has none, and in the stored settings of 1.1.0. */
  readonly timing?: HandlerTiming | undefined;
  readonly perSecond?: number | undefined;
  readonly perSecondPerTenant?: number | undefined;
  readonly globalConcurrency?: number | undefined;
  /** The handler's `lateAfter`, in ms. */
  readonly lateAfter?: number | undefined;
  readonly shown: ShownSettings;
  readonly sources: readonly LocalSource[];
  readonly schedule?: Schedule | undefined;
  /** The option that has switched the schedule off, if this process records no ticks for it. */
  readonly offBy?: OffBy | undefined;
  readonly recipient?: ((payload: unknown) => unknown) | undefined;
}

/** Identifies a handler of `gaveUp` or `emailSent`, which runs when a delivery of another handler has ended. */
export type Reaction = Pick<LocalHandler, 'channel' | 'name'>;

/** A handler of any application as the table `delivery_handlers` has it, with one row for each destination. */
export interface StoredHandler {
  readonly channel: string;
  readonly destination: string;
  readonly name: string;
  readonly type: string | null;
  readonly subscribed: boolean;
  /** Whether the trigger `fan_out` runs for the handler even without a subscription. */
  readonly may_have_backlog?: boolean;
  readonly application: string;
  /** All applications that have ever had the handler. Their events don't make it subscribe. */
  readonly applications: readonly string[];
  /** The application whose events have caused an automatic subscription, or the wait for one. */
  readonly recorded_by?: string | null;
  /** Set while the handler is getting the events that it missed before its automatic subscription. */
  readonly backfill?: object | null;
  readonly settings: Pick<Channel, 'retention' | 'maxAge'> &
    Partial<Pick<Channel, 'sendTimeout'>> &
    Pick<
      LocalHandler,
      'transactional' | 'latestOnly' | 'timing' | 'perSecond' | 'perSecondPerTenant' | 'globalConcurrency' | 'lateAfter'
    > & {
      /** False with `cleanUpInterval: false`. The stored settings of 1.1.0 lack it. */
      readonly cleansUp?: boolean;
      /** The option `handlers.subscribe`, or `'automatic'` without it. Only destinations of event types have it. */
      readonly subscribe?: boolean | 'automatic';
      /** Whether the process with these settings is in production. It is set together with `subscribe`. */
      readonly isProduction?: boolean;
      /** Set by `unsubscribe`, until a process runs the handler again. */
      readonly isRetired?: true;
      readonly shown?: ShownSettings;
      /** The handlers of `gaveUp`. Those of `emailSent` aren't listed, because only a process with the code sends. */
      readonly reactions?: readonly Reaction[];
      /** Set if the destination is for an event of the package. */
      readonly isBuiltInEvent?: true;
    };
  /** Whether a live process runs the handler. */
  readonly isRun: boolean;
}

/** The members of `Channel.knownWork` that have an entry for each handler. */
type KnownWork = Record<'lanes' | 'others', object>;

/** The handlers of this process, and those of all applications as of its last report. */
@Injectable()
export class KnownHandlers {
  /** The name under which this application's handlers are stored. */
  private readonly application = thisApplication().name;
  /** The handlers whose code this process has. */
  private localHandlers: readonly LocalHandler[] = [];
  /** The handlers of all applications, as last read from the database. */
  private storedHandlers: readonly StoredHandler[] = [];
  /** The stored handlers that have a subscription. */
  private subscribedHandlers: readonly StoredHandler[] = [];
  /** The incoming deliveries that subscriptions add for one event, by event type. */
  private readonly incomingByType = new Map<string, DueWork[]>();
  /** The results of {@link unsubscribedElsewhere}, by event type. */
  private readonly unsubscribedByType = new Map<string, string[]>();
  /** The `maxAge` in ms of the handlers that this process lacks or has switched off, by channel and name. */
  private readonly foreignMaxAges = new Map<string, Map<string, number>>();
  /** The cached results of {@link knownWorkOf}, by channel. */
  private readonly knownWorkByChannel = new Map<string, string>();

  /** Called when a setting of a handler has changed while the process runs. */
  onChange: (() => void) | undefined;

  /** Reads the stored handlers from the database now. Concurrent calls share one statement. */
  readonly refresh = singleFlight(async (): Promise<readonly StoredHandler[]> => {
    const text = `SELECT ${this.queue.schema}.stored_handlers() AS stored`;
    const rows = await this.database.query<{ stored: StoredHandler[] }>('deliveries_handlers', text, [], {
      mayRepeat: true,
    });
    const { stored } = rows[0]!;
    this.updateStored(stored);
    return stored;
  });

  constructor(
    private readonly channels: ChannelRegistry,
    private readonly database: WorkerDatabase,
    private readonly queue: Queue,
  ) {}

  /**
   * Registers this process's handlers of one channel, and replaces earlier ones. Call it while that channel is
   * declared.
   */
  declare(handlers: readonly LocalHandler[]): void {
    this.localHandlers = [...this.localHandlers.filter(({ channel }) => channel !== handlers[0]?.channel), ...handlers];
  }

  /** The handlers whose code this process has. */
  get local(): readonly LocalHandler[] {
    this.channels.discover();
    return this.localHandlers;
  }

  /** The names of this process's handlers, and of those of all applications as of its last report. */
  get names(): string[] {
    return [...new Set([...this.local, ...this.storedHandlers].map(({ name }) => name))];
  }

  /** Whether this process has the code of the handler. */
  has(channel: string, name: string): boolean {
    return this.find(channel, name) !== undefined;
  }

  /** Whether workers and drains of this process may run the handler. */
  mayRun(channel: string, name: string): boolean {
    const handler = this.find(channel, name);
    return handler !== undefined && !handler.isOff;
  }

  /** Returns the handler, if this process has its code. */
  find(channel: string, name: string): LocalHandler | undefined {
    return this.local.find((candidate) => candidate.name === name && candidate.channel === channel);
  }

  /** Whether this or another process has subscribed the handler to an event type. */
  isSubscribed({ channel, name }: LocalHandler): boolean {
    if (this.queue.options.handlers?.subscribe) return true;
    return this.subscribedHandlers.some((candidate) => candidate.name === name && candidate.channel === channel);
  }

  /** Replaces the cached handlers of all applications, and rebuilds their subscriptions and age limits. */
  updateStored(stored: readonly StoredHandler[]): void {
    const caches = [this.incomingByType, this.unsubscribedByType, this.foreignMaxAges, this.knownWorkByChannel];
    for (const cache of caches) cache.clear();
    this.storedHandlers = stored;
    this.subscribedHandlers = stored.filter((candidate) => candidate.subscribed);
    for (const handler of stored) {
      this.indexByType(handler);
      this.noteForeignMaxAge(handler);
    }
    this.mergeKnownWork();
  }

  /** Lists a stored handler under its event type, if it has subscribed or may do so by itself. */
  private indexByType({ channel, destination, name, type, subscribed, settings }: StoredHandler): void {
    if (subscribed && type !== null) {
      this.incomingByType.set(type, [
        ...this.incomingFor(type),
        { channel: incomingOf(channel), path: 'ordered', count: 1 },
      ]);
    }
    if (!subscribed && type !== null && settings.subscribe === 'automatic' && !this.has(channel, name)) {
      this.unsubscribedByType.set(type, [...this.unsubscribedElsewhere(type), `${channel} ${destination}`]);
    }
  }

  /** Notes the `maxAge` of a stored handler that this process doesn't run. */
  private noteForeignMaxAge({ channel, name, settings }: StoredHandler): void {
    if (this.mayRun(channel, name)) return;
    // The processes that run the handler may allow a greater age than the options of this one.
    const localMaxAge = this.channels.get(channel)?.lanes?.get(name)?.maxAge ?? 0;
    const ages = this.foreignMaxAges.get(channel) ?? new Map<string, number>();
    ages.set(name, Math.max(settings.maxAge, localMaxAge, ages.get(name) ?? 0));
    this.foreignMaxAges.set(channel, ages);
  }

  /** Computes {@link knownWorkOf} for each channel with handlers that this process doesn't run. */
  private mergeKnownWork(): void {
    for (const [channel, ages] of this.foreignMaxAges) {
      const localWork = JSON.parse(this.channels.get(channel)?.knownWork ?? 'null') as KnownWork | null;
      if (!localWork) continue;
      const lanes = Object.fromEntries(Object.entries(localWork.lanes).filter(([name]) => !ages.has(name)));
      const others = { ...localWork.others, ...Object.fromEntries(ages) };
      this.knownWorkByChannel.set(channel, JSON.stringify({ ...localWork, lanes, others }));
    }
  }

  /** The deliveries that subscriptions add when an event of this type commits. */
  incomingFor(type: string): readonly DueWork[] {
    return this.incomingByType.get(type) ?? [];
  }

  /** Returns a key for each handler of this event type that this process lacks, and that may subscribe by itself. */
  unsubscribedElsewhere(type: string): readonly string[] {
    return this.unsubscribedByType.get(type) ?? [];
  }

  /**
   * Whether a handler gets the events of this type although this process lacks it: it has subscribed, or it will by
   * itself, because this application has never had it.
   */
  getsEventsElsewhere({ channel, name }: Pick<LocalHandler, 'channel' | 'name'>, type: unknown): boolean {
    return this.storedHandlers.some((stored) => {
      if (stored.channel !== channel || stored.name !== name || stored.type !== type) return false;
      return (
        stored.subscribed ||
        (stored.settings.subscribe === 'automatic' && !stored.applications.includes(this.application))
      );
    });
  }

  /** Whether a handler of any application has subscribed to this event type, or runs and decides that itself. */
  isWanted(type: string): boolean {
    return this.storedHandlers.some(
      (stored) =>
        stored.type === type && (stored.subscribed || (stored.settings.subscribe !== undefined && stored.isRun)),
    );
  }

  /** The incoming channels whose handlers have yet to get events that they have missed. */
  get backfills(): DueWork[] {
    const channels = new Set(this.subscribedHandlers.filter(({ backfill }) => backfill).map(({ channel }) => channel));
    return [...channels].map((channel) => ({ channel: incomingOf(channel), path: 'ordered', count: 1 }));
  }

  /** Whether this process knows of a handler for which the trigger `fan_out` runs at events of this type. */
  knowsFanOutOf(type: string): boolean {
    return this.storedHandlers.some((stored) => stored.type === type && (stored.subscribed || stored.may_have_backlog));
  }

  /** Returns the handlers of this process that listen to an event of the package. */
  localHandlersOfBuiltIn(type: string): Reaction[] {
    return this.local.filter(({ sources }) => sources.some((source) => source.isBuiltInEvent && source.type === type));
  }

  /** Returns the handlers of all applications that have subscribed to an event of the package. */
  subscribersOfBuiltIn(type: string): Reaction[] {
    return this.subscribedHandlers.filter((stored) => stored.settings.isBuiltInEvent && stored.type === type);
  }

  /** Returns the handlers of this process that react to a destination's deliveries, or undefined if there are none. */
  localReactionsTo(destination: string, trigger: ReactionTrigger): Reaction[] | undefined {
    const reacts = ({ reactsTo, type }: LocalSource): boolean =>
      reactsTo === destination && type === reactionType(trigger, destination);
    const reacting = this.local.filter(({ sources }) => sources.some(reacts));
    return reacting.length > 0 ? reacting.map(({ channel, name }) => ({ channel, name })) : undefined;
  }

  /**
   * Returns all handlers that react to a destination's deliveries: those of the application that has the destination,
   * and subscribed ones, which outlast a rollback.
   */
  reactionsTo(channel: string, destination: string, trigger: ReactionTrigger): Reaction[] {
    const hasDestination = (candidate: LocalSource | StoredHandler): boolean => candidate.destination === destination;
    const isLocal = this.find(channel, handlerNameOf(destination))?.sources.some(hasDestination);
    const declared =
      isLocal || trigger === 'emailSent'
        ? this.localReactionsTo(destination, trigger)
        : this.storedHandlers.find((candidate) => candidate.channel === channel && hasDestination(candidate))?.settings
            .reactions;
    const type = reactionType(trigger, destination);
    const all = [...(declared ?? []), ...this.subscribedHandlers.filter((candidate) => candidate.type === type)];
    return [...new Map(all.map((candidate) => [`${candidate.channel} ${candidate.name}`, candidate])).values()];
  }

  /**
   * Returns the JSON that tells a channel's claims which lanes to take: `Channel.knownWork`, with the `maxAge` of other
   * applications' handlers added.
   */
  knownWorkOf(channel: string): string | undefined {
    return this.knownWorkByChannel.get(channel) ?? this.channels.get(channel)?.knownWork;
  }

  /** Whether the delivery is for a handler that this process lacks or has switched off. */
  isForeign({ channel, destination }: Delivery): boolean {
    return handlerChannels.includes(channel) && !this.mayRun(channel, handlerNameOf(destination));
  }

  /**
   * Returns the `maxAge` of a delivery whose handler this process doesn't run, in ms. The stored handlers are read
   * again before the delivery expires, because its handler may be newer than the last report.
   *
   * @param age the age of the delivery, in ms
   * @param fallback the `maxAge` for a handler that no process has reported
   */
  async loadForeignMaxAge({ channel, destination }: Delivery, age: number, fallback: number): Promise<number> {
    const knownMaxAge = (): number => this.foreignMaxAges.get(channel)?.get(handlerNameOf(destination)) ?? fallback;
    return age <= knownMaxAge() ? knownMaxAge() : this.refresh().then(knownMaxAge, () => Infinity);
  }
}
