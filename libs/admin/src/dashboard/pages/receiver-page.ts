import { badge, card, heading, html, type Html, type HtmlValue, stats } from '../../../../pages/src';
import {
  causeOf,
  type Chart,
  type DeliveryConditions,
  type DeliverySummary,
  errorInWords,
  explain,
  type FailureGroup,
  type HandlerView,
  pendingText,
  type ReceiverHealth,
  type Situation,
} from '../../../../operations/src';
import { hasHandlers, isHold, type ReceiverState } from '../../../../queue/src';
import { type Sentence, upcomingTime } from '../view/clock';
import {
  askingAction,
  handlersPath,
  messagesHref,
  conditionsToQuery,
  waitingConditions,
  withQuery,
} from '../view/links';
import { form, link, livePart, menu, type PageContent, type View } from '../view/view';
import { attemptsText, capitalized, channelText, bidiIsolated, numberText } from '../view/text';
import {
  attemptsChart,
  windowText,
  latencyChart,
  rateChart,
  chartTotals,
  type ChartWindow,
  windowTabs,
} from './chart-view';
import { whyEndpointRefuses } from './endpoint-state';
import { failureGroupList } from './failure-view';
import { handlersCard } from './handlers-page';
import { messageTable, deliveryRow } from './message-table';
import type { Hindrances } from './message-words';
import { outagesView } from './outages-view';
import { operationsView, refreshIntervalMs, type ShownOperation } from './operation-view';
import { receiverBadgeState, receiverProblems, receiverTable } from './receiver-table';
import { bulkExplanation, pauseMenu, pauseSentence, sendAllLabel, spreadChoices } from './situation-view';

/** The data of the page of one receiver or channel. */
export interface ReceiverFacts {
  readonly receiver: ReceiverHealth;
  readonly state?: ReceiverState | undefined;
  readonly situation: Situation;
  /** The attempts over time. Missing if the query timed out. */
  readonly chart: Chart | undefined;
  readonly window: ChartWindow;
  readonly latest: readonly DeliverySummary[];
  readonly hindrances: Hindrances;
  readonly operations: readonly ShownOperation[];
  readonly failures: readonly FailureGroup[];
  /** The channel's handlers, if the page shows a channel of handlers. */
  readonly handlers: readonly HandlerView[];
  /** The channel's first receivers, failing ones first, if the page shows a whole channel. */
  readonly others: readonly ReceiverHealth[];
}

/** The periods that a receiver's charts offer. Counts of receivers are kept for two days. */
export const receiverWindows = ['6h', '1d', '2d'] as const;

/** Maximum number of receivers that the page of a channel loads. It lists the first ten. */
export const maxLoadedReceivers = 50;

/** Renders the page of a receiver, or of a whole channel with its receivers. */
export function receiverPage(view: View, facts: ReceiverFacts): PageContent {
  const { receiver, situation, chart, window, latest, operations, others } = facts;
  const { channel, lane } = receiver;
  const isOfHandlers = hasHandlers(channel);
  const name = isOfHandlers ? capitalized(channelText(channel)) : receiver.name;
  const hasSeveral = isOfHandlers || others.length > 0;
  const conditions = receiverOrChannelConditions(receiver);
  const rows = latest.map((each) => deliveryRow(each, facts.hindrances));
  const { tone, label } = receiverBadgeState(receiver, situation);
  const all = (href: string, text: string): Html => html`<a class="button slim" href="${view.root}${href}">${text}</a>`;
  return {
    title: name,
    nav: isOfHandlers ? handlersPath : 'receivers',
    refresh: refreshIntervalMs(operations),
    main: html`${heading({
      above: isOfHandlers
        ? link(view, handlersPath, 'Handlers')
        : html`${link(view, 'receivers', 'Receivers')}${lane !== null && html` / ${link(view, withQuery('receiver', { channel }), channel)}`}`,
      title: bidiIsolated(name),
      badge: (!hasSeveral || label === 'Paused') && badge(tone, label),
      details: statusSentences(facts).map((text) => view.clock.sentence(text)),
      actions: receiverButtons(view, facts),
      isLive: true,
    })}
    ${operationsView(view, operations)} ${livePart('numbers', receiverStats(view, facts))}
    ${livePart('failures', facts.failures.length > 0 && card({ title: 'Failures', beside: all(withQuery('failures', conditionsToQuery(conditions)), 'All failures'), isFlush: true }, failureGroupList(view, facts.failures)))}
    ${livePart(
      'receivers',
      isOfHandlers
        ? handlersCard(view, facts.handlers, facts.situation)
        : others.length > 0 &&
            card(
              { title: 'Receivers', beside: all(withQuery('receivers', { channel }), 'All receivers'), isFlush: true },
              receiverTable(view, others.slice(0, 10), situation),
            ),
    )}
    ${livePart(
      'chart',
      chart && [
        card(
          { title: 'Activity', beside: windowTabs(view, receiverWindows, window) },
          attemptsChart(view, chart, conditions),
        ),
        html`<div class="columns">${card({}, rateChart(view, chart))} ${card({}, latencyChart(view, chart))}</div>`,
      ],
    )}
    ${livePart('outages', chart && outagesView(view, chart.outages))}
    ${
      latest.length > 0 &&
      card(
        { title: 'Latest deliveries', beside: all(messagesHref(conditions), 'All deliveries'), isFlush: true },
        messageTable(view, rows, { isOfOneReceiver: !hasSeveral }),
      )
    }`,
  };
}

/** Selects the deliveries of a receiver, or of the whole channel if it has no lane. */
export const receiverOrChannelConditions = ({ channel, lane }: ReceiverHealth): DeliveryConditions =>
  lane === null ? { channel } : { channel, lane };

/** Renders a receiver's key figures: its counts of deliveries, success rate and latency. */
function receiverStats(view: View, { receiver, chart, window }: ReceiverFacts): Html {
  const { waiting, failed, oldestWaitingSince } = receiver;
  const href = (status: 'pending' | 'failed'): string =>
    view.root +
    messagesHref({
      ...(status === 'pending' ? waitingConditions : { status }),
      ...receiverOrChannelConditions(receiver),
    });
  const counts = [
    {
      label: 'Waiting',
      value: pendingText(waiting),
      href: href('pending'),
      note: oldestWaitingSince && view.clock.sentence(['oldest from ', oldestWaitingSince]),
    },
    { label: 'Failed', value: numberText(failed), href: href('failed'), note: 'and given up' },
  ];
  if (!chart) return stats(counts);
  const { succeeded, attempts, rate, latency } = chartTotals(chart);
  return stats([
    ...counts,
    { label: 'Succeeded', value: numberText(succeeded), note: `in the ${windowText(window)}` },
    { label: 'Success rate', value: rate ?? '–', note: `of ${attemptsText(attempts)}` },
    { label: 'Latency', value: latency ?? '–', note: 'on average' },
  ]);
}

/** Renders the action buttons of a receiver's page: send, retry, and pause or resume. */
function receiverButtons(view: View, { receiver, state }: ReceiverFacts): HtmlValue[] {
  const { channel, lane, name, waiting, failed, pauses, failingSince } = receiver;
  const blockingPause = pauses.find(({ reason }) => !isHold(reason));
  const pause = blockingPause ?? pauses[0];
  const takesAttempts = !blockingPause && !whyEndpointRefuses(state);
  const canSend = waiting > 0 && takesAttempts;
  const canSendBacklog = failingSince === null && waiting > 1;
  const bulkMenu = (kind: 'send' | 'retry', label: string, count: number): HtmlValue =>
    menu(view, {
      label,
      isKey: kind === 'send' && canSendBacklog,
      action: askingAction('begin'),
      fields: {
        ...conditionsToQuery({
          ...receiverOrChannelConditions(receiver),
          status: kind === 'send' ? 'pending' : 'failed',
        }),
        kind,
      },
      explanation: bulkExplanation(count),
      name: 'over',
      choices: spreadChoices,
    });
  const paused = pause && (pause.channel !== channel || pause.lane !== lane) && ` ${channelText(pause.channel)}`;
  return [
    canSend &&
      form(view, 'send-now', { channel, lane }, html`<button class="${!canSendBacklog && 'key'}">Try one now</button>`),
    canSend && waiting > 1 && bulkMenu('send', sendAllLabel(channel), waiting),
    failed > 0 && takesAttempts && bulkMenu('retry', 'Retry failed', failed),
    pause
      ? form(
          view,
          'resume',
          { channel: pause.channel, lane: pause.lane },
          html`<button class="${blockingPause && 'key'}">Resume${paused}</button>`,
        )
      : pauseMenu(view, channel, lane, name),
  ];
}

/** The sentences below a receiver's name: its health, its problems and its pauses. */
function statusSentences({ receiver, state, others, situation }: ReceiverFacts): Sentence[] {
  const { pauses, nextAttemptAt, failingSince } = receiver;
  const refusal = whyEndpointRefuses(state);
  if (refusal) return [[refusal], ...pauses.map(pauseSentence)];
  // The page itself says what fails and what is paused.
  const problemSentences = receiverProblems(receiver, situation)
    .filter(
      ({ kind, advice }) =>
        kind !== 'paused' && (advice !== null || !['receiver_fails', 'receiver_refuses'].includes(kind)),
    )
    .map((each) => explain({ ...each, isOnly: false, further: [] }))
    .map(({ headline, details }): Sentence => [...headline, '. ', ...details]);
  const isRetried = failingSince !== null && nextAttemptAt !== null && pauses.every(({ reason }) => isHold(reason));
  const receiverHealth = problemSentences.length > 0 ? [] : healthText(receiver);
  const health = others.length > 0 ? channelHealthText(others) : receiverHealth;
  const nextAttempt: Sentence = isRetried ? [' The next attempt is ', ...upcomingTime(nextAttemptAt), '.'] : [];
  const sentences = hasHandlers(receiver.channel)
    ? [...problemSentences, nextAttempt]
    : [[...health, ...nextAttempt], ...problemSentences];
  return [...sentences, ...pauses.map(pauseSentence)].filter((text) => text.length > 0);
}

/** Says how many of a channel's receivers are failing. */
function channelHealthText(others: readonly ReceiverHealth[]): Sentence {
  const down = others.filter(({ failingSince }) => failingSince !== null);
  const failing = down.filter(({ cause }) => cause !== 'disabled').length;
  // One of the listed receivers may be the channel itself.
  const isCut = down.length === others.length && down.length >= maxLoadedReceivers - 1;
  if (failing === 0) return isCut ? [] : ['No receiver is failing.'];
  return [failing === 1 ? '1 receiver is failing.' : `${isCut ? 'At least ' : ''}${failing} receivers are failing.`];
}

/** Says since when a receiver has been failing, or else when it last accepted a delivery. */
function healthText({ failingSince, lastError, sameError, lastSuccessAt, cause }: ReceiverHealth): Sentence {
  if (cause === 'disabled') return ['It is turned off, so nothing is sent to it.'];
  if (failingSince === null) {
    return lastSuccessAt ? ['The last delivery succeeded at ', lastSuccessAt, '.'] : ['No delivery has succeeded yet.'];
  }
  if (lastError === null) return ['It has accepted nothing since ', failingSince, '.'];
  if (sameError && causeOf(lastError) === 'answer') return [`It has answered ${lastError} since `, failingSince, '.'];
  return ['It has accepted nothing since ', failingSince, `. Last error: ${errorInWords(lastError)}.`];
}
