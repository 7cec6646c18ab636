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
import { usuallyLateAfter } from '../situation/rules/finding';
import { QueueState } from '../situation/queue-state';
import { Situations } from '../situation/situations';
import type { HandlerFilter, HandlerSettings, HandlerView } from './handler';
import { type HandlerFacts, troubleFirst, withHealth } from './handler-health';
import { handlerCountsSql, handlerRunsSql } from './handlers.sql';

const noDeliveries = {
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

type Key = Pick<HandlerView, 'channel' | 'name'>;
type Counts = Key & Pick<HandlerView, keyof typeof noDeliveries>;
type Runs = Pick<HandlerView, 'lastHour' | 'averageMs' | 'lastRunAt'>;
type Declaration = Pick<HandlerView, 'application' | 'events' | 'senders' | 'subscribed' | 'hasWorker' | 'settings'>;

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
    const given = optionalText(filter.event, 'event');
    const all = await this.read();
    if (given === null) return all;
    const event = choiceIn(given, eventsOf(all)) ?? given;
    return all.filter(({ events }) => events.includes(event));
  }

  /** Also for a handler that the table lacks, because finished deliveries may still name it. */
  async one(key: Key): Promise<HandlerView> {
    const isIt = (each: Key): boolean => keyOf(each) === keyOf(key);
    return (await this.read()).find(isIt) ?? (await this.read([key])).find(isIt)!;
  }

  private async read(further: readonly Key[] = []): Promise<HandlerView[]> {
    const [handlers, situation] = await Promise.all([
      this.state.handlers.get(further.map(keyOf).join(), () => this.database.read((run) => this.load(run, further))),
      this.situations.now(),
    ]);
    return handlers.map((each) => withHealth(each, situation)).toSorted(troubleFirst);
  }

  private async load(run: WorkerStatement, further: readonly Key[]): Promise<HandlerFacts[]> {
    const { schema } = this.queue;
    const listed = byKey(await run<ListedHandler>(handlersSql(schema)));
    const counts = byKey(await run<Counts>(handlerCountsSql(schema)));
    const keys = [...byKey([...listed.values(), ...counts.values(), ...further]).values()];
    if (keys.length === 0) return [];
    const runs = await run<Runs>(handlerRunsSql(schema), [
      keys.map(({ channel }) => channel),
      keys.map(({ name }) => name),
    ]);
    const schedules = await readSchedules(run, schema);
    const pauses = (await readPauses(run, schema)).filter(({ channel, lane }) => {
      const named = lane !== null && listed.get(keyOf({ channel, name: lane }));
      return !named || !lacksLane(named) || named.otherDestinations.includes(scheduleDestination(named.name));
    });
    return keys.map(({ channel, name }, nth) => ({
      name,
      channel,
      ...declarationOf(listed.get(keyOf({ channel, name }))),
      schedule: schedules.find((each) => each.channel === channel && each.handler === name) ?? null,
      pauses: pauses.filter((each) => [everyChannel, channel].includes(each.channel) && (each.lane ?? name) === name),
      ...noDeliveries,
      ...counts.get(keyOf({ channel, name })),
      ...runs[nth]!,
    }));
  }
}

/** The event types that any of these handlers runs on, sorted. */
export const eventsOf = (handlers: readonly HandlerView[]): string[] =>
  [...new Set(handlers.flatMap(({ events }) => events))].toSorted();

const keyOf = ({ channel, name }: Key): string => `${channel} ${name}`;

const byKey = <T extends Key>(all: readonly T[]): Map<string, T> => new Map(all.map((each) => [keyOf(each), each]));

function declarationOf(handler: ListedHandler | undefined): Declaration {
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
    settings: settingsOf(handler),
  };
}

function settingsOf({ settings }: ListedHandler): HandlerSettings {
  const {
    transactional,
    latestOnly,
    timing,
    perSecond,
    globalConcurrency,
    sendTimeout,
    maxAge,
    lateAfter = usuallyLateAfter,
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
