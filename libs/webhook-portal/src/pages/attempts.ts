import type {
  EndpointAttempt,
  MessageAtEndpoint,
  MessageState,
  WebhookAttempt,
  WebhookEndpoint,
} from 'nest-deliveries/webhooks';
import { badge, type Column, html, type Html, type HtmlValue, raw, table, type Tone } from '../../../pages/src';
import type { PlainPhraseName } from '../texts/phrases';
import { adviceOf, answerOf, requestOf, resultBadge } from './causes';
import { messageLink } from './names';
import { given, time, type View } from './view';

/** The attempts of an endpoint, each with its message. */
export function endpointAttempts(view: View, endpoint: WebhookEndpoint, attempts: readonly EndpointAttempt[]): Html {
  const { t } = view;
  const rows = attempts.map((attempt) => {
    const { messageId, type, subject } = attempt;
    const message = html`${messageLink(view, messageId, type, endpoint.format === undefined ? undefined : endpoint.id)}
    ${subject !== undefined && html`<span class="dim">${given(subject)}</span>`}`;
    return { cells: [message, ...outcomeOf(view, attempt, false), timeOf(view, attempt)] };
  });
  const columns: Column[] = [
    { label: t.plain('type'), kind: 'main' },
    ...outcomeColumns(view),
    { label: t.plain('time'), kind: 'fit' },
  ];
  return html`<div class="attempts">${table(t.plain('attempts'), columns, rows)}</div>`;
}

/** The attempts of a message at one endpoint. The details of the newest are open. */
export function messageAttempts(view: View, attempts: readonly WebhookAttempt[]): Html {
  const { t } = view;
  const rows = attempts.map((attempt, at) => ({
    cells: [timeOf(view, attempt), ...outcomeOf(view, attempt, at === 0)],
  }));
  const columns: Column[] = [{ label: t.plain('time'), kind: 'main' }, ...outcomeColumns(view)];
  return html`<div class="attempts">${table(t.plain('attempts'), columns, rows)}</div>`;
}

const outcomeColumns = ({ t }: View): Column[] => [
  { label: t.plain('result'), kind: 'status' },
  { label: t.plain('details') },
  { label: t.plain('duration'), kind: 'number', isLabelled: false },
];

const outcomeOf = (view: View, attempt: WebhookAttempt, isOpen: boolean): HtmlValue[] => [
  resultBadge(view, attempt),
  !attempt.accepted && detailsOf(view, attempt, isOpen),
  attempt.duration !== undefined && view.times.duration(attempt.duration),
];

const timeOf = (view: View, { at, manual }: WebhookAttempt): Html =>
  html`${time(view, at, 'exact')}${manual && html`<small>${view.t('byHand')}</small>`}`;

function detailsOf(view: View, attempt: WebhookAttempt, isOpen: boolean): Html {
  const evidence = [...answerOf(view, attempt), requestOf(view, attempt)].filter(Boolean);
  if (evidence.length === 0) return html`<span class="why">${adviceOf(view, attempt)}</span>`;
  return html`<details class="why" ${isOpen && raw('open')}>
    <summary>${adviceOf(view, attempt)}</summary>
    ${evidence}
  </details>`;
}

export const states: Record<MessageState, readonly [Tone, PlainPhraseName]> = {
  waiting: ['warn', 'waitingState'],
  accepted: ['good', 'acceptedState'],
  failed: ['bad', 'failedState'],
  not_sent: ['plain', 'notSentState'],
};

export function stateBadge({ t }: View, { state, skipped }: Pick<MessageAtEndpoint, 'state' | 'skipped'>): Html {
  const [tone, name] = states[state];
  return badge(tone, t(skipped ? 'skipped' : name));
}
