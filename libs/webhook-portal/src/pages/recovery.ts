import { html, type Html, type HtmlValue } from '../../../pages/src';
import { hourMs } from '../../../utils/src';
import type { EndpointCondition, EndpointSummary, Recovery } from '../../../webhooks/src';
import { diagnosis } from './causes';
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
  const { label, waiting, failed, throttling } = condition;
  // An endpoint that is behind gets its messages as fast as it can already.
  if (waiting + failed === 0 || status === 'disabled' || (label === 'behind' && failed === 0)) return false;
  // With the other labels, messages also wait for their backoff.
  const waitsForRate = throttling && ['working', 'unconfirmed', 'behind'].includes(label);
  const waitingText = t(waitsForRate ? 'waitingForRate' : 'waitingText');
  const actions = canManage && html`<a class="button key" href="${missedUrl(view, id)}">${t('openMissed')}</a>`;
  return notice(
    { tone: 'info', title: missedText(view, condition, id), actions },
    paragraph(joined([waiting > 0 && waitingText, failed > 0 && t('failedMessagesText')], ' ')),
  );
}

/** Renders the progress of sending an endpoint's missed messages, and then the result for an hour. */
export function recoveryNotice(view: View, endpointId: string, recovery: Recovery | undefined): HtmlValue {
  if (!recovery || (recovery.endedAt && Date.now() - recovery.endedAt.getTime() > hourMs)) return false;
  const { t, canManage } = view;
  const { state, count, accepted, left, lastFailure, startedAt, endedAt } = recovery;
  if (state === 'sending') {
    const title = t('recovering', { count });
    const bar = html`<progress max="${count}" value="${count - left}" aria-label="${title}"></progress>`;
    const which = hiddenField('startedAt', startedAt.toISOString());
    const actions = canManage && button(view, `endpoints/${endpointId}/stop`, t('stopRecovery'), '', which);
    const hint = canManage && html`<p class="hint">${t('stopHint')}</p>`;
    return notice({ tone: 'info', title, actions }, bar, paragraph(recoveryCounts(view, recovery)), hint);
  }
  const ended = endedAt && html` <span class="dim">${time(view, endedAt)}</span>`;
  if (accepted === count) return notice({ tone: 'good', title: [t('recovered', { count }), ended] });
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
