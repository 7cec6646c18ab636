import { badge, heading, html, type Html, type Tone } from '../../../../pages/src';
import {
  checksOmitted,
  explain,
  type PauseView,
  type Severity,
  type Situation,
  type SituationAction,
} from '../../../../operations/src';
import { handlersChannel, hasHandlers } from '../../../../queue/src';
import { type Sentence, upcomingTime } from '../view/clock';
import {
  askingAction,
  failingReceiversHref,
  handlerHref,
  messagesHref,
  receiverConditions,
  conditionsToQuery,
  confirmHref,
  receiverHref,
  waitingConditions,
} from '../view/links';
import { foldedRows, form, link, livePart, menu, type View } from '../view/view';
import { channelText, deliveriesText } from '../view/text';

/** The durations over which an operator can spread a bulk operation or replay. */
export const spreadChoices = [
  { value: '10m', label: 'Over 10 minutes' },
  { value: '1h', label: 'Over an hour' },
  { value: '', label: 'As fast as possible' },
] as const;

export const pauseDurationChoices = [
  { value: '15m', label: 'For 15 minutes' },
  { value: '2h', label: 'For 2 hours' },
  { value: '8h', label: 'For 8 hours' },
  { value: '', label: 'Until you resume it' },
] as const;

const severityLabels: Readonly<Record<Severity, string>> = {
  critical: 'Critical',
  warning: 'Warning',
  note: 'Note',
  ok: 'Healthy',
};

/**
 * Returns the colour of a problem. Red is for what needs action now, so a warning is amber if its cause has ended, or
 * if no work is late yet.
 */
export function situationTone({ severity, kind, harm, error, isOver }: Situation): Tone {
  if (severity !== 'warning') return ({ critical: 'bad', note: 'plain', ok: 'good' } as const)[severity];
  const canWait = kind === 'answers_again' || (kind === 'behind' && !harm) || error === checksOmitted;
  return isOver || canWait ? 'warn' : 'bad';
}

/** Returns the label of a problem's badge. An amber warning has its own, so that colour alone tells nothing. */
export function severityLabel(situation: Situation): string {
  if (situationTone(situation) !== 'warn') return severityLabels[situation.severity];
  return situation.isOver ? 'Follow up' : 'Watch';
}

function severityBadge(situation: Situation): Html {
  if (situation.kind === 'nothing_yet') return badge('plain', 'Ready');
  if (situation.retries) return badge('warn', 'Retrying');
  return badge(situationTone(situation), severityLabel(situation));
}

/** Maximum number of problems that are visible below the worst one. The others open with a click. */
const maxVisibleFurtherProblems = 4;

/** Renders the worst problem with its actions, and a line for each other problem. */
export function situationView(view: View, situation: Situation): Html {
  const { headline, details } = explain(situation);
  const { further } = situation;
  const href = (situation.receiver ?? situation.handler) ? problemHref(situation) : undefined;
  const title = view.clock.sentence(headline);
  const lines = further.map((each) => furtherProblemLine(view, each));
  return html`<section class="card situation">
    ${heading({
      above: severityBadge(situation),
      title: href === undefined ? title : link(view, href, title),
      details: [details, nextAttemptSentence(situation)].map((text) => text.length > 0 && view.clock.sentence(text)),
      actions: situation.retries
        ? html`<a class="button" href="${view.root}${messagesHref({ state: 'retrying' })}">See the retries</a>`
        : situation.actions.map((action, at) => situationButton(view, situation, action, at === 0)),
      isLive: true,
    })}
    ${livePart(
      'further',
      further.length > 0 &&
        html`<ul class="rows" aria-label="Other problems">
          ${foldedRows(lines, maxVisibleFurtherProblems)}
        </ul>`,
    )}
  </section>`;
}

/** Renders one line for a problem that is not the worst. */
function furtherProblemLine(view: View, situation: Situation): Html {
  const { headline, details } = explain(situation);
  const href = problemHref(situation);
  const text = view.clock.sentence(headline);
  const linksApart = selectsMoreThanCounted(situation) && href === problemListHref(situation);
  return html`<li>
    ${severityBadge(situation)}
    <span>${href === undefined || linksApart ? text : link(view, href, text)}. <span class="dim">${view.clock.sentence(details)}</span> ${linksApart && link(view, href, seeLabel(situation))}</span>
  </li>`;
}

/**
 * The conditions that select a problem's deliveries. What a channel sends without a lane is counted without the
 * deliveries in its lanes, which belong to customers.
 */
function problemConditions({ messages, kind, harm, handler, receiver, receivers }: Situation): Situation['messages'] {
  const isLaneless = receiver ? receiver.lane === null : harm === 'lost' && kind !== 'obstacle';
  if (!isLaneless || handler || (receivers?.count ?? 1) > 1 || messages?.channel === undefined) return messages;
  return { ...receiverConditions({ channel: messages.channel, lane: null }), ...messages };
}

/**
 * Whether a problem's conditions may select more deliveries than it counts. There is no condition for "stuck", "due,
 * also for a retry", "behind a retry" or "of these five handlers". Links then promise no number, and a bulk action
 * shows its own count first.
 */
function selectsMoreThanCounted({ messages, receiver, receivers, handler, kind, stuck }: Situation): boolean {
  if (messages === null || messages.ids || kind === 'recovered') return false;
  const isAboutOne = Boolean(receiver ?? handler);
  if (kind === 'stuck' || kind === 'receiver_rejects' || (kind === 'failed' && stuck)) return true;
  if (messages.status !== 'pending') return !isAboutOne && receivers !== null;
  if (kind === 'answers_again' && String(messages.state) !== 'retrying') return true;
  return !isAboutOne;
}

/** The URL of the list with all deliveries that a problem counts. The problem must have `messages`. */
function problemListHref(situation: Situation): string {
  const messages = problemConditions(situation)!;
  if (messages.status !== 'pending') return messagesHref(messages);
  // What waits behind stuck deliveries has no error.
  const { error: _error, ...all } = messages;
  return messagesHref({
    ...(situation.blocked ? all : messages),
    ...(selectsMoreThanCounted(situation) && waitingConditions),
  });
}

/** The URL of the page that shows a problem best: that of its handler, receiver or deliveries. */
function problemHref(situation: Situation): string | undefined {
  const { kind, actions, receiver, handler, channel, messages } = situation;
  // The receiver works again. What is left to do is in the list.
  if (kind === 'recovered') return problemListHref(situation);
  if (actions.includes('see_receivers')) return failingReceiversHref(channel);
  if (handler && channel) return handlerHref({ channel, name: handler });
  if (receiver) return receiverHref(receiver);
  if (messages) return problemListHref(situation);
  return channel === null ? undefined : receiverHref({ channel, lane: null });
}

/** Renders the button or menu for one action that a problem suggests. */
function situationButton(view: View, situation: Situation, action: SituationAction, isKey: boolean): Html | false {
  const { receiver, kind, waiting, failed, at } = situation;
  const messages = problemConditions(situation);
  const channel = receiver?.channel ?? situation.channel;
  const target = { channel, lane: receiver?.lane };
  const noun = hasHandlers(channel ?? '') ? 'handler' : 'receiver';
  const key = isKey && ' key';
  const goTo = (href: string, label: string): Html =>
    html`<a class="button${key}" href="${view.root}${href}">${label}</a>`;
  switch (action) {
    case 'reload':
      return html`<a class="button key" href="">Try again</a>`;
    case 'see':
      return messages !== null && goTo(problemListHref(situation), seeLabel(situation));
    case 'see_receiver':
      return receiver !== null && goTo(receiverHref(receiver), `See the ${noun}`);
    case 'see_receivers':
      return goTo(failingReceiversHref(situation.channel), `See the ${noun}s`);
    case 'send_one':
      return form(
        view,
        'send-now',
        target,
        html`<button class="${key}">${kind === 'most_fail' ? 'Try one each' : 'Try one now'}</button>`,
      );
    case 'send_all':
    case 'retry_all': {
      const isSend = action === 'send_all';
      const operation = isSend ? 'send' : 'retry';
      if (selectsMoreThanCounted(situation)) {
        return (
          view.canAct && goTo(confirmHref(operation, messages!), `${isSend ? sendAllLabel(channel) : 'Retry all'}…`)
        );
      }
      return menu(view, {
        label: isSend ? sendAllLabel(channel) : `Retry ${deliveriesText(failed)}`,
        isKey,
        action: askingAction('begin'),
        fields: { ...(messages && conditionsToQuery(messages)), asOf: at, kind: operation },
        explanation: bulkExplanation(isSend ? waiting : failed),
        name: 'over',
        choices: spreadChoices,
      });
    }
    case 'pause':
      return pauseMenu(view, target.channel!, target.lane ?? null, receiver?.name ?? channel!);
    case 'resume':
      return form(view, 'resume', target, html`<button class="${key}">Resume</button>`);
  }
}

export const sendAllLabel = (channel: string | null): string => (hasHandlers(channel ?? '') ? 'Run all' : 'Send all');

/** Explains how a bulk operation tries each receiver or handler before it sends the rest. */
export const probeExplanation =
  'Deliveries first go one at a time, and stop if they keep failing. ' +
  'The rest follow once one has succeeded or was itself rejected, such as with 400.';

/** The explanation in the menu of a bulk operation: how many deliveries it has, and that one is tried first. */
export const bulkExplanation = (count: number): string =>
  `${deliveriesText(count)}.${count > 1 ? ` ${probeExplanation}` : ''}`;

export const pauseSentence = ({ actor, reason, since, until }: PauseView): Sentence => [
  'Paused since ',
  since,
  ...(until ? [' until ', until] : []),
  actor === null ? ` (${reason}).` : ` by ${actor}.`,
];

/** Names what a pause would stop, to complete the sentence "Stops …". */
function pauseScopeText(channel: string, lane: string | null, name: string): string {
  if (channel === handlersChannel) return lane ?? 'all handlers except those of emails';
  if (hasHandlers(channel)) return lane ?? channelText(channel);
  return `sending ${lane === null ? channelText(channel) : `to ${name}`}`;
}

export const pauseMenu = (view: View, channel: string, lane: string | null, name: string): Html | false =>
  menu(view, {
    label: lane === null && hasHandlers(channel) ? `Pause ${channelText(channel)}` : 'Pause',
    action: 'pause',
    fields: { channel, lane },
    explanation: view.clock.sentence([`Stops ${pauseScopeText(channel, lane, name)}. Deliveries are kept and wait.`]),
    name: 'for',
    choices: pauseDurationChoices,
  });

/** The label of the link to a problem's deliveries. */
function seeLabel(situation: Situation): string {
  const { kind, failed, messages } = situation;
  if (selectsMoreThanCounted(situation)) return `See all that ${messages?.status === 'pending' ? 'wait' : 'failed'}`;
  if (messages?.status === 'pending') return 'See what waits';
  return failed > 0 && kind !== 'behind' ? 'See what failed' : 'See the deliveries';
}

/** Says when the next automatic attempt is, if one lies ahead. */
function nextAttemptSentence({ nextAttemptAt, at }: Situation): Sentence {
  return nextAttemptAt !== null && nextAttemptAt > at
    ? ['The next attempt is ', ...upcomingTime(nextAttemptAt), '.']
    : [];
}
