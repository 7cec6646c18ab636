import { badge, card, html, type Html, type HtmlValue, stats, table } from '../../../../pages/src';
import {
  type ChannelState,
  type Chart,
  databaseTrouble,
  explain,
  type HandlerView,
  pendingText,
  type Situation,
} from '../../../../operations/src';
import { hasHandlers } from '../../../../queue/src';
import type { Sentence } from '../view/clock';
import { messagesHref, receiverHref, waitingConditions } from '../view/links';
import { link, livePart, type PageContent, type View } from '../view/view';
import { attemptsText, numberText } from '../view/text';
import { backlogChart, deliveryTimeChart } from './backlog-charts';
import { activityCard, windowText, chartTotals, type ChartWindow, windowTabs } from './chart-view';
import { countWaiting, stateStats } from './handler-table';
import { firstHandlerCard, handlersCard } from './handlers-page';
import { operationsView, refreshIntervalMs, type ShownOperation } from './operation-view';
import { type ListedOutage, outagesView } from './outages-view';
import { severityLabel, situationTone, situationView } from './situation-view';

/** The data of the overview page "Now". */
export interface NowFacts {
  readonly situation: Situation;
  readonly operations: readonly ShownOperation[];
  /** The attempts over time. Missing if the database doesn't respond, or not in time. */
  readonly chart: Chart | undefined;
  /** The backlog and the delivery time over the same period, which may be a few seconds older. */
  readonly history: Chart | undefined;
  readonly window: ChartWindow;
  /** The starts of the steps of `history` in which no worker was running. */
  readonly stepsWithoutWorker: readonly Date[];
  readonly outages: readonly ListedOutage[];
  readonly channels: readonly ChannelState[];
  /** All handlers. Missing if the query timed out. */
  readonly handlers: readonly HandlerView[] | undefined;
}

/** The periods that the chart of the overview page offers. */
export const nowWindows = ['1h', '1d', '7d'] as const;

/** Renders the overview page "Now": the worst problem, key figures, handlers, activity and channels. */
export function nowPage(view: View, facts: NowFacts): PageContent {
  const { situation, operations, outages, handlers } = facts;
  const channels = facts.channels.filter(({ channel }) => !hasHandlers(channel));
  const firstSteps = [view.hasOnlyHandlers && handlers?.length === 0 && firstHandlerCard, firstEventCard];
  const page = {
    title: view.clock.plainSentence(explain(situation).headline),
    nav: 'now',
    refresh: refreshIntervalMs(operations),
  } as const;
  if (situation.kind === 'database_down') {
    const problem = `the database ${databaseTrouble(situation)}`;
    return { ...page, problem, main: situationView(view, situation) };
  }
  return {
    ...page,
    main: html`${situationView(view, situation)} ${operationsView(view, operations)}
    ${livePart('numbers', situation.kind === 'nothing_yet' ? firstSteps : overviewStats(view, facts))}
    ${livePart('outages', outagesView(view, outages))}
    ${livePart('backlog', situation.kind !== 'nothing_yet' && backlogCard(view, facts))}
    ${livePart('handler-table', handlers && handlersCard(view, handlers, situation))}
    ${livePart('chart', situation.kind !== 'nothing_yet' && chartCard(view, facts))}
    ${livePart('channels', channels.length > 0 && card({ title: 'Channels', isFlush: true }, channelTable(view, situation, channels)))}`,
  };
}

/** Returns the handlers if the key figures are theirs, because there are no other channels. */
const onlyHandlers = ({ handlers, channels }: NowFacts): readonly HandlerView[] | undefined =>
  channels.every(({ channel }) => hasHandlers(channel)) ? handlers : undefined;

/** Renders the key figures of the overview page, such as the numbers of waiting and failed deliveries. */
function overviewStats(view: View, facts: NowFacts): Html | false {
  const { chart, window, channels } = facts;
  if (!chart || channels.length === 0) return false;
  const { succeeded, attempts, rate } = chartTotals(chart);
  // Workers report successes every few seconds, so right after a catch-up some would seem to be lost.
  const note = `in the ${windowText(window)}, a few seconds behind`;
  const successes = { label: 'Succeeded', value: numberText(succeeded), note };
  const handlers = onlyHandlers(facts);
  const emails = emailStats(view, facts.situation);
  if (handlers) return stats([...stateStats(view, handlers, {}), successes, ...emails]);
  const sum = (field: 'waiting' | 'failed' | 'scheduled'): number =>
    channels.reduce((total, each) => total + each[field], 0);
  const href = (status: 'pending' | 'failed'): string =>
    view.root + messagesHref(status === 'pending' ? waitingConditions : { status });
  return stats([
    successes,
    { label: 'Success rate', value: rate ?? '–', note: `of ${attemptsText(attempts)}` },
    {
      label: 'Waiting',
      value: pendingText(sum('waiting')),
      href: href('pending'),
      note:
        sum('scheduled') > 0
          ? html`and ${link(view, messagesHref({ state: 'scheduled' }), `${numberText(sum('scheduled'))} scheduled`)}`
          : 'to be sent or retried',
    },
    { label: 'Failed', value: numberText(sum('failed')), href: href('failed'), note: failedRemark(channels) },
    ...emails,
  ]);
}

/** Returns the numbers of the emails that expired unsent or lost a copy, because they count as succeeded. */
const emailStats = (view: View, situation: Situation): Parameters<typeof stats>[0] =>
  [situation, ...situation.further].flatMap(({ expired, withLostCopies, channel, messages }) => {
    const count = expired ?? withLostCopies;
    if (!count || !messages) return [];
    return {
      label: expired ? 'Expired unsent' : 'Lost a copy',
      value: numberText(count),
      href: view.root + messagesHref(messages),
      note: `${expired ? '' : `of ${channel}, `}in the last 24 hours, counted as succeeded`,
    };
  });

/**
 * The remark below the number of failed deliveries. It names those to endpoints that their customers have disabled,
 * because these keep failing and operators need not act.
 */
function failedRemark(channels: readonly ChannelState[]): string {
  const failed = channels.reduce((total, each) => total + each.failed, 0);
  const atDisabled = channels.reduce((total, each) => total + (each.failedAtDisabled ?? 0), 0);
  if (atDisabled === 0) return 'and given up';
  return `${atDisabled === failed ? 'all' : numberText(atDisabled)} at disabled receivers, which need no action`;
}

/** Renders the card "Backlog", which shows whether workers catch up. Its tabs set the period of all charts. */
function backlogCard(view: View, facts: NowFacts): HtmlValue {
  const { history, stepsWithoutWorker, window, channels } = facts;
  if (!history) return false;
  const handlers = onlyHandlers(facts);
  const waiting = handlers ? countWaiting(handlers) : channels.reduce((total, each) => total + each.waiting, 0);
  return card(
    { title: 'Backlog', beside: windowTabs(view, nowWindows, window) },
    html`<div class="chart-pair">${backlogChart(view, history.buckets, waiting, stepsWithoutWorker)} ${deliveryTimeChart(view, history)}</div>`,
  );
}

/** Renders the card "Activity": the chart of attempts. */
const chartCard = (view: View, { chart, channels }: NowFacts): HtmlValue =>
  chart && activityCard(view, chart, { hasBacklog: channels.some(({ waiting }) => waiting > 0) });

function channelTable(view: View, situation: Situation, channels: readonly ChannelState[]): Html {
  const count = (channel: string, status: 'pending' | 'failed', value: number, text: string): Html =>
    value === 0
      ? html`<span class="dim">0</span>`
      : html`<a href="${view.root}${messagesHref({ channel, ...(status === 'pending' ? waitingConditions : { status }) })}" aria-label="${text} ${status === 'pending' ? 'waiting' : 'failed'} in ${channel}">${text}</a>`;
  return table(
    'Channels',
    [
      { label: 'Channel', kind: 'main' },
      { label: 'Status', kind: 'status' },
      { label: 'Backlog' },
      { label: 'Waiting', kind: 'number' },
      { label: 'Failed', kind: 'number' },
      { label: 'Succeeded, last hour', kind: 'number' },
    ],
    channels
      .toSorted((a, b) => b.waiting - a.waiting || b.delivered - a.delivered)
      .map((state) => ({
        cells: [
          link(view, receiverHref({ channel: state.channel, lane: null }), state.channel),
          channelBadge(state, situation),
          view.clock.sentence(backlogText(state)),
          count(state.channel, 'pending', state.waiting, pendingText(state.waiting)),
          count(state.channel, 'failed', state.failed, numberText(state.failed)),
          numberText(state.delivered),
        ],
      })),
  );
}

/** Renders a channel's status. It is derived from the problems above the table, so that the two can't disagree. */
function channelBadge({ channel, pauses, delivered, waiting }: ChannelState, situation: Situation): Html {
  const all = [situation, ...situation.further];
  if (pauses.some(({ reason }) => reason !== 'operator')) return badge('bad', 'Cannot send');
  if (pauses.length > 0 || all.some(({ kind }) => kind === 'all_paused')) return badge('plain', 'Paused');
  const worst = all.find((each) => (each.receiver?.channel ?? each.channel) === channel);
  if (worst?.severity === 'critical') return badge('bad', 'Critical');
  if (worst?.severity === 'warning') return badge(situationTone(worst), severityLabel(worst));
  if (situation.retries?.some((each) => each.channel === channel)) return badge('warn', 'Retrying');
  if (delivered > 0) return badge('good', 'Sending');
  return badge('plain', waiting > 0 ? 'Waiting' : 'Idle');
}

/** Describes a channel's backlog: when it will be gone, how fast it grows, or how old it is. */
function backlogText({ backlog, oldestWaitingSince, waiting }: ChannelState): Sentence {
  if (waiting === 0) return [];
  // The forecast covers only what is due, and not what waits for a retry.
  if (backlog?.goneAt && backlog.due >= 0.9 * waiting) return ['Gone by about ', backlog.goneAt];
  const growth = Math.round(backlog?.perMinute ?? 0);
  if (growth > 0) return [`Grows by ${numberText(growth)} a minute`];
  return oldestWaitingSince ? ['Oldest from ', oldestWaitingSince] : [];
}

/** The card that shows how to record an event, for an application that has no deliveries yet. */
const firstEventCard = card(
  { title: 'Record the first event' },
  html`<p>Record an event in the transaction that causes it. Its deliveries begin after the commit.</p>
    <pre tabindex="0">
await recorder.transaction(async (tx) => {
  await tx.save(order);
  await recorder.record(tx, orderPaid({ orderId: order.id }));
});</pre>`,
);
