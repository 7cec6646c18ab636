import { Injectable } from '@nestjs/common';
import { choiceIn, pasted } from '../../../options/src';
import {
  DeliveryFinder,
  DeliveryOperations,
  type DeliveryRow,
  type DeliverySummary,
  Descriptions,
  eventsOf,
  type FailureGroup,
  HandlerList,
  HandlerTable,
  type HandlerView,
  read,
  type ReplayRequest,
} from '../../../operations/src';
import { codeOf, handlerChannels, handlersChannel, hasLanePerHandler, InvalidRequestError } from '../../../queue/src';
import type { Answer } from './answer';
import { isRecent, recentOperations, SlowParts } from './page-data';
import type { Window } from './pages/chart-view';
import { handlerPage, handlerWindows } from './pages/handler-page';
import { deliveriesOf } from './pages/handler-table';
import { handlersPage } from './pages/handlers-page';
import { processesPage } from './pages/processes-page';
import { replayPage } from './pages/replay-page';
import { handlerHref, handlersPath } from './view/links';
import type { View } from './view/view';

const replayFields = {
  handler: 'text',
  channel: 'text',
  from: 'time',
  until: 'time',
  subject: 'text',
  again: 'flag',
} as const;

/**
 * @param button the name of the form's button
 * @throws InvalidRequestError
 */
export function replayRequestOf(form: URLSearchParams, { clock }: View, button: string): ReplayRequest {
  const fields = new URLSearchParams([...form].filter(([name]) => name !== button));
  return { handler: '', ...read.fields(fields, replayFields, { zone: clock.zone ?? 'UTC' }) };
}

/** Deliveries, and groups of failures, on the page of a handler. */
const mostRows = 10;
/** Running deliveries that are added to those, which leaves room for some that have ended. */
const mostRunning = 5;
/** How long after a run its outcome is usually stored, in ms. */
const storedWithin = 2_000;

/** 42501, insufficient_privilege: a role without rights on replays or processes still gets the rest of the page. */
function withoutRight(error: unknown): undefined {
  if (codeOf(error) !== '42501') throw error;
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
  ) {}

  async all(view: View, query: URLSearchParams): Promise<Answer> {
    const { event, name: typed = '' } = read.fields(query, { event: 'text', name: 'text' });
    const name = pasted(typed) || undefined;
    const [all, ofEvent, situation] = await Promise.all([
      this.table.list(),
      this.table.list({ event }),
      this.operations.situation(),
    ]);
    const handlers = ofEvent.filter((each) => each.name.toLowerCase().includes(name?.toLowerCase() ?? ''));
    const page = handlersPage(view, { handlers, name, event, events: eventsOf(all) });
    return { page: new SlowParts().notedOn(page, situation) };
  }

  async one(view: View, query: URLSearchParams): Promise<Answer> {
    const given = read.fields(query, { name: 'text', channel: handlerChannels, window: handlerWindows });
    if (given.name === undefined) return { goTo: handlersPath };
    const all = await this.table.list();
    const name = choiceIn(given.name, [...new Set(all.map((each) => each.name))]) ?? given.name;
    const named = all.filter((each) => each.name === name);
    const channel = given.channel ?? (named.length === 1 ? named[0]!.channel : handlersChannel);
    return this.pageOf(view, { channel, name }, given.window);
  }

  async pageOf(view: View, key: Pick<HandlerView, 'channel' | 'name'>, window: Window = '1h'): Promise<Answer> {
    const { channel, name } = key;
    const { operations } = this;
    const [handler, situation, listed] = await Promise.all([
      this.table.one(key),
      operations.situation(),
      this.handlers.all(),
    ]);
    const slow = new SlowParts();
    const [chart, latest, recent, failures, replays = [], processes] = await Promise.all([
      slow.unlessSlow('the charts', operations.chart({ window, channel, lane: name }), undefined),
      slow.unlessSlow('the latest deliveries', this.latestOf(view, handler), undefined),
      slow.unlessSlow('running operations', recentOperations(operations, view), []),
      slow.unlessSlow('the failures', this.failuresOf(view, handler), []),
      slow.unlessSlow('replays', operations.replays({ handler: name, limit: 5 }).catch(withoutRight), []),
      slow.unlessSlow('the processes', operations.processes().catch(withoutRight), undefined),
    ]);
    // The page also has the address of a receiver, which offers other periods.
    const here = `${handlerHref(key)}${window === '1h' ? '' : `&window=${window}`}`;
    const content = handlerPage(
      { ...view, here },
      {
        handler,
        situation,
        chart,
        window,
        failures,
        processes,
        listed: listed.find((each) => each.channel === channel && each.name === name),
        latest,
        hindrances: await this.finder.hindrancesOf(latest ?? []),
        operations: recent.filter(
          ({ conditions }) =>
            (conditions.channel ?? channel) === channel && (conditions.handler ?? conditions.lane) === name,
        ),
        replays: replays.filter((each) => each.channel === channel && isRecent(each, view)),
      },
    );
    return { page: slow.notedOn(content, situation) };
  }

  /** Running deliveries come first. They are the oldest of a backlog, so the newest ones may lack them. */
  private async latestOf({ canSeePayload }: View, handler: HandlerView): Promise<DeliveryRow[]> {
    const newest = await this.newestOf(handler);
    let running = newest.filter(({ state }) => state === 'running');
    if (running.length < Math.min(handler.running, mostRunning)) {
      const filter = { ...deliveriesOf(handler), state: 'running', limit: mostRunning } as const;
      running = [...(await this.finder.list(filter)).deliveries];
    }
    const others = newest.filter(({ id }) => !running.some((each) => each.id === id));
    return this.descriptions.rows([...running, ...others].slice(0, mostRows), canSeePayload);
  }

  /**
   * A list searches only the newest successes of all handlers. So for one that runs rarely, it looks again at the time
   * of its last run.
   */
  private async newestOf(handler: HandlerView): Promise<readonly DeliverySummary[]> {
    const filter = { ...deliveriesOf(handler), limit: mostRows };
    const { deliveries, next } = await this.finder.list(filter);
    if (deliveries.length > 0 || next === undefined || !handler.lastRunAt) return deliveries;
    const until = new Date(handler.lastRunAt.getTime() + storedWithin);
    return (await this.finder.list({ ...filter, until })).deliveries;
  }

  /** Emails may have no lane. A group that several email handlers share is only on the page of all failures. */
  private async failuresOf(view: View, { channel, name }: HandlerView): Promise<FailureGroup[]> {
    const lane = hasLanePerHandler(channel) ? name : undefined;
    const groups = await this.operations.failures({ channel, lane, details: view.canSeePayload });
    return groups.filter(({ handler }) => handler === name).slice(0, mostRows);
  }

  async processes(view: View, query: URLSearchParams): Promise<Answer> {
    read.fields(query, {});
    return { page: processesPage(view, await this.operations.processes()) };
  }

  async replay(view: View, query: URLSearchParams): Promise<Answer> {
    const named = await this.handlers.named(query.get('handler'));
    const handler = named.find(({ channel }) => channel === query.get('channel')) ?? named[0]!;
    const replays = await this.operations.replays({ handler: handler.name, limit: 5 });
    const facts = { handler, replays, values: Object.fromEntries(query) };
    try {
      const request = replayRequestOf(query, view, 'preview');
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
