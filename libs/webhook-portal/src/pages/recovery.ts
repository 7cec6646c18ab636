import { html, type Html, type HtmlValue } from '../../../pages/src';
import { hourMs } from '../../../utils/src';
import type { EndpointCondition, EndpointSummary, Recovery, WebhookEndpoint } from '../../../webhooks/src';
import { diagnosis, isResolved } from './causes';
import { button, hiddenField, joined, notice, paragraph, querySuffix, time, type View } from './view';

/** The address of the list of an endpoint's missed messages, or of those in one state. */
export const missedUrl = ({ root }: View, endpointId: string, state?: 'waiting' | 'failed'): string =>
  `${root}endpoints/${endpointId}/missed${querySuffix({ state })}`;

/**
 * Says how many messages are waiting and have failed.
 *
 * @param endpointId if it is given, each number links to its list
 */
export function missedText(
  view: View,
  { waiting, failed, capped }: Pick<EndpointCondition, 'waiting' | 'failed' | 'capped'>,
  endpointId?: string,
): Html {
  const { t } = view;
  if (capped) return t('missedMany', { count: waiting + failed });
  const linked = (state: 'waiting' | 'failed', text: Html): Html =>
    endpointId === undefined ? text : html`<a href="${missedUrl(view, endpointId, state)}">${text}</a>`;
  const counts = [
    waiting > 0 && linked('waiting', t('waitingCount', { count: waiting })),
    failed > 0 && linked('failed', t('failedMessages', { count: failed })),
  ];
  return joined(counts, ' ');
}

/** Renders the notice that counts the messages that an endpoint has missed, with the link to the page that sends them. */
export function missedNotice(view: View, { id, status, condition }: EndpointSummary): HtmlValue {
  const { t, canManage } = view;
  const { missed, failed } = condition;
  const waiting = missed - failed;
  // A long backlog that is on its way reaches the cap too.
  const capped = condition.capped && missed >= condition.waiting;
  if (missed === 0 || status === 'disabled') return false;
  const actions = canManage && html`<a class="button key" href="${missedUrl(view, id)}">${t('openMissed')}</a>`;
  return notice(
    { tone: 'info', title: missedText(view, { waiting, failed, capped }, id), actions },
    paragraph(joined([waiting > 0 && t('waitingText'), failed > 0 && t('failedMessagesText')], ' ')),
  );
}

/** Renders the notice that says why messages wait at an endpoint that has asked to slow down, and is otherwise well. */
export function throttlingNotice({ t }: View, { condition }: EndpointSummary): HtmlValue {
  const { label, waiting, throttling } = condition;
  const isWell = label === 'working' || label === 'unconfirmed';
  return throttling && isWell && waiting > 0 && notice({ tone: 'info', title: t('waitingForRate') });
}

/** Renders the notice that counts the messages that an endpoint doesn't get because it has unsubscribed. */
export const unsubscribedNotice = ({ t }: View, count: number): HtmlValue =>
  count > 0 && notice({ tone: 'info', title: t('unsubscribedCount', { count }) }, paragraph(t('unsubscribedAdvice')));

/** Renders the progress of sending an endpoint's missed messages, and then the result for an hour. */
export function recoveryNotice(view: View, endpoint: WebhookEndpoint, recovery: Recovery | undefined): HtmlValue {
  if (!recovery || (recovery.endedAt && Date.now() - recovery.endedAt.getTime() > hourMs)) return false;
  const { t, canManage } = view;
  const { state, count, accepted, left, startedAt, endedAt } = recovery;
  if (state === 'sending') {
    const title = t('recovering', { count });
    const bar = html`<progress max="${count}" value="${count - left}" aria-label="${title}"></progress>`;
    const which = hiddenField('startedAt', startedAt.toISOString());
    const actions = canManage && button(view, `endpoints/${endpoint.id}/stop`, t('stopRecovery'), '', which);
    const hint = canManage && html`<p class="hint">${t('stopHint')}</p>`;
    return notice({ tone: 'info', title, actions }, bar, paragraph(recoveryCounts(view, recovery)), hint);
  }
  const ended = endedAt && html` <span class="dim">${time(view, endedAt)}</span>`;
  if (accepted === count) return notice({ tone: 'good', title: [t('recovered', { count }), ended] });
  const lastFailure = recovery.lastFailure && !isResolved(recovery.lastFailure, endpoint) && recovery.lastFailure;
  return notice(
    { tone: 'warn', title: [t(state === 'stopped' ? 'recoveryStopped' : 'recoveredPartly'), ended] },
    paragraph(recoveryCounts(view, recovery)),
    lastFailure && diagnosis(view, lastFailure),
    state === 'stopped' && lastFailure && paragraph(t('recoveryAdvice')),
  );
}

/** Lists how many messages of a recovery were accepted, have failed, are left and were skipped. */
const recoveryCounts = ({ t }: View, { accepted, failed, left, skipped }: Recovery): Html =>
  joined([
    t('accepted', { count: accepted }),
    failed > 0 && t('failedCount', { count: failed }),
    left > 0 && t('leftCount', { count: left }),
    skipped > 0 && t('skippedCount', { count: skipped }),
  ]);
