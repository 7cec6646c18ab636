import {
  type BacklogPoint,
  type Chart,
  type DeliveryRow,
  explain,
  type FailureGroup,
  type HandlerView,
  type ListedHandler,
  problemsOfHandler,
  type ProcessView,
  type Replay,
  type Situation,
  timingTexts,
} from '../../../../operations/src';
import { card, heading, html, type Html, type HtmlValue, stats } from '../../../../pages/src';
import type { Sentence } from '../view/clock';
import { handlersPath, messagesHref } from '../view/links';
import { emptyState, link, livePart, type PageContent, type View } from '../view/view';
import { bidiIsolated, numberText } from '../view/text';
import { backlogChart } from './backlog-charts';
import { activityCard, latencyChart, type ChartWindow, windowTabs } from './chart-view';
import { failureGroupList } from './failure-view';
import { handlerButtons } from './handler-buttons';
import { settingsCard } from './handler-settings';
import {
  countWaiting,
  handlerConditions,
  handlerBadge,
  timeLeftText,
  sourcesView,
  stateStats,
  averageDurationText,
} from './handler-table';
import { messageTable, deliveryRow, subjectHint } from './message-table';
import type { Hindrances } from './message-words';
import { operationsView, refreshIntervalMs, type ShownOperation } from './operation-view';
import { replayLink } from './processes-page';
import { replaysView } from './replay-page';
import { pauseSentence } from './situation-view';

/** The data of one handler's page. */
export interface HandlerFacts {
  readonly handler: HandlerView;
  /** The handler as processes report it. Missing if none has reported it. */
  readonly listed: ListedHandler | undefined;
  readonly situation: Situation;
  /** The handler's attempts over time. Missing if the query timed out. */
  readonly chart: Chart | undefined;
  /** The handler's waiting deliveries over time. Missing if the query timed out. */
  readonly backlog: readonly BacklogPoint[] | undefined;
  /** The starts of the backlog's steps in which no worker was running. */
  readonly stepsWithoutWorker: readonly Date[];
  /** The handler's latest deliveries. Missing if the query timed out. */
  readonly latest: readonly DeliveryRow[] | undefined;
  /** The live processes of all applications. Missing if the query timed out or was not permitted. */
  readonly processes: readonly ProcessView[] | undefined;
  readonly window: ChartWindow;
  readonly hindrances: Hindrances;
  readonly operations: readonly ShownOperation[];
  readonly failures: readonly FailureGroup[];
  readonly replays: readonly Replay[];
}

/** The periods that a handler's charts offer. Counts of handlers are kept for two days. */
export const handlerWindows = ['1h', '6h', '1d', '2d'] as const;

/** Maximum number of processes that a handler's page lists. */
const maxListedProcesses = 10;

/** Renders the page of one handler, with its deliveries, settings and processes. */
export function handlerPage(view: View, facts: HandlerFacts): PageContent {
  const { handler, listed, operations, failures, processes } = facts;
  const averageStat = { label: 'Average', value: averageDurationText(handler) ?? '–', note: 'per run' };
  return {
    title: handler.name,
    nav: handlersPath,
    refresh: refreshIntervalMs(operations),
    main: html`${heading({
      above: link(view, handlersPath, 'Handlers'),
      title: bidiIsolated(handler.name),
      badge: handlerBadge(handler, facts.situation),
      details: [triggerSentence(view, handler), ...problemSentences(facts).map((text) => view.clock.sentence(text))],
      actions: [...handlerButtons(view, handler), listed && replayLink(view, listed)],
      isLive: true,
    })}
    ${operationsView(view, operations)} ${replaysView(view, facts.replays)}
    ${livePart('numbers', stats([...stateStats(view, [handler], handlerConditions(handler)), averageStat]))}
    ${livePart('backlog', backlogCard(view, facts))}
    ${livePart('failures', failures.length > 0 && card({ title: 'Failures', isFlush: true }, failureGroupList(view, failures)))}
    <div class="with-aside around">
      <div class="stack">${livePart('latest', latestDeliveriesCard(view, facts))}</div>
      <div class="stack">
        ${livePart('settings', settingsCard(handler))} ${livePart('processes', processes && processesCard(view, handler, processes))}
      </div>
      <div class="stack">${livePart('chart', chartCards(view, facts))}</div>
    </div>`,
  };
}

/** Renders the sentence that says which events or which schedule trigger a handler. */
function triggerSentence(view: View, handler: HandlerView): HtmlValue {
  const { application, schedule, events, senders } = handler;
  if (application === null) return 'No process has reported a handler with this name.';
  if (!schedule) {
    const timing = timingTexts(handler).map((words) => `, ${words}`);
    return events.length + senders.length > 0 && html`Runs on ${sourcesView(view, handler)}${timing}.`;
  }
  const { lastAt, nextAt, timeZone } = schedule;
  const zone = [undefined, timeZone].includes(view.clock.zone) ? '' : ' your time';
  const next: Sentence =
    nextAt > view.clock.now
      ? ['is at ', nextAt, `${zone}, ${timeLeftText(view, nextAt)}`]
      : ['has been due since ', nextAt];
  const plan = schedule.off
    ? 'It is off in all processes, so the handler runs only on request'
    : html`The next run ${view.clock.sentence(next)}`;
  return html`Schedule: ${sourcesView(view, handler)}. ${plan}.
  ${lastAt && html`The last one was due at ${view.clock.timeAndAge(lastAt)}.`}`;
}

/** One sentence for each current problem and pause of the handler. */
const problemSentences = ({ handler, situation }: HandlerFacts): Sentence[] => [
  ...problemsOfHandler(handler, situation)
    .filter(({ kind }) => kind !== 'paused')
    .map((each) => explain({ ...each, isOnly: false, further: [] }))
    .map(({ headline, details }): Sentence => [...headline, '. ', ...details]),
  ...handler.pauses.map(pauseSentence),
];

function latestDeliveriesCard(view: View, { handler, latest, hindrances }: HandlerFacts): HtmlValue {
  if (!latest) return false;
  const rows = latest.map((each) => deliveryRow(each, hindrances));
  const beside = html`<a class="button slim" href="${view.root}${messagesHref(handlerConditions(handler))}">All deliveries</a>`;
  return card(
    { title: 'Latest deliveries', beside, isFlush: true },
    rows.length > 0
      ? messageTable(view, rows, { isOfOneReceiver: true, showsProcess: true })
      : emptyState('No recent deliveries', 'Each run of this handler is listed here as a delivery.'),
    subjectHint(rows),
  );
}

/** Renders the card with a handler's backlog over time. Its tabs set the period of all charts. */
const backlogCard = (view: View, { handler, backlog, stepsWithoutWorker, window }: HandlerFacts): HtmlValue =>
  backlog &&
  card(
    { title: 'Backlog', beside: windowTabs(view, handlerWindows, window) },
    backlogChart(view, backlog, countWaiting([handler]), stepsWithoutWorker),
  );

/** Renders the cards with a handler's attempts and durations over time. */
const chartCards = (view: View, { handler, chart }: HandlerFacts): HtmlValue =>
  chart && [
    activityCard(view, chart, { hasBacklog: handler.retrying > 0, conditions: handlerConditions(handler) }),
    chart.buckets.some(({ averageMs }) => averageMs !== undefined) && card({}, latencyChart(view, chart, 'Duration')),
  ];

/** Renders the card with the live processes that run a handler. */
function processesCard(view: View, { channel, name }: HandlerView, all: readonly ProcessView[]): Html {
  const running = all.filter(({ handlers }) =>
    handlers.some((each) => each.runs && each.channel === channel && each.name === name),
  );
  const line = ({ application, version, host, pid, startedAt }: ProcessView): Html =>
    html`<li><span>${host}:${pid}<br /><small class="dim">${bidiIsolated(application)} ${version}, since ${view.clock.timeAndAge(startedAt)}</small></span></li>`;
  return card(
    {
      title: 'Processes',
      beside: html`<a class="button slim" href="${view.root}processes">All processes</a>`,
      isFlush: true,
    },
    running.length > 0
      ? html`<ul class="rows">${running.slice(0, maxListedProcesses).map(line)}</ul>`
      : html`<p class="dim">No live process runs it.</p>`,
    running.length > maxListedProcesses &&
      html`<footer>And ${numberText(running.length - maxListedProcesses)} more.</footer>`,
  );
}
