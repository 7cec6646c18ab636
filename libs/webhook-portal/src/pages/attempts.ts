import { badge, type Column, html, type Html, type HtmlValue, raw, table, type Tone } from '../../../pages/src';
import type {
  EndpointAttempt,
  MessageAtEndpoint,
  MessageState,
  WebhookAttempt,
  WebhookEndpoint,
} from '../../../webhooks/src';
import type { PlainPhraseName } from '../texts/phrases';
import { adviceText, isResolved, responseDetails, requestHeadersDetail, resultBadge } from './causes';
import { messageLink } from './names';
import { isolatedText, time, type View } from './view';

/**
 * Renders the table of an endpoint's attempts, each with a link to its message.
 *
 * @param notices the notices above the table, whose advice it doesn't repeat
 */
export function endpointAttempts(
  view: View,
  endpoint: WebhookEndpoint,
  attempts: readonly EndpointAttempt[],
  notices: Html,
): Html {
  const { t } = view;
  const advice = adviceOnce(view, endpoint, attempts, notices);
  const rows = attempts.map((attempt, at) => {
    const { messageId, type, subject } = attempt;
    const message = html`${messageLink(view, messageId, type, endpoint.format === undefined ? undefined : endpoint.id)}
    ${subject !== undefined && html`<span class="dim">${isolatedText(subject)}</span>`}`;
    return { cells: [message, ...outcomeCells(view, attempt, advice[at], false), timeCell(view, attempt)] };
  });
  const columns: Column[] = [
    { label: t.plain('type'), kind: 'main' },
    ...outcomeColumns(view),
    { label: t.plain('time'), kind: 'fit' },
  ];
  return html`<div class="attempts">${table(t.plain('attempts'), columns, rows)}</div>`;
}

/** Renders the table of a message's attempts at one endpoint. The details of the newest are open. */
export function messageAttempts(view: View, endpoint: WebhookEndpoint, attempts: readonly WebhookAttempt[]): Html {
  const { t } = view;
  const advice = adviceOnce(view, endpoint, attempts);
  const rows = attempts.map((attempt, at) => ({
    cells: [timeCell(view, attempt), ...outcomeCells(view, attempt, advice[at], at === 0)],
  }));
  const columns: Column[] = [{ label: t.plain('time'), kind: 'main' }, ...outcomeColumns(view)];
  return html`<div class="attempts">${table(t.plain('attempts'), columns, rows)}</div>`;
}

/** Returns the advice for each attempt. It is undefined if none is needed, or an earlier row or `above` gives it. */
function adviceOnce(
  view: View,
  endpoint: WebhookEndpoint,
  attempts: readonly WebhookAttempt[],
  above?: Html,
): (Html | undefined)[] {
  let given = above?.toString() ?? '';
  return attempts.map((attempt) => {
    const advice = attempt.accepted || isResolved(attempt, endpoint) ? undefined : adviceText(view, attempt);
    if (advice === undefined || given.includes(advice.toString())) return undefined;
    given += advice.toString();
    return advice;
  });
}

/** The columns that both tables of attempts share: result, details and duration. */
const outcomeColumns = ({ t }: View): Column[] => [
  { label: t.plain('result'), kind: 'status' },
  { label: t.plain('details') },
  { label: t.plain('duration'), kind: 'number', isLabelled: false },
];

/** The cells with the result, the details and the duration of an attempt. */
const outcomeCells = (view: View, attempt: WebhookAttempt, advice: Html | undefined, isOpen: boolean): HtmlValue[] => [
  resultBadge(view, attempt),
  !attempt.accepted && failureDetails(view, attempt, advice, isOpen),
  attempt.duration !== undefined && view.times.duration(attempt.duration),
];

/** The cell with the time of an attempt, and a note if it was started manually. */
const timeCell = (view: View, { at, manual }: WebhookAttempt): Html =>
  html`${time(view, at, 'exact')}${manual && html`<small>${view.t('byHand')}</small>`}`;

/** Renders the advice for a failed attempt, or else a label. It expands to the response and the request headers. */
function failureDetails(view: View, attempt: WebhookAttempt, advice: Html | undefined, isOpen: boolean): HtmlValue {
  const evidence = [...responseDetails(view, attempt), requestHeadersDetail(view, attempt)].filter(Boolean);
  if (evidence.length === 0) return advice && html`<span class="why">${advice}</span>`;
  return html`<details class="why" ${isOpen && raw('open')}>
    <summary>${advice ?? view.t('details')}</summary>
    ${evidence}
  </details>`;
}

/** The color and the text of the badge for each state of a message. */
export const stateBadges: Record<MessageState, readonly [Tone, PlainPhraseName]> = {
  waiting: ['warn', 'waitingState'],
  accepted: ['good', 'acceptedState'],
  failed: ['bad', 'failedState'],
  not_sent: ['plain', 'notSentState'],
};

export function stateBadge({ t }: View, { state, skipped, filtered }: MessageAtEndpoint): Html {
  const [tone, name] = stateBadges[state];
  if (filtered && state === 'not_sent') return badge(tone, t('filtered'));
  return badge(tone, t(skipped ? 'skipped' : name));
}
