import { failed, retry, succeeded } from 'nest-deliveries';
import { isThrottle, isUnknownMailbox, detectRefusal } from '../answers/wordings';
import { markRefusal } from '../answers/refusal-marks';
import { markThrottle } from '../answers/throttles';
import type { TransportResult } from '../transport';

/** The error response of a provider's HTTP API. */
export interface ProviderError {
  readonly status: number;
  /** The provider's name for the error; Postmark's are numbers. */
  readonly code: unknown;
  /** The error's message. It is only used to recognize the error, since it may quote the recipient. */
  readonly text: string;
  /** How long the provider asks to wait before a retry, in ms. */
  readonly retryAfter?: number | undefined;
}

/** What the providers' error codes mean, for errors that their HTTP status doesn't tell from others. */
const meaningByErrorCode: Readonly<Record<string, TransportResult['refused'] | 'retry'>> = {
  // Resend
  daily_quota_exceeded: 'account',
  monthly_quota_exceeded: 'account',
  // Postmark: token; maintenance; sender signature; no credits; account not approved; no such message stream
  10: 'login',
  100: 'retry',
  400: 'sender',
  401: 'sender',
  405: 'account',
  412: 'account',
  413: 'account',
  1235: 'account',
  // Amazon SES
  AccountSuspendedException: 'account',
  SendingPausedException: 'account',
  AccountSendingPausedException: 'account',
  ConfigurationSetSendingPausedException: 'account',
  MailFromDomainNotVerifiedException: 'sender',
  ExpiredTokenException: 'login',
  LimitExceededException: 'retry',
  Throttling: 'retry',
  ThrottlingException: 'retry',
};

/**
 * Maps the error response of a provider's API to a result.
 *
 * @param sender the address, to recognize it in the text
 */
export function resultOfProviderError(
  { status, code, text, retryAfter }: ProviderError,
  sender: string | undefined,
): TransportResult {
  // Resend has sent a message with this key. Its content was different, for example before a deployment.
  if (code === 'invalid_idempotent_request') return { outcome: succeeded() };
  const kind = /^\d{1,4}$/.test(String(code)) ? `${status}:${String(code)}` : status;
  const meaning = Object.hasOwn(meaningByErrorCode, String(code)) ? meaningByErrorCode[String(code)] : undefined;
  const isKnownRefusal = meaning !== undefined && meaning !== 'retry';
  const refused = isKnownRefusal ? meaning : (detectRefusal(text, sender) ?? refusalForStatus(status, text));
  if (refused === 'sender') return { outcome: failed(kind), refused };
  if (refused) return { outcome: retry(kind), refused };
  const isFinal = meaning !== 'retry' && status >= 400 && status < 500 && ![408, 409, 429].includes(status);
  const asksToSlowDown = isThrottle(text) || String(code).startsWith('Throttling');
  if (!isFinal || asksToSlowDown) return { outcome: markThrottle(retry(kind, { retryAfter }), asksToSlowDown) };
  // Postmark's codes for an invalid address and an inactive recipient
  const concernsRecipient = ['300', '406'].includes(String(code)) || isUnknownMailbox(text);
  const mark = concernsRecipient ? undefined : { signature: `${status} ${String(code)}` };
  return { outcome: markRefusal(failed(kind), mark) };
}

/**
 * Recognizes a refusal of the login or the account by its HTTP status. The API's URL and key are the same for every
 * message, so errors about them concern all.
 */
function refusalForStatus(status: number, text: string): TransportResult['refused'] {
  if (status === 401 || /api key is invalid/i.test(text)) return 'login';
  return [402, 403, 404].includes(status) ? 'account' : undefined;
}
