import { Injectable } from '@nestjs/common';
import { singleFlight } from '../../../utils/src';
import { WorkerDatabase } from '../database/worker-database';
import type { Delivery, DeliveryDraft } from '../delivery/delivery';
import type { DueWork } from '../delivery/due-work';
import { gaveUpType, handlerChannels, handlerNameOf, incomingOf } from '../delivery/handler-rows';
import { Queue } from '../queue';
import type { Schedule } from '../calendar/schedule';
import { type Channel, ChannelRegistry } from './channel-registry';

/** An event type, or a sender of the inbox, that a handler of this process listens to. */
export interface LocalSource {
  readonly destination: string;
  /** Null for messages of the inbox and for ticks, which can't be subscribed to or replayed. */
  readonly type: string | null;
  /** For `gaveUp`: the destination whose failures it gets. */
  readonly reactsTo?: string | undefined;
  /** Calls the handler's functions, such as `orderingKey`, and throws what they throw. */
  readonly draftOf: (payload: unknown, occurredAt: Date) => DeliveryDraft;
  /** What the handler's `notBefore` returns. Unlike the draft, it includes past times. */
  readonly notBeforeOf: (payload: unknown) => Date | undefined;
}

/** The options of a handler for which it matters when an event arrives. */
export interface HandlerTiming {
  readonly isOrdered?: true;
  readonly hasNotBefore?: true;
  /** In ms. */
  readonly delay?: number;
}

/** What only operators need to know about a handler. */
interface ShownSettings extends Partial<Pick<Channel, 'concurrency' | 'maxAttempts' | 'retry'>> {
  readonly method: string;
  readonly isolation: string | undefined;
  readonly tenant: true | undefined;
  readonly priority: true | undefined;
}

/** The option that switches a schedule off: `disabled` of `scheduled`, or `handlers.schedules` of the module. */
export type OffBy = 'disabled' | 'schedules';

/** A handler whose code this process has. */
export interface LocalHandler {
  readonly channel: string;
  readonly name: string;
  readonly transactional: boolean;
  readonly latestOnly: boolean;
  /** `concurrency: 0`: this process records for it, but never runs it. */
  readonly isOff?: boolean | undefined;
  /** Undefined if it has none of those options, or if a process of 1.1.0 has reported it. */
  readonly timing?: HandlerTiming | undefined;
  readonly perSecond?: number | undefined;
  readonly globalConcurrency?: number | undefined;
  /** In ms. */
  readonly lateAfter?: number | undefined;
  readonly shown: ShownSettings;
  readonly sources: readonly LocalSource[];
  readonly schedule?: Schedule | undefined;
  /** Set if this process records no ticks of the schedule. */
  readonly offBy?: OffBy | undefined;
  readonly recipient?: ((payload: unknown) => unknown) | undefined;
}

/** A handler of `gaveUp`. */
export type Reaction = Pick<LocalHandler, 'channel' | 'name'>;

/** A row of `delivery_handlers`. */
export interface StoredHandler {
  readonly channel: string;
  readonly destination: string;
  readonly name: string;
  readonly type: string | null;
  readonly subscribed: boolean;
  readonly application: string;
  readonly settings: Pick<Channel, 'retention' | 'maxAge'> &
    Partial<Pick<Channel, 'sendTimeout'>> &
    Pick<LocalHandler, 'transactional' | 'latestOnly' | 'timing' | 'perSecond' | 'globalConcurrency' | 'lateAfter'> & {
      /** False with `cleanUpInterval: false`. Processes of 1.1.0 don't report it. */
      readonly cleansUp?: boolean;
      /** Set by `unsubscribe`, until a process runs the handler again. */
      readonly isRetired?: true;
      /** Set for an email handler whose process stores all emails in lanes. Releases up to 1.3.0 don't. */
      readonly storesLane?: true;
      readonly shown?: ShownSettings;
      readonly reactions?: readonly Reaction[];
    };
  /** Whether a live process runs it. */
  readonly isRun: boolean;
}

/** The handlers of this process, and those of all applications as of its last report. */
@Injectable()
export class KnownHandlers {
  private own: readonly LocalHandler[] = [];
  private stored: readonly StoredHandler[] = [];
  private subscribed: readonly StoredHandler[] = [];
  /** By event type. */
  private readonly incoming = new Map<string, DueWork[]>();
  /** The `maxAge` of the handlers that this process lacks or has off, by channel and name. */
  private readonly ages = new Map<string, Map<string, number>>();
  private readonly work = new Map<string, string>();

  /** Called when a setting of a handler has changed while the process runs. */
  onChange: (() => void) | undefined;

  /** Reads the stored handlers now. */
  readonly refresh = singleFlight(async (): Promise<readonly StoredHandler[]> => {
    const text = `SELECT ${this.queue.schema}.stored_handlers() AS stored`;
    const [row] = await this.database.query<{ stored: StoredHandler[] }>('deliveries_handlers', text, [], {
      mayRepeat: true,
    });
    this.learn(row!.stored);
    return row!.stored;
  });

  constructor(
    private readonly channels: ChannelRegistry,
    private readonly database: WorkerDatabase,
    private readonly queue: Queue,
  ) {}

  /** Call it while their channel is declared. For each channel, the last call counts. */
  declare(handlers: readonly LocalHandler[]): void {
    this.own = [...this.own.filter(({ channel }) => channel !== handlers[0]?.channel), ...handlers];
  }

  get local(): readonly LocalHandler[] {
    this.channels.discover();
    return this.own;
  }

  /** Those of this process, and those of all applications as of its last report. */
  get names(): string[] {
    return [...new Set([...this.local, ...this.stored].map(({ name }) => name))];
  }

  has(channel: string, name: string): boolean {
    return this.find(channel, name) !== undefined;
  }

  /** Whether workers and drains of this process may run the handler. */
  mayRun(channel: string, name: string): boolean {
    const handler = this.find(channel, name);
    return handler !== undefined && !handler.isOff;
  }

  find(channel: string, name: string): LocalHandler | undefined {
    return this.local.find((each) => each.name === name && each.channel === channel);
  }

  /** Whether this or another process has subscribed the handler to an event type. */
  isSubscribed({ channel, name }: LocalHandler): boolean {
    if (this.queue.options.handlers?.subscribe) return true;
    return this.subscribed.some((each) => each.name === name && each.channel === channel);
  }

  learn(stored: readonly StoredHandler[]): void {
    for (const each of [this.incoming, this.ages, this.work]) each.clear();
    this.stored = stored;
    this.subscribed = stored.filter((each) => each.subscribed);
    for (const { channel, name, type, subscribed, settings } of stored) {
      if (subscribed) {
        this.incoming.set(type!, [
          ...this.incomingFor(type!),
          { channel: incomingOf(channel), path: 'ordered', count: 1 },
        ]);
      }
      if (this.mayRun(channel, name)) continue;
      // The processes that run it may allow a greater age than this one's options.
      const own = this.channels.get(channel)?.lanes?.get(name)?.maxAge ?? 0;
      const ages = this.ages.get(channel) ?? new Map<string, number>();
      this.ages.set(channel, ages.set(name, Math.max(settings.maxAge, own, ages.get(name) ?? 0)));
    }
    for (const [channel, ages] of this.ages) {
      const own = JSON.parse(this.channels.get(channel)?.knownWork ?? 'null') as { others: object } | null;
      if (own) {
        this.work.set(channel, JSON.stringify({ ...own, others: { ...own.others, ...Object.fromEntries(ages) } }));
      }
    }
  }

  /** The deliveries that subscriptions add when an event of this type commits. */
  incomingFor(type: string): readonly DueWork[] {
    return this.incoming.get(type) ?? [];
  }

  /** The reactions of this process to the failures of a destination. Undefined if it has none. */
  localReactionsTo(destination: string): Reaction[] | undefined {
    const reacting = this.local.filter(({ sources }) => sources.some(({ reactsTo }) => reactsTo === destination));
    return reacting.length > 0 ? reacting.map(({ channel, name }) => ({ channel, name })) : undefined;
  }

  /** The reactions of the application that has the destination, and subscribed ones, which outlast a rollback. */
  reactionsTo(channel: string, destination: string): Reaction[] {
    const isIt = (each: LocalSource | StoredHandler): boolean => each.destination === destination;
    const declared = this.find(channel, handlerNameOf(destination))?.sources.some(isIt)
      ? this.localReactionsTo(destination)
      : this.stored.find((each) => each.channel === channel && isIt(each))?.settings.reactions;
    const type = gaveUpType(destination);
    const all = [...(declared ?? []), ...this.subscribed.filter((each) => each.type === type)];
    return [...new Map(all.map((each) => [`${each.channel} ${each.name}`, each])).values()];
  }

  /** `Channel.knownWork`, with the `maxAge` of other applications' handlers. */
  knownWorkOf(channel: string): string | undefined {
    return this.work.get(channel) ?? this.channels.get(channel)?.knownWork;
  }

  /** Whether the delivery is for a handler that this process lacks or has off. */
  isForeign({ channel, destination }: Delivery): boolean {
    return handlerChannels.includes(channel) && !this.mayRun(channel, handlerNameOf(destination));
  }

  /**
   * The `maxAge` of a foreign delivery. It is read again before the delivery expires, because the handler may be newer
   * than the last report.
   *
   * @param age of the delivery, in ms
   * @param fallback for a handler that no process has reported
   */
  async maxAgeOf({ channel, destination }: Delivery, age: number, fallback: number): Promise<number> {
    const known = (): number => this.ages.get(channel)?.get(handlerNameOf(destination)) ?? fallback;
    return age <= known() ? known() : this.refresh().then(known, () => Infinity);
  }
}
