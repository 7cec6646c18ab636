import { Injectable } from '@nestjs/common';
import { matchChoice, cleanPasted } from '../../../options/src';
import {
  Charts,
  DeliveryFinder,
  DeliveryOperations,
  type DeliveryRow,
  type DeliverySummary,
  Descriptions,
  handledEventTypes,
  type FailureGroup,
  HandlerList,
  HandlerTable,
  type HandlerView,
  Processes,
  read,
  type ReplayRequest,
  StoredSpellings,
} from '../../../operations/src';
import { handlerChannels, handlersChannel, InvalidRequestError, isMissingRight } from '../../../queue/src';
import type { DashboardResponse } from './answer';
import { isRecent, SlowParts } from './page-data';
import type { ChartWindow } from './pages/chart-view';
import { handlerPage, handlerWindows } from './pages/handler-page';
import { handlerConditions } from './pages/handler-table';
import { handlersPage } from './pages/handlers-page';
import { processesPage } from './pages/processes-page';
import { replayPage } from './pages/replay-page';
import { schedulesPage } from './pages/schedules-page';
import { RecentOperations } from './recent-operations';
import { handlerHref, handlersPath } from './view/links';
import type { View } from './view/view';

/** The fields of the replay form, and how to parse each. */
const replayFields = {
  handler: 'text',
  channel: 'text',
  from: 'time',
  until: 'time',
  subject: 'text',
  again: 'flag',
} as const;

/**
 * Parses the replay form into a request, with times in the user's time zone.
 *
 * @param button the name of the form's submit button, whose value is ignored
 * @throws InvalidRequestError
 */
export function readReplayRequest(form: URLSearchParams, { clock }: View, button: string): ReplayRequest {
  const fields = new URLSearchParams([...form].filter(([name]) => name !== button));
  return { handler: '', ...read.fields(fields, replayFields, { zone: clock.zone ?? 'UTC' }) };
}

/** Maximum number of deliveries, and of failure groups, on the page of a handler. */
const maxHandlerPageRows = 10;
/** Rows on one page of schedules. */
const schedulesPageSize = 50;
/** How many schedules are compared with a typed name. No index serves a name in another letter case. */
const maxComparedSchedules = 1_000;
/** Maximum number of running deliveries that are fetched for a handler's page, to leave rows for ended ones. */
const maxRunningRows = 5;
/** The time after a handler's run within which its outcome is usually stored. */
const outcomeStorageDelayMs = 2_000;

/**
 * Ignores a missing right and rethrows other errors, so that a database role without rights on replays or processes
 * still gets the rest of the page.
 */
function ignoreMissingPrivilege(error: unknown): undefined {
  if (!isMissingRight(error)) throw error;
}

/** Collects the data of the pages about handlers, processes and replays. */
@Injectable()
export class HandlerPages {
  constructor(
    private readonly operations: DeliveryOperations,
    private readonly handlers: HandlerList,
    private readonly table: HandlerTable,
    private readonly finder: DeliveryFinder,
    private readonly descriptions: Descriptions,
    private readonly charts: Charts,
    private readonly processList: Processes,
    private readonly recent: RecentOperations,
    private readonly spellings: StoredSpellings,
  ) {}

  /** Renders the table of all handlers, filtered by name or event type. */
  async list(view: View, query: URLSearchParams): Promise<DashboardResponse> {
    const { event, name: typed = '' } = read.fields(query, { event: 'text', name: 'text' });
    const name = cleanPasted(typed) || undefined;
    const [all, ofEvent, situation, firstSchedule] = await Promise.all([
      this.table.list(),
      this.table.list({ event }),
      this.operations.situation(),
      this.operations.eventSchedules({ limit: 1 }).catch(ignoreMissingPrivilege),
    ]);
    const handlers = ofEvent.filter((each) => each.name.toLowerCase().includes(name?.toLowerCase() ?? ''));
    const hasSchedules = Boolean(firstSchedule?.schedules.length);
    const page = handlersPage(view, { handlers, situation, name, event, events: handledEventTypes(all), hasSchedules });
    return { page: new SlowParts().addTimeoutWarning(page, situation) };
  }

  /** Renders a page of the schedules that the application has made at run time. */
  async schedules(view: View, query: URLSearchParams): Promise<DashboardResponse> {
    const filter = { ...read.fields(query, { event: 'text', key: 'text', after: 'text' }) };
    for (const name of ['event', 'key'] as const) {
      const text = filter[name];
      if (text !== undefined) filter[name] = await this.correctScheduleName(name, text);
    }
    const page = await this.operations.eventSchedules({ ...filter, limit: schedulesPageSize });
    return { page: schedulesPage(view, page, filter) };
  }

  /** Returns the stored spelling of a schedule's event or key, which may have been pasted or be in another case. */
  private async correctScheduleName(name: 'event' | 'key', text: string): Promise<string> {
    const cleaned = cleanPasted(text) || text;
    for (const spelling of new Set([text, cleaned, cleaned.toLowerCase()])) {
      const { schedules } = await this.operations.eventSchedules({ [name]: spelling, limit: 1 });
      if (schedules.length > 0) return spelling;
    }
    const { schedules } = await this.operations.eventSchedules({ limit: maxComparedSchedules });
    return matchChoice(text, [...new Set(schedules.map((schedule) => schedule[name]))]) ?? cleaned;
  }

  /** Renders the page of the handler that the query names. */
  async show(view: View, query: URLSearchParams): Promise<DashboardResponse> {
    const given = read.fields(query, { name: 'text', channel: handlerChannels, window: handlerWindows });
    if (given.name === undefined) return { goTo: handlersPath };
    const all = await this.table.list();
    const name = matchChoice(given.name, [...new Set(all.map((each) => each.name))]) ?? given.name;
    const [match, secondMatch] = all.filter((each) => each.name === name);
    const channel = given.channel ?? (match && !secondMatch ? match.channel : handlersChannel);
    return this.renderHandler(view, { channel, name }, given.window);
  }

  /** Loads the data of one handler's page, and renders it. */
  async renderHandler(
    view: View,
    key: Pick<HandlerView, 'channel' | 'name'>,
    window: ChartWindow = '1h',
  ): Promise<DashboardResponse> {
    const { channel, name } = key;
    const { operations } = this;
    const [handler, situation, listed] = await Promise.all([
      this.table.one(key),
      operations.situation(),
      this.handlers.all(),
    ]);
    const slow = new SlowParts();
    const [chart, backlog, stepsWithoutWorker, latest, recent, failures, replays = [], processes] = await Promise.all([
      slow.fallBackOnTimeout('the charts', operations.chart({ window, channel, lane: name }), undefined),
      slow.fallBackOnTimeout('the charts', this.charts.readBacklog(window, channel, name), undefined),
      slow.fallBackOnTimeout('the charts', this.charts.readStepsWithoutWorker(window), []),
      slow.fallBackOnTimeout('the latest deliveries', this.loadLatestRows(view, handler), undefined),
      slow.fallBackOnTimeout('running operations', this.recent.of(view, handlerConditions(handler)), []),
      slow.fallBackOnTimeout('the failures', this.loadFailureGroups(view, handler), []),
      slow.fallBackOnTimeout(
        'replays',
        operations.replays({ handler: name, limit: 5 }).catch(ignoreMissingPrivilege),
        [],
      ),
      slow.fallBackOnTimeout(
        'the processes',
        this.processList.list({ onlyLive: true }).catch(ignoreMissingPrivilege),
        undefined,
      ),
    ]);
    // The page can also be opened under a receiver's URL, which accepts other periods, so its links use the handler's.
    const here = `${handlerHref(key)}${window === '1h' ? '' : `&window=${window}`}`;
    const content = handlerPage(
      { ...view, here },
      {
        handler,
        situation,
        chart,
        backlog,
        stepsWithoutWorker,
        window,
        failures,
        processes,
        listed: listed.find((each) => each.channel === channel && each.name === name),
        latest,
        hindrances: await this.finder.readHindrances(latest ?? []),
        operations: recent,
        replays: replays.filter((each) => each.channel === channel && isRecent(each, view)),
      },
    );
    return { page: slow.addTimeoutWarning(content, situation) };
  }

  /**
   * Loads the rows of a handler's "Latest deliveries", running ones first. Those are the oldest of a backlog, so the
   * newest deliveries may not include them.
   */
  private async loadLatestRows({ canSeePayload }: View, handler: HandlerView): Promise<DeliveryRow[]> {
    const newest = await this.loadNewestDeliveries(handler);
    let running = newest.filter(({ state }) => state === 'running');
    if (running.length < Math.min(handler.running, maxRunningRows)) {
      const filter = { ...handlerConditions(handler), state: 'running', limit: maxRunningRows } as const;
      running = [...(await this.finder.list(filter)).deliveries];
    }
    const others = newest.filter(({ id }) => !running.some((each) => each.id === id));
    return this.descriptions.rows([...running, ...others].slice(0, maxHandlerPageRows), canSeePayload);
  }

  /**
   * Loads the newest deliveries of a handler. A list searches only the newest successes of all handlers, so for a
   * handler that runs rarely, this searches again at the time of its last run.
   */
  private async loadNewestDeliveries(handler: HandlerView): Promise<readonly DeliverySummary[]> {
    const filter = { ...handlerConditions(handler), limit: maxHandlerPageRows };
    const { deliveries, next } = await this.finder.list(filter);
    if (deliveries.length > 0 || next === undefined || !handler.lastRunAt) return deliveries;
    const until = new Date(handler.lastRunAt.getTime() + outcomeStorageDelayMs);
    return (await this.finder.list({ ...filter, until })).deliveries;
  }

  /** Loads the failure groups of one handler. */
  private async loadFailureGroups(view: View, { channel, name }: HandlerView): Promise<FailureGroup[]> {
    const groups = await this.operations.failures({ channel, lane: name, details: view.canSeePayload });
    return groups.slice(0, maxHandlerPageRows);
  }

  /** Renders the list of processes. */
  async processes(view: View, query: URLSearchParams): Promise<DashboardResponse> {
    read.fields(query, {});
    return { page: processesPage(view, await this.operations.processes()) };
  }

  /** Renders the form for replaying events to a handler, with a preview if the query asks for one. */
  async replay(view: View, query: URLSearchParams): Promise<DashboardResponse> {
    const named = await this.handlers.named(query.get('handler'));
    const handler = named.find(({ channel }) => channel === query.get('channel')) ?? named[0]!;
    const replays = await this.operations.replays({ handler: handler.name, limit: 5 });
    const facts = { handler, replays, values: Object.fromEntries(query) };
    try {
      let request = readReplayRequest(query, view, 'preview');
      if (typeof request.subject === 'string') {
        facts.values.subject = await this.spellings.correctSubject(request.subject);
        request = { ...request, subject: facts.values.subject };
      }
      const planned = query.has('preview')
        ? { request, preview: await this.operations.previewReplay(request) }
        : undefined;
      return { page: replayPage(view, { ...facts, planned }) };
    } catch (error) {
      if (!(error instanceof InvalidRequestError)) throw error;
      return { page: replayPage(view, { ...facts, error }), status: 400 };
    }
  }
}
