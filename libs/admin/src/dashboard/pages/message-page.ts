import {
  badge,
  card,
  type Fact,
  facts as factList,
  heading,
  html,
  type Html,
  type HtmlValue,
  table,
} from '../../../../pages/src';
import {
  type DeliveryConditions,
  type DeliveryDetail,
  emailEventTitle,
  handlerOf,
  type MessageDelivery,
  type Operation,
  wasFiltered,
  expiryWarning,
  type WaitingBehind,
} from '../../../../operations/src';
import {
  hasHandlers,
  hasLatestOnlyKey,
  isReplacedTick,
  inboxSenderOf,
  isAddressSubject,
  isSkipReason,
  type ReceiverState,
} from '../../../../queue/src';
import { handlerHref, messageHref, messagesHref, receiverHref, withQuery } from '../view/links';
import { form, link, livePart, menu, type PageContent, type View } from '../view/view';
import { breakableName, durationText } from '../view/text';
import { contentView } from './content-view';
import { whyEndpointRefuses } from './endpoint-state';
import { errorCard } from './failure-view';
import { stateView } from './message-table';
import { explainDelivery, type Hindrances, orderingKeyText, deliveryBadgeState } from './message-words';
import { outputCard } from './output-view';
import { operationProgressSentence } from './operation-view';
import {
  addressSubjectOf,
  isAboutQueuedEmail,
  isQueuedEmail,
  queuedEmailHeadline,
  recipientsCard,
  withEmailNamed,
} from './queued-emails';
import { isTick, withTickNamed } from './ticks';
import { timelineView } from './timeline';
import type { EmailRecipients } from '../../email-recipients';

/** The data of one delivery's page. */
export interface MessageFacts {
  readonly delivery: DeliveryDetail;
  readonly hindrances: Hindrances;
  /** The later deliveries of its ordering key that would expire after a cancel. */
  readonly behind?: WaitingBehind;
  readonly recipients?: EmailRecipients | undefined;
  readonly receiverState?: ReceiverState | undefined;
  /** The display name of the delivery's receiver or handler. */
  readonly name: string;
  /** The paused channel or receiver that keeps the delivery from being sent. */
  readonly paused: { readonly channel: string; readonly lane: string | null; readonly name: string } | undefined;
  /** The bulk operations that changed the delivery. */
  readonly operations: readonly Operation[];
}

/** Renders the page of one delivery: its attempts, and the state of its message at each receiver. */
export function messagePage(view: View, facts: MessageFacts): PageContent {
  const { delivery, name, paused, operations, hindrances } = facts;
  const all = delivery.message?.deliveries ?? [];
  const explanation = explainDelivery(delivery, name, paused?.name, view.clock.now, hindrances);
  const { tone, label } = deliveryBadgeState({ ...delivery, nextAttemptAt: null }, hindrances);
  // The page of a handler's delivery is about that run, regardless of what else its event caused.
  const isAlone = all.length <= 1 || hasHandlers(delivery.channel);
  const title = isAlone
    ? ((paused ? undefined : queuedEmailHeadline(delivery, view.clock.now)) ?? explanation.headline)
    : [reachHeadline(all)];
  const named = withEmailNamed(withTickNamed(delivery));
  const about = [named.title, named.subject, named.customer].filter((each) => typeof each === 'string');
  const refusal = whyEndpointRefuses(facts.receiverState);
  const sentences = refusal ? [...explanation.details, ` ${refusal}`] : explanation.details;
  const details = sentences.length > 0 && view.clock.sentence(sentences);
  const history = [
    timelineView(view, delivery),
    operations.map(
      (each) =>
        html`<p class="dim">${view.clock.sentence([`${each.actor}: `, ...operationProgressSentence(view, each)])}</p>`,
    ),
  ];
  const top = heading({
    above: html`${link(view, 'messages', 'Deliveries')}${about.map((each) => html` / <bdi>${each}</bdi>`)}`,
    title: view.clock.sentence(title),
    ...(isAlone && {
      badge: badge(tone, label),
      details: [details, view.canAct && delivery.status === 'succeeded' && whyCannotRunAgain(delivery)],
      actions: deliveryButtons(view, facts),
    }),
    isLive: true,
  });
  const attempts = isAlone
    ? card({ title: 'What happened' }, history)
    : card(
        {
          title: view.clock.sentence(explanation.headline),
          beside: html`<div class="buttons">${deliveryButtons(view, facts)}</div>`,
        },
        details && html`<p class="dim">${details}</p>`,
        history,
      );
  const siblings = livePart(
    'deliveries',
    all.length > 1 &&
      card(
        { title: isAlone ? 'All deliveries of this event' : 'Deliveries', isFlush: true },
        deliveryTable(view, all, facts),
      ),
  );
  return {
    title: view.clock.plainSentence(title),
    nav: 'messages',
    refresh: [delivery, ...all].some(({ status }) => status === 'pending') ? 2_000 : 5_000,
    main: html`${top}
      ${!hasHandlers(delivery.channel) && siblings}
      <div class="with-aside">
        <div class="stack">${facts.recipients && recipientsCard(facts.recipients)} ${livePart('error', errorCard(view, delivery))} ${livePart('output', outputCard(delivery))} ${livePart('attempts', attempts)} ${card({ title: 'Content' }, contentView(view, delivery))}</div>
        ${card({ title: 'Details' }, livePart('details', factList(detailFacts(view, facts))))}
      </div>
      ${hasHandlers(delivery.channel) && siblings}`,
  };
}

/** The display name of a delivery's handler or receiver. */
const receiverDisplayName = ({ receiver, destination }: MessageDelivery): string =>
  handlerOf({ ...receiver, destination }) ?? (receiver.lane === null ? (destination ?? receiver.name) : receiver.name);

/** Whether a delivery succeeded and was not skipped. */
const hasArrived = ({ status, lastError }: MessageDelivery): boolean =>
  status === 'succeeded' && !isSkipReason(lastError);

/**
 * The headline that says how many receivers have a message. A receiver has it if any delivery to it arrived, even if a
 * later one failed.
 */
function reachHeadline(all: readonly MessageDelivery[]): string {
  const receiverKey = (delivery: MessageDelivery): string =>
    JSON.stringify([delivery.receiver.channel, delivery.receiver.lane ?? receiverDisplayName(delivery)]);
  const reached = new Set(all.filter(hasArrived).map(receiverKey)).size;
  const receivers = new Set(all.map(receiverKey)).size;
  const [first] = all;
  if (first && receivers === 1) {
    return `${receiverDisplayName(first)} ${reached === 1 ? 'received' : 'has not received'} this delivery`;
  }
  const filtered = all.filter((each) => each.isLatest && wasFiltered(each)).length;
  return `Delivered to ${reached} of ${receivers} receivers${filtered > 0 ? `, and filtered for ${filtered}` : ''}`;
}

/** Renders the table of all deliveries of a message, and marks the one that the page is about. */
function deliveryTable(view: View, all: readonly MessageDelivery[], { delivery, hindrances }: MessageFacts): Html {
  const ofHandlers = all.every(({ receiver }) => hasHandlers(receiver.channel));
  return table(
    'Deliveries',
    [
      { label: ofHandlers ? 'Handler' : 'Receiver', kind: 'main' },
      { label: 'Status', kind: 'status' },
      ...(ofHandlers ? [] : [{ label: 'Channel' }]),
      { label: 'Attempts', kind: 'number' },
      { label: 'Ended', kind: 'fit', isLabelled: true },
    ],
    all.map((each) => {
      const name = breakableName(receiverDisplayName(each));
      return {
        cells: [
          html`${each.isDeleted ? name : link(view, messageHref(each.id), name)}
          ${!each.isLatest && html`<small>${hasHandlers(each.receiver.channel) ? 'Replayed later' : 'Sent again later'}</small>`} ${each.id === delivery.id && html`<small>Shown ${hasHandlers(delivery.channel) ? 'above' : 'below'}</small>`}`,
          stateView(view, deliveryBadgeState(each, hindrances)),
          ...(ofHandlers ? [] : [html`<span class="dim">${each.receiver.channel}</span>`]),
          each.attempts,
          each.settledAt && view.clock.timeWithSeconds(each.settledAt),
        ],
        ...(each.id === delivery.id && { attributes: html`aria-current="true"` }),
      };
    }),
  );
}

/** Explains why a handler's delivery can't be run again. Undefined if it can, or if it is not a handler's. */
function whyCannotRunAgain(delivery: DeliveryDetail): string | undefined {
  if (!hasHandlers(delivery.channel)) return undefined;
  if (isTick(delivery)) {
    return 'A scheduled run can’t be repeated, but you can start an extra one for the current time.';
  }
  if (isQueuedEmail(delivery)) return 'The email was deleted, so it can’t be sent again.';
  if (inboxSenderOf(delivery.destination) !== undefined) return 'A message of the inbox can’t be replayed.';
  return hasLatestOnlyKey(delivery)
    ? 'With latestOnly, an event can’t be replayed: it could replace a newer one.'
    : undefined;
}

/** Renders the button that repeats a handler's ended delivery, or starts an extra run of its schedule. */
function runAgainButton(view: View, { delivery, name }: MessageFacts): HtmlValue {
  const { id, channel } = delivery;
  if (!view.canAct || !hasHandlers(channel)) return false;
  if (isTick(delivery)) {
    const here = handlerHref({ channel, name });
    return form({ ...view, here }, 'run-now', { channel, handler: name }, html`<button>Run now</button>`);
  }
  return (
    !whyCannotRunAgain(delivery) &&
    html`<a class="button" href="${view.root}${withQuery('run-again', { id })}">Run again</a>`
  );
}

/** Renders the action buttons that fit a delivery's state, such as retry, cancel or resume. */
function deliveryButtons(view: View, facts: MessageFacts): HtmlValue[] {
  const { delivery, paused } = facts;
  const { id, status, orderingKey, blockedBy, inFlight } = delivery;
  const ofHandler = hasHandlers(delivery.channel);
  const cancel =
    (status === 'pending' || status === 'failed') &&
    (orderingKey === null
      ? form(view, 'cancel', { id }, html`<button class="danger">Cancel</button>`)
      : orderedCancelMenu(view, facts));
  if (whyEndpointRefuses(facts.receiverState)) return [cancel];
  if (delivery.dedupeKeyTakenBy && status !== 'succeeded') {
    const newer = `${view.root}${messageHref(delivery.dedupeKeyTakenBy)}`;
    return [html`<a class="button" href="${newer}">See the newer one</a>`, cancel];
  }
  if (isReplacedTick(delivery)) return [runAgainButton(view, facts), cancel];
  if (status === 'failed' || (status === 'cancelled' && orderingKey === null)) {
    return [form(view, 'retry', { id }, html`<button class="key">Retry now</button>`), cancel];
  }
  if (status !== 'pending') return [runAgainButton(view, facts)];
  if (inFlight) return [cancel];
  if (blockedBy) {
    const unblockButton =
      blockedBy.status === 'failed'
        ? form(view, 'retry', { id: blockedBy.id }, html`<button class="key">Retry the earlier one</button>`)
        : form(view, 'send-now', { id: blockedBy.id }, html`<button class="key">Try the earlier one now</button>`);
    return [unblockButton, html`<a class="button" href="${view.root}${messageHref(blockedBy.id)}">See it</a>`, cancel];
  }
  if (paused) {
    const { channel, lane, name } = paused;
    return [form(view, 'resume', { channel, lane }, html`<button class="key">Resume ${name}</button>`), cancel];
  }
  return [
    form(view, 'send-now', { id }, html`<button class="key">${ofHandler ? 'Run now' : 'Try it now'}</button>`),
    cancel,
  ];
}

/** Renders the menu that confirms the cancel of a delivery with an ordering key. */
function orderedCancelMenu(view: View, { delivery, behind = {} }: MessageFacts): HtmlValue {
  const warning = expiryWarning(behind);
  const plainChoice = { value: 'false', label: 'Cancel it' };
  return menu(view, {
    label: 'Cancel',
    action: 'cancel',
    fields: { id: delivery.id },
    explanation: [cancelExplanation(delivery), warning].filter(Boolean).join(' '),
    name: 'restartAgeBehind',
    choices: warning ? [{ value: 'true', label: 'Cancel it, and restart their age' }, plainChoice] : [plainChoice],
  });
}

/** Explains what cancelling a delivery means for its ordering key. */
function cancelExplanation(delivery: DeliveryDetail): string {
  if (hasLatestOnlyKey(delivery)) return 'It cannot be retried afterwards, and no older event of its key runs instead.';
  const goes = hasHandlers(delivery.channel) ? 'runs' : 'goes out';
  const retried = hasHandlers(delivery.channel) ? 'retried' : 'sent';
  const canRunAgain = hasHandlers(delivery.channel) && whyCannotRunAgain(delivery) === undefined;
  const afterwards = canRunAgain
    ? 'This one loses its place, but “Run again” can then queue its event behind the others.'
    : `This one cannot be ${retried} afterwards.`;
  return `The next delivery of ${orderingKeyText(delivery)} ${goes} instead. ${afterwards}`;
}

/** The rows of the card "Details" about a handler's run: when, how long and in which process. */
function runFacts(
  view: View,
  { delivery: { channel, startedAt, waitedMs, durationMs, process }, name }: MessageFacts,
): Fact[] {
  return [
    ['Handler', link(view, handlerHref({ channel, name }), name)],
    ['Started', startedAt && view.clock.timeWithSeconds(startedAt)],
    ['Waited when due', typeof waitedMs === 'number' && durationText(waitedMs)],
    ['Took', typeof durationMs === 'number' && durationText(durationMs)],
    ['Process', process && link(view, 'processes', process)],
  ];
}

/** The rows of the card "Details" about a delivery's receiver, destination and channel. */
function receiverFacts(view: View, { delivery: { channel, lane, destination }, name }: MessageFacts): Fact[] {
  // A destination that only repeats the id of its receiver says nothing new.
  const repeatsLane = lane !== null && name !== lane && destination.includes(lane);
  return [
    ['Receiver', lane !== null && link(view, receiverHref({ channel, lane }), name)],
    ['To', !repeatsLane && link(view, messagesHref({ channel, destination }), destination)],
    ['Channel', link(view, receiverHref({ channel, lane: null }), channel)],
  ];
}

/** The rows of a delivery's card "Details". Each value links to the deliveries that share it. */
function detailFacts(view: View, facts: MessageFacts): Fact[] {
  const { delivery } = facts;
  const { id, eventId, event, channel, orderingKey, lastError, deadline, recipient, message } = delivery;
  const all = (text: string, conditions: DeliveryConditions): Html => link(view, messagesHref(conditions), text);
  const searchLink = (q: string | null | undefined, label = q): HtmlValue =>
    q && link(view, withQuery('search', { q }), label);
  const customers =
    view.canSeePayload && !isAboutQueuedEmail(delivery)
      ? searchableRecipientValues(recipient).filter(([, value]) => value !== delivery.customer)
      : [];
  return [
    ...(hasHandlers(channel) ? runFacts(view, facts) : []),
    ['Priority', delivery.priority?.toString()],
    [isQueuedEmail(delivery) ? 'Group' : 'Customer', searchLink(delivery.customer)],
    ['Event type', !isTick(delivery) && searchLink(delivery.title, emailEventTitle(delivery.title))],
    ['Subject', !isTick(delivery) && !isAddressSubject(delivery.subject ?? '') && searchLink(delivery.subject)],
    ['Recipient', searchLink(addressSubjectOf(delivery), 'All emails to this address')],
    ['Key', searchLink(message?.key)],
    ...(hasHandlers(channel) ? [] : receiverFacts(view, facts)),
    ...customers.map(([key, value]): Fact => [key, all(value, { customer: value })]),
    ['Ordering key', orderingKey !== null && !isTick(delivery) && all(orderingKey, { channel, orderingKey })],
    [
      wasFiltered(delivery) ? 'Reason' : 'Last error',
      lastError !== null && all(lastError, { channel, error: lastError }),
    ],
    [hasHandlers(channel) ? 'Run before' : 'Send before', deadline && !isTick(delivery) && view.clock.time(deadline)],
    ['Message id', message && message.id !== id && html`<code>${message.id}</code>`],
    [
      'Event id',
      event && eventId !== message?.id && link(view, messagesHref({ eventId }), html`<code>${eventId}</code>`),
    ],
    ['Delivery id', html`<code>${id}</code>`],
  ];
}

/** The recipient's values that can be searched, such as `['accountId', 'cus_1639']`. */
function searchableRecipientValues(recipient: unknown): [string, string][] {
  const values = typeof recipient === 'object' && recipient !== null ? recipient : { Recipient: recipient };
  return Object.entries(values)
    .filter(([, value]) => typeof value === 'string' || typeof value === 'number')
    .slice(0, 8)
    .map(([name, value]) => [name, String(value)]);
}
