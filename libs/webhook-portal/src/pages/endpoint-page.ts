import { card, heading, html, type Html, type HtmlValue, tabs } from '../../../pages/src';
import type {
  CatalogEntry,
  EndpointAttempt,
  EndpointSummary,
  MessageSummary,
  Recovery,
  WebhookAttempt,
  WebhookPage,
} from '../../../webhooks/src';
import { endpointAttempts } from './attempts';
import { diagnosis, resultBadge } from './causes';
import { conditionBadge, conditionNotice } from './condition';
import { subscribedTypes, endpointUrl } from './endpoints-page';
import { endpointName, endpointTitle } from './names';
import { blockingCard } from './order';
import { missedNotice, recoveryNotice, throttlingNotice, unsubscribedNotice } from './recovery';
import { overlapText } from './rotate-page';
import { performanceCard, type Performance } from './statistics';
import { button, form, joined, live, liveStatus, notice, type Page, paragraph, type View } from './view';

/** The data that the page of one endpoint shows. */
export interface EndpointView extends Performance {
  readonly endpoint: EndpointSummary;
  readonly attempts: WebhookPage<EndpointAttempt>;
  readonly onlyFailed: boolean;
  /** Whether the list of attempts is a later page, so that newer attempts exist. */
  readonly isOlder: boolean;
  readonly catalog: readonly CatalogEntry[];
  /** The test that the visitor has sent: its attempt, or whether the page still waits for that. */
  readonly test: WebhookAttempt | 'pending' | 'not_sent' | 'interrupted' | undefined;
  /** The latest sending of all messages that the endpoint has missed. */
  readonly recovery: Recovery | undefined;
  /** How many messages aren't sent, if the visitor has just changed the subscription. */
  readonly unsubscribed: number;
  /** The messages for which others wait. Undefined unless the endpoint is ordered. */
  readonly blocking: WebhookPage<MessageSummary> | undefined;
}

export function endpointPage(view: View, data: EndpointView): Page {
  const { t, root } = view;
  const { endpoint, test, recovery, blocking } = data;
  const isSending = recovery?.state === 'sending';
  const top = heading({
    above: html`<a href="${root}endpoints">${t('endpoints')}</a>`,
    title: endpointName(endpointTitle(endpoint)),
    badge: conditionBadge(view, endpoint),
    details: [endpointUrl(view, endpoint), settingsSummary(view, endpoint)],
    actions: view.canManage && endpointButtons(view, endpoint, data.catalog),
    isLive: true,
  });
  const notices = liveStatus(
    'notices',
    testNotice(view, test),
    unsubscribedNotice(view, data.unsubscribed),
    conditionNotice(view, endpoint, typeof test === 'object'),
    recoveryNotice(view, endpoint, recovery),
    throttlingNotice(view, endpoint),
    !isSending && missedNotice(view, endpoint),
  );
  const isUnused = endpoint.condition.label === 'nothing_sent';
  const body = html`${top}${notices}${live('blocking', blocking && blockingCard(view, endpoint, blocking))}
  ${live('performance', !isUnused && performanceCard(view, endpoint, data))}${live('attempts', attemptsCard(view, data, notices))}`;
  return { title: endpointTitle(endpoint), nav: 'endpoints', body, isWaiting: test === 'pending' || isSending };
}

/** Summarizes the settings of an endpoint in one line, for its heading. */
function settingsSummary(view: View, endpoint: EndpointSummary): Html {
  const { t } = view;
  const { ordered, perSecond, headerNames } = endpoint;
  const all = [
    subscribedTypes(view, endpoint, 8),
    ordered && t('inOrder'),
    perSecond !== undefined && t('perSecondLimit', { count: perSecond }),
    headerNames.length > 0 && t('headerNames', { names: headerNames.join(', ') }),
    overlapText(view, endpoint),
  ];
  return joined(all, ' · ');
}

/** Renders the buttons that test, edit and disable an endpoint, and rotate its secret. */
function endpointButtons(view: View, { id, status }: EndpointSummary, catalog: readonly CatalogEntry[]): HtmlValue {
  const { t, root } = view;
  const path = `endpoints/${id}`;
  const types = html`<select id="type" name="type" aria-label="${t('testEvent')}">
    <option>webhook.test</option>
    ${catalog.filter(({ deprecated }) => !deprecated).map(({ type }) => html`<option>${type}</option>`)}
  </select>`;
  const test = html`<div class="joined">
    ${catalog.length > 0 && types}<button title="${t('testHint')}">${t('sendTest')}</button>
  </div>`;
  return [
    status === 'enabled' && form(view, `${path}/test`, test),
    html`<a class="button" href="${root}${path}/edit">${t('edit')}</a>`,
    html`<a class="button" href="${root}${path}/rotate">${t('rotateSecret')}</a>`,
    status === 'enabled' && button(view, `${path}/disable`, t('disable')),
  ];
}

/** Renders the result of the test that the visitor has sent, or says that it is pending. */
function testNotice(view: View, test: EndpointView['test']): HtmlValue {
  const { t } = view;
  if (test === undefined) return false;
  if (test === 'pending') return notice({ tone: 'info', title: t('testPending') });
  if (test === 'not_sent') return notice({ tone: 'warn', title: t('testNotSent') });
  if (test === 'interrupted') return notice({ tone: 'warn', title: t('testInterrupted', { name: view.name }) });
  if (!test.accepted) return notice({ tone: 'bad', title: t('testFailed') }, diagnosis(view, test));
  const duration = test.duration !== undefined && view.times.duration(test.duration);
  return notice({ tone: 'good', title: t('testAccepted') }, paragraph(html`${resultBadge(view, test)} ${duration}`));
}

function attemptsCard(
  view: View,
  { attempts: { items, next }, onlyFailed, isOlder, endpoint }: EndpointView,
  notices: Html,
): Html {
  const { t, root } = view;
  const path = `${root}endpoints/${endpoint.id}`;
  const choice = tabs(t.plain('attempts'), [
    { label: t('all'), href: path, isCurrent: !onlyFailed },
    { label: t('onlyFailed'), href: `${path}?failed=1`, isCurrent: onlyFailed },
  ]);
  const noFailuresName = next || isOlder ? 'noneAmongAttempts' : 'noFailedAttempts';
  const none = t(onlyFailed ? noFailuresName : 'noAttempts');
  const links = [
    isOlder && html`<a href="${path}${onlyFailed && '?failed=1'}">${t('newest')}</a>`,
    next && html`<a href="${path}?before=${next}${onlyFailed && '&failed=1'}">${t('older')}</a>`,
  ];
  return card(
    { title: t('attempts'), beside: choice, isFlush: true },
    items.length > 0 ? endpointAttempts(view, endpoint, items, notices) : html`<p class="dim">${none}</p>`,
    links.some(Boolean) && html`<footer>${links}</footer>`,
  );
}
