import { Injectable } from '@nestjs/common';
import { matchChoice } from '../../../../options/src';
import { everyChannel, inboxSenderOf, OwnDatabase, Queue, type SqlRunner } from '../../../../queue/src';
import { readPauses } from '../../reading/channels/pause-list';
import { optionalText, refuseUnknownKeys } from '../../core/conditions';
import { handlersSql, type ListedHandler } from '../../reading/processes/handler-list';
import { readSchedules } from '../../reading/schedule/schedules.sql';
import { sumBy } from '../situation/lists';
import { maxQuickDeliveries, QueueState } from '../situation/queue-state';
import { Situations } from '../situation/situations';
import { defaultLateAfterMs } from '../situation/thresholds';
import type { HandlerFilter, HandlerSettings, HandlerView } from './handler';
import { type HandlerFacts, troubleFirst, withHealth } from './handler-health';
import { handlerCountsSql, handlerRunsSql, storedHandlerChannels } from './handlers.sql';
import type { Cached } from '../../core/cached';

/** The counts of a handler that has no pending or failed deliveries. */
const emptyCounts = {
  running: 0,
  due: 0,
  retrying: 0,
  scheduled: 0,
  failed: 0,
  blocked: 0,
  capped: false,
  runningSince: null,
  nextRetryAt: null,
  nextScheduledAt: null,
};

type HandlerKey = Pick<HandlerView, 'channel' | 'name'>;
/** A row of `handlerCountsSql`: the deliveries of one handler by state. */
type HandlerCounts = HandlerKey & Pick<HandlerView, keyof typeof emptyCounts>;
/** A row of `handlerRunsSql`: the recent runs of one handler. */
type HandlerRuns = Pick<HandlerView, 'lastHour' | 'averageMs' | 'lastRunAt'>;
/** The fields of a handler that come from what processes have reported about its code. */
type HandlerDeclaration = Pick<
  HandlerView,
  'application' | 'events' | 'senders' | 'subscribed' | 'subscribedFor' | 'hasWorker' | 'settings'
>;

/** The table of all handlers: those that a process has reported, and any other with unfinished deliveries. */
@Injectable()
export class HandlerTable {
  private readonly cache: Cached<readonly HandlerFacts[]>;

  constructor(
    private readonly database: OwnDatabase,
    state: QueueState,
    private readonly situations: Situations,
    private readonly queue: Queue,
  ) {
    this.cache = state.createCache(isQuickToRead);
  }

  /** Returns all handlers, or those that run on one event type, the ones with problems first. */
  async list(filter: HandlerFilter = {}): Promise<HandlerView[]> {
    refuseUnknownKeys(filter, ['event']);
    const requestedEvent = optionalText(filter.event, 'event');
    const all = await this.read();
    if (requestedEvent === null) return all;
    const event = matchChoice(requestedEvent, handledEventTypes(all)) ?? requestedEvent;
    return all.filter(({ events }) => events.includes(event));
  }

  /** Returns one handler, even if the table lacks it, because finished deliveries may still name it. */
  async one(key: HandlerKey): Promise<HandlerView> {
    const isRequested = (entry: HandlerKey): boolean => handlerMapKey(entry) === handlerMapKey(key);
    return (await this.read()).find(isRequested) ?? (await this.read([key])).find(isRequested)!;
  }

  /** Returns the cached rows of all handlers and of `extraHandlers`, with their current health, worst first. */
  private async read(extraHandlers: readonly HandlerKey[] = []): Promise<HandlerView[]> {
    const [handlers, situation] = await Promise.all([
      this.cache.get(extraHandlers.map(handlerMapKey).join(), () =>
        this.database.read((run) => this.load(run, extraHandlers)),
      ),
      this.situations.now(),
    ]);
    return handlers.map((entry) => withHealth(entry, situation)).toSorted(troubleFirst);
  }

  /** Reads the declaration, counts, runs, schedule and pauses of all handlers and of `extraHandlers`. */
  private async load(run: SqlRunner, extraHandlers: readonly HandlerKey[]): Promise<HandlerFacts[]> {
    const { schema } = this.queue;
    const listed = indexByHandler(await run<ListedHandler>(handlersSql(schema)));
    const counts = indexByHandler(await run<HandlerCounts>(handlerCountsSql(schema), [storedHandlerChannels]));
    const keys = [...indexByHandler([...listed.values(), ...counts.values(), ...extraHandlers]).values()];
    if (keys.length === 0) return [];
    const runs = await run<HandlerRuns>(handlerRunsSql(schema), [
      keys.map(({ channel }) => channel),
      keys.map(({ name }) => name),
    ]);
    const schedules = await readSchedules(run, schema);
    const pauses = await readPauses(run, schema);
    return keys.map(({ channel, name }, index) => ({
      name,
      channel,
      ...handlerDeclaration(listed.get(handlerMapKey({ channel, name }))),
      schedule: schedules.find((entry) => entry.channel === channel && entry.handler === name) ?? null,
      pauses: pauses.filter(
        (entry) => [everyChannel, channel].includes(entry.channel) && (entry.lane ?? name) === name,
      ),
      ...emptyCounts,
      ...counts.get(handlerMapKey({ channel, name })),
      ...runs[index]!,
    }));
  }
}

/** The event types that any of these handlers runs on, sorted. */
export const handledEventTypes = (handlers: readonly HandlerView[]): string[] =>
  [...new Set(handlers.flatMap(({ events }) => events))].toSorted();

const isQuickToRead = (handlers: readonly HandlerFacts[]): boolean =>
  sumBy(handlers, (each) => each.running + each.due + each.retrying + each.scheduled + each.failed) <
  maxQuickDeliveries;

const handlerMapKey = ({ channel, name }: HandlerKey): string => `${channel} ${name}`;

const indexByHandler = <T extends HandlerKey>(all: readonly T[]): Map<string, T> =>
  new Map(all.map((entry) => [handlerMapKey(entry), entry]));

/** Returns the events, senders and settings that a handler declares. They are empty if no process has reported it. */
function handlerDeclaration(handler: ListedHandler | undefined): HandlerDeclaration {
  if (!handler) {
    return {
      application: null,
      events: [],
      senders: [],
      subscribed: false,
      subscribedFor: null,
      hasWorker: false,
      settings: {},
    };
  }
  const { application, destinations, otherDestinations, subscriptions, isRun } = handler;
  return {
    application,
    events: [...new Set([...Object.keys(destinations), ...subscriptions])].toSorted(),
    senders: otherDestinations.flatMap((destination) => inboxSenderOf(destination) ?? []),
    subscribed: subscriptions.length > 0,
    subscribedFor: handler.subscribedFor,
    hasWorker: isRun,
    settings: handlerSettings(handler),
  };
}

/** Converts the stored settings of a handler to the public form, with the default of `lateAfter`. */
function handlerSettings({ settings }: ListedHandler): HandlerSettings {
  const {
    transactional,
    latestOnly,
    timing,
    perSecond,
    perSecondPerTenant,
    globalConcurrency,
    sendTimeout,
    maxAge,
    lateAfter = defaultLateAfterMs,
    shown,
  } = settings;
  const { isOrdered: orderingKey, hasNotBefore: notBefore, delay } = timing ?? {};
  return {
    ...shown,
    transactional,
    orderingKey,
    latestOnly,
    delay,
    notBefore,
    perSecond,
    perSecondPerTenant,
    globalConcurrency,
    sendTimeout,
    maxAge,
    lateAfter,
  };
}
