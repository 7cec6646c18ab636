import { Injectable } from '@nestjs/common';
import { matchChoice } from '../../../options/src';
import { handlersChannel, InvalidRequestError } from '../../../queue/src';
import {
  ChannelList,
  Charts,
  type DeliveryConditions,
  type DeliveryFilter,
  DeliveryFinder,
  DeliveryOperations,
  type DeliveryPage,
  storyDeliveries,
  Descriptions,
  HandlerList,
  handlerOf,
  hitsOutsideStory,
  addsToSearchResults,
  listStart,
  otherSubjects,
  read,
  ReceiverFinder,
  ReceiverNames,
  RecentOutages,
  type SearchHit,
  StoredSpellings,
  type Story,
  withoutPayload,
} from '../../../operations/src';
import type { DashboardResponse } from './answer';
import { SlowParts } from './page-data';
import { confirmPage } from './pages/confirm-page';
import { invalidFilterPage } from './pages/filter-form';
import { scheduledCancelWarning } from './pages/list-actions';
import { tabStates, tabCount } from './pages/list-tabs';
import { type LogFacts, logPage, auditedReceiver } from './pages/log-page';
import { messagePage } from './pages/message-page';
import { messagesPage } from './pages/messages-page';
import { nowPage, nowWindows } from './pages/now-page';
import { chooseOutages } from './pages/outages-view';
import { runAgainPage } from './pages/run-again-page';
import { singleResultHref, searchPage } from './pages/search-page';
import { findPause, pausedName } from './pauses';
import { readConditions, readSingleValue } from './read-conditions';
import { RecentOperations } from './recent-operations';
import { planRunAgain } from './run-again';
import { bulkActions, withQuery } from './view/links';
import type { View } from './view/view';
import { EmailRecipientReader } from '../email-recipients';

/** Rows on one page of the delivery list or the audit log. */
const pageSize = 50;

/** The heading of a list counts at most this many deliveries, which takes about 2 ms. Bulk operations count exactly. */
const maxCountedDeliveries = 10_000;

/** Loads the data of the overview, delivery, log and search pages, and renders them. */
@Injectable()
export class DashboardPages {
  constructor(
    private readonly operations: DeliveryOperations,
    private readonly finder: DeliveryFinder,
    private readonly channels: ChannelList,
    private readonly names: ReceiverNames,
    private readonly handlers: HandlerList,
    private readonly descriptions: Descriptions,
    private readonly emailRecipients: EmailRecipientReader,
    private readonly charts: Charts,
    private readonly recentOutages: RecentOutages,
    private readonly recent: RecentOperations,
    private readonly receivers: ReceiverFinder,
    private readonly spellings: StoredSpellings,
  ) {}

  /** Renders the overview page "Now". */
  async now(view: View, query: URLSearchParams): Promise<DashboardResponse> {
    const { window = '1h' } = read.fields(query, { window: nowWindows });
    // Calls that start together share one reading of the database, so the numbers agree with the headline.
    const numbers = Promise.all([this.operations.channelStates(), this.channels.lastHour()]);
    const slow = new SlowParts();
    const table = slow.fallBackOnTimeout('the handlers', this.operations.handlers(), undefined);
    const [situation] = await Promise.all([this.operations.situation(), Promise.allSettled([numbers, table])]);
    if (situation.kind === 'database_down') {
      const emptyFacts = {
        operations: [],
        chart: undefined,
        history: undefined,
        stepsWithoutWorker: [],
        outages: [],
        channels: [],
        handlers: [],
      };
      return { page: nowPage(view, { situation, window, ...emptyFacts }), status: 503 };
    }
    const [[channels, lastHour], handlers] = await Promise.all([numbers, table]);
    const [history, stepsWithoutWorker, day, recent, operations] = await Promise.all([
      slow.fallBackOnTimeout('the chart', this.operations.chart({ window }), undefined),
      slow.fallBackOnTimeout('the chart', this.charts.readStepsWithoutWorker(window), []),
      slow.fallBackOnTimeout('past outages', this.operations.chart({ window: '1d' }), undefined),
      slow.fallBackOnTimeout('past outages', this.recentOutages.list(), []),
      slow.fallBackOnTimeout('running operations', this.recent.of(view), []),
    ]);
    const chart = window === '1h' ? lastHour : history;
    const outages = chooseOutages(recent, (window === '1h' ? day : chart)?.outages ?? [], situation);
    return {
      page: slow.addTimeoutWarning(
        nowPage(view, {
          situation,
          window,
          chart,
          history,
          stepsWithoutWorker,
          outages,
          channels,
          handlers,
          operations,
        }),
      ),
    };
  }

  /** Renders the list of deliveries, or the filter form with an error if the query is invalid. */
  async messages(view: View, query: URLSearchParams): Promise<DashboardResponse> {
    const filledFields = [...query].filter(([, value]) => value !== '');
    // Redirects to an address without the empty fields of the form, which is easier to share.
    if (filledFields.length < query.size) return { goTo: `messages?${new URLSearchParams(filledFields).toString()}` };
    try {
      return await this.renderFilteredList(view, query);
    } catch (error) {
      if (!(error instanceof InvalidRequestError)) throw error;
      const filter = { values: Object.fromEntries(query), channels: await this.channels.names() };
      const { channel, lane } = filter.values;
      const isAmbiguous = error.path === 'lane' && error.rule.startsWith('must name one receiver');
      const meanings = isAmbiguous ? await this.receivers.findMeanings(channel, lane!) : { byId: [], byName: [] };
      return {
        page: invalidFilterPage(view, { ...filter, error }, [...meanings.byId, ...meanings.byName]),
        status: 400,
      };
    }
  }

  /** Renders the page of one delivery. */
  async message(view: View, id: string): Promise<DashboardResponse> {
    const found = await this.operations.show(id);
    const delivery = view.canSeePayload ? found : withoutPayload(found);
    const { channel, lane, status } = delivery;
    const [pauses, operations, hindrances, receiverState] = await Promise.all([
      status === 'pending' ? this.operations.pauses() : [],
      this.operations.operationList({ deliveryId: delivery.id }),
      this.finder.readHindrances(delivery.message?.deliveries ?? [delivery]),
      status === 'succeeded' ? undefined : this.names.readState(delivery),
    ]);
    // Recipients never change, so a refresh needn't decrypt the email again.
    const recipients = view.canSeePayload && !view.isRefresh ? await this.emailRecipients.read(delivery) : undefined;
    const mayBlockKey = delivery.orderingKey !== null && (status === 'pending' || status === 'failed');
    const behind = view.canAct && mayBlockKey ? await this.finder.countBehind('cancel', { ids: [delivery.id] }) : {};
    const pause = findPause(pauses, channel, lane);
    const receiverName = lane === null ? delivery.destination : (delivery.receiverName ?? lane);
    const name = handlerOf(delivery) ?? receiverName;
    return {
      page: messagePage(view, {
        delivery,
        hindrances,
        behind,
        recipients,
        receiverState,
        name,
        paused: pause && { ...pause, name: pausedName(pause, name) },
        operations,
      }),
    };
  }

  /** Renders the page that asks whether to run a handler again for one event. */
  async runAgain(view: View, query: URLSearchParams): Promise<DashboardResponse> {
    const { id } = read.fields(query, { id: 'text' });
    return { page: runAgainPage(view, await planRunAgain(this.operations, read.id(id, 'id'))) };
  }

  /** Renders the page that shows what a bulk action would change, and asks whether to begin it. */
  async confirm(view: View, query: URLSearchParams): Promise<DashboardResponse> {
    const kind = read.choice(readSingleValue(query, 'kind'), 'kind', bulkActions);
    const conditions = await this.channels.correctSpelling(readConditions(query, view, ['kind']));
    const preview = await this.operations.preview(kind, conditions);
    if (kind !== 'cancel') return { page: confirmPage(view, { kind, conditions, preview }) };
    // Without the counts, the warning only lacks its number.
    const counts = await new SlowParts().fallBackOnTimeout(
      'the counts',
      this.finder.countByState(conditions),
      undefined,
    );
    const scheduledWarning = scheduledCancelWarning({ conditions, counts });
    return { page: confirmPage(view, { kind, conditions, preview, scheduledWarning }) };
  }

  /** Renders the audit log. */
  async log(view: View, query: URLSearchParams): Promise<DashboardResponse> {
    const filter = read.fields(query, { actor: 'text', type: 'text', deliveryId: 'id', after: 'text' });
    const [page, operations] = await Promise.all([
      this.operations.audit({ ...filter, limit: pageSize }),
      this.operations.operationList({ limit: 100 }).then((latest) => this.recent.withReceiverNames(latest)),
    ]);
    const names = await this.names.of(page.events.flatMap((event) => auditedReceiver(event) ?? []));
    const changed = await this.descriptions.readStates(page.events.flatMap(({ deliveryId }) => deliveryId ?? []));
    const deliveries = await this.descriptions.summaries([...changed.values()]);
    const nameOf: LogFacts['nameOf'] = (place) => names.named(place).name;
    return { page: logPage(view, { filter, page, operations, deliveries, nameOf }) };
  }

  /** Renders the search results, or redirects to the only result. */
  async search(view: View, query: URLSearchParams): Promise<DashboardResponse> {
    const fields = read.fields(query, { q: 'text', customer: 'text', after: 'text', before: 'id' });
    const { q: text = '', customer, after, before } = fields;
    if (text.trim() === '') return { goTo: 'now' };
    const isNarrowed = customer !== undefined || after !== undefined;
    const found = isNarrowed ? undefined : await this.operations.story(text, { after: before });
    const story =
      found && (addsToSearchResults(found) || before !== undefined) && found.entries.length > 0 ? found : undefined;
    const options = { recipients: view.canSeePayload, customer, after };
    const isOlder = story !== undefined && before !== undefined;
    const others = isOlder ? [] : await this.operations.search(story?.text ?? text, options);
    const all = isOlder || isNarrowed ? others : [...(await this.findHandlerHits(text, others)), ...others];
    const isEmpty = !story && all.length === 0 && !isNarrowed;
    const subjects = isEmpty || story?.matched === 'ordering_key' ? await this.suggestSubjects(text, story) : [];
    const respelled = isEmpty ? matchChoice(text, subjects) : undefined;
    if (respelled !== undefined && respelled !== text.trim()) return { goTo: withQuery('search', { q: respelled }) };
    const redirectHref = after === undefined && subjects.length === 0 ? singleResultHref(all, story) : undefined;
    if (redirectHref !== undefined) return { goTo: redirectHref };
    const hits = story ? hitsOutsideStory(story, all) : all;
    const hindrances = await this.finder.readHindrances([
      ...hits.flatMap((hit) => ('message' in hit ? hit.message.deliveries : [])),
      ...(story ? storyDeliveries(story) : []),
    ]);
    return {
      page: searchPage(view, { text: story?.text ?? text.trim(), customer, story, hits, subjects, hindrances }),
    };
  }

  /** Returns the subjects that a text may mean, which has matched nothing or only an ordering key. */
  private async suggestSubjects(text: string, story: Story | undefined): Promise<string[]> {
    const own = story ? otherSubjects(story) : [];
    if (own.length > 0) return own;
    return new SlowParts().fallBackOnTimeout('suggestions', this.spellings.suggestSubjects(text), []);
  }

  /** Finds the handlers with this name that the search missed: it only knows those that have a lane and have run. */
  private async findHandlerHits(text: string, others: readonly SearchHit[]): Promise<SearchHit[]> {
    const found = others.flatMap((hit) => (hit.kind === 'receiver' ? hit.receiver : []));
    return (await this.handlers.all())
      .filter(({ name }) => name.toLowerCase() === text.trim().toLowerCase())
      .filter(({ channel, name }) => !found.some((each) => each.channel === channel && each.lane === name))
      .map(({ channel, name }) => ({ kind: 'receiver', receiver: { channel, lane: name, name }, isExact: true }));
  }

  /**
   * Renders the list of the deliveries that match the query.
   *
   * @throws InvalidRequestError for an invalid filter
   */
  private async renderFilteredList(view: View, query: URLSearchParams): Promise<DashboardResponse> {
    const entered = await this.channels.correctSpelling(readConditions(query, view, ['after']));
    // The buttons and tabs get the receiver that the rows are of, whatever its name means later.
    const conditions = await this.receivers.withResolvedLane(entered);
    const after = readSingleValue(query, 'after') || undefined;
    const isLaterPage = after !== undefined;
    const slow = new SlowParts();
    const [page, counts, channels, operations] = await Promise.all([
      this.loadDeliveryPage(conditions, after).then(async (found) => ({
        ...found,
        deliveries: await this.descriptions.rows(found.deliveries, view.canSeePayload),
      })),
      slow.fallBackOnTimeout('the counts of its tabs', this.finder.countByState(conditions), undefined),
      this.channels.names(),
      this.recent.of(view, conditions),
    ]);
    if (page.deliveries.length === 0 && !isLaterPage && !view.isRefresh) {
      const corrected = await slow.fallBackOnTimeout(
        'other spellings',
        this.spellings.correctConditions(conditions),
        {},
      );
      if (Object.keys(corrected).length > 0) {
        return { goTo: `messages?${new URLSearchParams({ ...Object.fromEntries(query), ...corrected }).toString()}` };
      }
    }
    const isOnlyPage = !isLaterPage && page.next === undefined;
    const knownCount = isOnlyPage
      ? { count: page.deliveries.length, capped: false }
      : counts && tabCount(conditions, counts);
    const count =
      knownCount?.capped === false ? knownCount : await this.finder.countUpTo(maxCountedDeliveries, conditions);
    const { channel = page.deliveries[0]?.channel, lane } = conditions;
    const place = channel === undefined || lane === undefined ? undefined : { channel, lane: lane || null };
    const receiverName = place && (await this.names.of([place])).named(place).name;
    const hindrances = await this.finder.readHindrances(page.deliveries);
    const lastSuccessAt = await slow.fallBackOnTimeout(
      'the last success',
      this.lastSuccessBeyondPage(page, conditions),
      undefined,
    );
    return {
      page: slow.addTimeoutWarning(
        messagesPage(view, {
          conditions,
          entered,
          receiverName,
          page,
          hindrances,
          count,
          counts,
          lastSuccessAt,
          isLaterPage,
          channels,
          operations,
        }),
      ),
    };
  }

  /**
   * Returns the time of the selected handler's last success, if the list's search stopped before reaching it. No index
   * has the successes of one handler, so the last one of a daily job may be many empty pages away.
   */
  private async lastSuccessBeyondPage(
    { searchedTo }: DeliveryPage,
    conditions: DeliveryConditions,
  ): Promise<Date | undefined> {
    const { handler, channel = handlersChannel } = conditions;
    if (!searchedTo || handler === undefined || !tabStates(conditions).includes('succeeded')) return undefined;
    const { lastSuccessAt } = await this.operations.receiver({ channel, lane: handler });
    return lastSuccessAt && lastSuccessAt < searchedTo ? lastSuccessAt : undefined;
  }

  /**
   * Loads one page of matching deliveries. With a filter by ordering key, the first page has the unfinished deliveries,
   * because a failed one blocks the others however old it is. Successes have no index: finding the newest of a rare key
   * could take thousands of pages.
   */
  private async loadDeliveryPage(conditions: DeliveryConditions, after: string | undefined): Promise<DeliveryPage> {
    const { orderingKey, status, state } = conditions;
    const listWith = (more: DeliveryFilter): Promise<DeliveryPage> =>
      this.finder.list({ ...conditions, ...more, limit: pageSize });
    if (orderingKey === undefined || (status ?? state ?? after) !== undefined) return listWith({ after });
    const [failed, pending] = await Promise.all([listWith({ status: 'failed' }), listWith({ status: 'pending' })]);
    const deliveries = [...failed.deliveries, ...pending.deliveries].slice(0, pageSize);
    return deliveries.length === 0 ? listWith({}) : { ...failed, deliveries, next: listStart };
  }
}
