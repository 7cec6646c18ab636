import { type Failure, readFailure } from '../../../operations/src';
import { badge, html, type Html, type HtmlValue } from '../../../pages/src';
import type { AttemptReason, TlsProblem, WebhookAttempt, WebhookEndpoint } from '../../../webhooks/src';
import type { PlainPhraseName } from '../texts/phrases';
import { codeBlock, code, type View } from './view';

/** The fields of an attempt that say how it ended. */
export type Cause = Pick<WebhookAttempt, 'reason' | 'status' | 'tls'>;

/** The keys of the two texts for a failure: what happened, and what to do. */
type FailureTexts = readonly [result: PlainPhraseName, advice: PlainPhraseName];

/** The texts for attempts that got no HTTP response, by their reason. */
const textsByReason: Record<Exclude<AttemptReason, 'answered' | 'certificate'>, FailureTexts> = {
  no_answer: ['no_answer', 'adviceNoAnswer'],
  not_connected: ['not_connected', 'adviceNotConnected'],
  closed: ['closed', 'adviceClosed'],
  disabled: ['endpoint_disabled', 'adviceDisabled'],
  interrupted: ['interrupted', 'adviceInterrupted'],
};

/** The texts for attempts that failed because of TLS. */
const textsByTlsProblem: Record<TlsProblem, FailureTexts> = {
  expired: ['tls_expired', 'adviceExpired'],
  not_yet_valid: ['tls_not_yet_valid', 'adviceNotYetValid'],
  self_signed: ['tls_self_signed', 'adviceAuthority'],
  wrong_name: ['tls_wrong_name', 'adviceWrongName'],
  incomplete_chain: ['tls_incomplete_chain', 'adviceChain'],
  untrusted: ['tls_untrusted', 'adviceAuthority'],
  plain_http: ['tls_plain_http', 'advicePlainHttp'],
  handshake: ['tls_handshake', 'adviceHandshake'],
  other: ['certificate', 'adviceCertificate'],
};

/** The key of the advice for each kind of HTTP status that fails an attempt. */
const adviceByStatus: Partial<Record<Failure['detail'], PlainPhraseName>> = {
  redirect: 'adviceRedirect',
  rejected: 'adviceRefused',
  unauthorized: 'adviceUnauthorized',
  not_found: 'adviceNotFound',
  gone: 'adviceGone',
  too_large: 'adviceTooLarge',
  too_many: 'adviceTooMany',
  gateway: 'adviceGateway',
  server_error: 'adviceServerError',
};

/** Returns the texts for an attempt without an HTTP response, or undefined if the endpoint answered. */
function findFailureTexts({ reason, tls = 'other' }: Cause): FailureTexts | undefined {
  if (reason === 'answered') return undefined;
  return reason === 'certificate' ? textsByTlsProblem[tls] : textsByReason[reason];
}

/** The result of an attempt in a few words, such as "Answered 500". */
export function resultText({ t }: View, cause: Cause): Html {
  const wording = findFailureTexts(cause);
  return wording ? t(wording[0]) : t('answered', { status: String(cause.status) });
}

/** Whether an attempt failed because the endpoint was disabled, which it no longer is. Its advice would be wrong now. */
export const isResolved = ({ reason }: Cause, { status }: WebhookEndpoint): boolean =>
  reason === 'disabled' && status === 'enabled';

/** The text that tells the customer what to do about a failed attempt. */
export const adviceText = ({ t }: View, cause: Cause): Html =>
  t(findFailureTexts(cause)?.[1] ?? adviceByStatus[readFailure(cause.status ?? '').detail] ?? 'adviceOtherStatus');

export function resultBadge(view: View, attempt: Cause & { readonly accepted?: boolean }): Html {
  const wasSent = attempt.reason !== 'interrupted' && attempt.reason !== 'disabled';
  const failureTone = wasSent ? 'bad' : 'plain';
  return badge(attempt.accepted ? 'good' : failureTone, resultText(view, attempt));
}

/** Renders a detail of an attempt, such as its response, below a small label. */
const labelledDetail = (label: Html, content: Html): Html =>
  html`<div class="evidence"><span>${label}</span>${content}</div>`;

/**
 * Renders the endpoint's response: the target of a redirect, and the body. The target is not a link, because the
 * endpoint chose it.
 */
export function responseDetails({ t }: View, { location, response }: Partial<WebhookAttempt>): HtmlValue[] {
  return [
    location !== undefined && labelledDetail(t('redirectsTo'), code(location)),
    response && labelledDetail(t(response.truncated ? 'responseStart' : 'response'), codeBlock(response.text)),
  ].filter(Boolean);
}

/** Renders the request headers of an attempt, with dots for hidden values. Returns false if there are none. */
export function requestHeadersDetail({ t }: View, { requestHeaders = [] }: WebhookAttempt): Html | false {
  const lines = requestHeaders.map(({ name, value = '••••••' }) => `${name}: ${value}`);
  return lines.length > 0 && labelledDetail(t('requestHeaders'), codeBlock(lines.join('\n')));
}

/** Renders the result of a failed attempt, the advice for it, and the endpoint's response. */
export const diagnosis = (view: View, failure: Cause & Partial<WebhookAttempt>): Html =>
  html`<p>${resultBadge(view, failure)} ${adviceText(view, failure)}</p>
    ${responseDetails(view, failure)}`;
