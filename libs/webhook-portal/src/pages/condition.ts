import { badge, html, type Html, type HtmlValue, type Tone } from '../../../pages/src';
import type { EndpointCondition, EndpointSummary, WebhookEndpoint } from '../../../webhooks/src';
import type { PlainPhraseName } from '../texts/phrases';
import { responseDetails, diagnosis, resultText } from './causes';
import { button, code, hiddenField, notice, paragraph, time, type View } from './view';

/** The color and the text of the badge for each condition of an endpoint. */
const conditionBadges: Record<EndpointCondition['label'], readonly [Tone, PlainPhraseName]> = {
  disabled: ['plain', 'disabled'],
  failing: ['bad', 'failing'],
  rejecting: ['warn', 'rejecting'],
  blocked: ['warn', 'blockedLabel'],
  behind: ['warn', 'behind'],
  working: ['good', 'working'],
  unconfirmed: ['plain', 'unconfirmed'],
  nothing_sent: ['plain', 'nothingSent'],
};

/** Whether the last request was a test or a resend that failed. Those don't start the days until it is disabled. */
const hasFailedByHand = ({ label, lastFailure }: EndpointCondition): boolean =>
  label === 'unconfirmed' && lastFailure?.manual === true;

/** Renders the badge with an endpoint's health, such as failing or disabled. */
export function conditionBadge({ t }: View, { condition }: EndpointSummary): Html {
  if (hasFailedByHand(condition)) return badge('warn', t('lastRequestFailed'));
  const [tone, name] = conditionBadges[condition.label];
  return badge(tone, t(name));
}

/** Says in a few words why an endpoint is failing, blocked or rejecting, for the list of endpoints. */
export function causeLines(view: View, { condition: { label, lastFailure, rejected } }: EndpointSummary): Html[] {
  if ((label === 'failing' || label === 'blocked') && lastFailure) return [resultText(view, lastFailure)];
  if (label !== 'rejecting') return [];
  return rejected.slice(0, 3).map(({ type, status }) => view.t('rejects', { type, status: String(status) }));
}

/**
 * Renders the notice that says what is wrong with an endpoint, and what to do about it.
 *
 * @param hasTest whether the page shows the result of a test, which is newer than the last failure
 */
export function conditionNotice(view: View, endpoint: EndpointSummary, hasTest: boolean): HtmlValue {
  const { t } = view;
  const { label, lastFailure, rejected, since, blocked = 0, delayedBy } = endpoint.condition;
  const blockedText = t('blockedCount', { count: blocked });
  const alsoBlocked = blocked > 0 && paragraph(blockedText);
  const failureDiagnosis = lastFailure && !hasTest && diagnosis(view, lastFailure);
  switch (label) {
    case 'disabled':
      return disabledNotice(view, endpoint, endpoint.disabledReason !== 'manual' && failureDiagnosis);
    case 'failing': {
      const start = { since: time(view, since!) };
      const { disablesAt } = endpoint;
      const title = disablesAt
        ? t('failingUntil', { ...start, until: time(view, disablesAt) })
        : t('failingSince', start);
      return notice({ tone: 'bad', title }, failureDiagnosis, alsoBlocked);
    }
    case 'rejecting': {
      const [title, ...others] = rejected.map(({ type, status, messages: count, since: first }) =>
        t('rejectsSince', { type: code(type), status: String(status), count, since: time(view, first) }),
      );
      const isRejection = lastFailure && rejected.some(({ status }) => status === lastFailure.status);
      const answer = isRejection && responseDetails(view, lastFailure);
      return notice({ tone: 'warn', title }, others.map(paragraph), paragraph(t('rejectsAdvice')), answer, alsoBlocked);
    }
    case 'blocked':
      return notice({ tone: 'warn', title: blockedText }, paragraph(t('blockedAdvice')), failureDiagnosis);
    case 'behind': {
      const adviceName = delayedBy === 'rate_limit' ? 'behindAtLimit' : 'behindAdvice';
      const advice = delayedBy === 'sender' ? t('behindAtSender', { name: view.name }) : t(adviceName);
      return notice({ tone: 'warn', title: t('behindSince', { since: time(view, since!) }) }, paragraph(advice));
    }
    case 'unconfirmed':
      // The result of the test or the recovery, or else the newest attempt, says why that request failed.
      return !hasTest && !hasFailedByHand(endpoint.condition) && notice({ tone: 'plain', title: t('unconfirmedText') });
    default:
      return false;
  }
}

/**
 * Renders the notice that an endpoint must be enabled first, with the button that does it.
 *
 * @param messageId the message to whose page the visitor returns
 */
export function enableNotice(view: View, { id }: WebhookEndpoint, messageId?: string): Html {
  const { t, canManage } = view;
  const back = messageId === undefined ? undefined : hiddenField('message', messageId);
  const actions = canManage && button(view, `endpoints/${id}/enable`, t('enable'), 'key', back);
  return notice({ tone: 'warn', title: t('enableFirst'), actions });
}

/** The key of the notice's title for each reason why an endpoint is disabled. */
const disabledTexts = { manual: 'disabledByYou', gone: 'disabledGone', failing: 'disabledFailing' } as const;

/** Renders the notice that says why an endpoint is disabled, with the button that enables it. */
function disabledNotice(
  view: View,
  { id, disabledReason, disabledAt }: EndpointSummary,
  failureDiagnosis: HtmlValue,
): Html {
  const { t, canManage } = view;
  const at = time(view, disabledAt!);
  // The older text names five days, and has been translated by applications.
  const hasOtherDays = disabledReason === 'failing' && view.disableAfterDays !== 5;
  const title = hasOtherDays
    ? t('disabledFailingFor', { days: view.disableAfterDays, at })
    : t(disabledTexts[disabledReason ?? 'manual'], { at });
  const actions = canManage && button(view, `endpoints/${id}/enable`, t('enable'), 'key');
  return notice(
    { tone: 'warn', title, actions },
    html`<p>${t('thenResend')}</p>`,
    disabledReason === 'failing' && failureDiagnosis,
  );
}
