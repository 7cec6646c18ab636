import { Injectable } from '@nestjs/common';
import { choiceIn } from '../../../options/src';
import {
  everyChannel,
  inboxSenderOf,
  OwnDatabase,
  Queue,
  scheduleDestination,
  type WorkerStatement,
} from '../../../queue/src';
import { readPauses } from '../change/pauses';
import { optionalText, refuseUnknownKeys } from '../find/conditions';
import { handlersSql, lacksLane, type ListedHandler } from '../processes/handler-list';
import { readSchedules } from '../schedule/schedules.sql';
import { defaultLateAfterMs } from '../situation/rules/finding';
import { QueueState } from '../situation/queue-state';
import { Situations } from '../situation/situations';
import type { HandlerFilter, HandlerSettings, HandlerView } from './handler';
import { type HandlerFacts, troubleFirst, withHealth } from './handler-health';
import { handlerCountsSql, handlerRunsSql } from './handlers.sql';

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
type HandlerCounts = HandlerKey & Pick<HandlerView, keyof typeof emptyCounts>;
type HandlerRuns = Pick<HandlerView, 'lastHour' | 'averageMs' | 'lastRunAt'>;
type HandlerDeclaration = Pick<HandlerView, 'application' | 'events' | 'senders' | 'subscribed' | 'hasWorker' | 'settings'>;

/** The table of all handlers: those that a process has reported, and any other with unfinished deliveries. */
@Injectable()
export class HandlerTable {
  constructor(
    private readonly database: OwnDatabase,
    private readonly state: QueueState,
    private readonly situations: Situations,
    private readonly queue: Queue,
  ) {}

  async list(filter: HandlerFilter = {}): Promise<HandlerView[]> {
    refuseUnknownKeys(filter, ['event']);
    const requestedEvent = optionalText(filter.event, 'event');
    const all = await this.read();
    if (requestedEvent === null) return all;
    const event = choiceIn(requestedEvent, eventsOf(all)) ?? requestedEvent;
    return all.filter(({ events }) => events.includes(event));
  }

  /** Also for a handler that the table lacks, because finished deliveries may still name it. */
  async one(key: HandlerKey): Promise<HandlerView> {
    const isRequested = (entry: HandlerKey): boolean => handlerMapKey(entry) === handlerMapKey(key);
    return (await this.read()).find(isRequested) ?? (await this.read([key])).find(isRequested)!;
  }

  private async read(extraHandlers: readonly HandlerKey[] = []): Promise<HandlerView[]> {
    const [handlers, situation] = await Promise.all([
      this.state.handlers.get(extraHandlers.map(handlerMapKey).join(), () => this.database.read((run) => this.load(run, extraHandlers))),
      this.situations.now(),
    ]);
    return handlers.map((entry) => withHealth(entry, situation)).toSorted(troubleFirst);
  }

  private async load(run: WorkerStatement, extraHandlers: readonly HandlerKey[]): Promise<HandlerFacts[]> {
    const { schema } = this.queue;
    const listed = indexByHandler(await run<ListedHandler>(handlersSql(schema)));
    const counts = indexByHandler(await run<HandlerCounts>(handlerCountsSql(schema)));
    const keys = [...indexByHandler([...listed.values(), ...counts.values(), ...extraHandlers]).values()];
    if (keys.length === 0) return [];
    const runs = await run<HandlerRuns>(handlerRunsSql(schema), [
      keys.map(({ channel }) => channel),
      keys.map(({ name }) => name),
    ]);
    const schedules = await readSchedules(run, schema);
    const pauses = (await readPauses(run, schema)).filter(({ channel, lane }) => {
      const named = lane !== null && listed.get(handlerMapKey({ channel, name: lane }));
      return !named || !lacksLane(named) || named.otherDestinations.includes(scheduleDestination(named.name));
    });
    return keys.map(({ channel, name }, nth) => ({
      name,
      channel,
      ...handlerDeclaration(listed.get(handlerMapKey({ channel, name }))),
      schedule: schedules.find((entry) => entry.channel === channel && entry.handler === name) ?? null,
      pauses: pauses.filter((entry) => [everyChannel, channel].includes(entry.channel) && (entry.lane ?? name) === name),
      ...emptyCounts,
      ...counts.get(handlerMapKey({ channel, name })),
      ...runs[nth]!,
    }));
  }
}

/** The event types that any of these handlers runs on, sorted. */
export const eventsOf = (handlers: readonly HandlerView[]): string[] =>
  [...new Set(handlers.flatMap(({ events }) => events))].toSorted();

const handlerMapKey = ({ channel, name }: HandlerKey): string => `${channel} ${name}`;

const indexByHandler = <T extends HandlerKey>(all: readonly T[]): Map<string, T> => new Map(all.map((entry) => [handlerMapKey(entry), entry]));

function handlerDeclaration(handler: ListedHandler | undefined): HandlerDeclaration {
  if (!handler) {
    return { application: null, events: [], senders: [], subscribed: false, hasWorker: false, settings: {} };
  }
  const { application, destinations, otherDestinations, subscriptions, isRun } = handler;
  return {
    application,
    events: [...new Set([...Object.keys(destinations), ...subscriptions])].toSorted(),
    senders: otherDestinations.flatMap((destination) => inboxSenderOf(destination) ?? []),
    subscribed: subscriptions.length > 0,
    hasWorker: isRun,
    settings: handlerSettings(handler),
  };
}

function handlerSettings({ settings }: ListedHandler): HandlerSettings {
  const {
    transactional,
    latestOnly,
    timing,
    perSecond,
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
    globalConcurrency,
    sendTimeout,
    maxAge,
    lateAfter,
  };
}
