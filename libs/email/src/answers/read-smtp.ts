// Errors are attributed to the account or to a message. All commands up to `MAIL FROM` are the same for every message,
// so a permanent error there concerns the account. Later replies are recognized by their enhanced status code and their
// words. A wrong guess must not block the channel, so a refused trial makes way for another message. Once that is
// accepted, the refused email pauses nothing any more.
import { getSystemErrorName } from 'node:util';
import { type Answer, invalidEmail, invalidSenderCode, type Refusal, type Stage } from './answer';

/** The properties of a nodemailer error that are used here. */
export interface SmtpError {
  /** The relay's reply. */
  readonly response?: unknown;
  /** The relay's reply code, if a reply caused the error. */
  readonly responseCode?: unknown;
  /** The command that the relay replied to: `CONN`, `EHLO`, `AUTH PLAIN`, `MAIL FROM`, `RCPT TO`, `DATA`. */
  readonly command?: unknown;
  /** nodemailer's code for the failed step, such as `ETLS`. */
  readonly code?: unknown;
  /** The underlying platform code, such as `ECONNREFUSED` or `CERT_HAS_EXPIRED`. */
  readonly originalCode?: unknown;
  /** The number of the platform code. */
  readonly errno?: unknown;
  /** The part of OpenSSL that has failed, and why. */
  readonly library?: unknown;
  readonly reason?: unknown;
  /** The time limit that was exceeded: `CONNECT_TIMEOUT`, `GREETING_TIMEOUT`, `UPGRADE_TIMEOUT`, `SOCKET_TIMEOUT`. */
  readonly timeoutType?: unknown;
  /** The name of the class, such as `TypeError`. */
  readonly name?: unknown;
  readonly message?: unknown;
  /** The refusals of single recipients. */
  readonly rejectedErrors?: readonly SmtpError[] | undefined;
  /** The refused address, in an entry of `rejectedErrors`. */
  readonly recipient?: unknown;
}

/** The properties of the result of `sendMail` that are used here. */
interface Receipt extends Pick<SmtpError, 'rejectedErrors' | 'response'> {
  readonly accepted?: unknown;
  readonly rejected?: unknown;
  readonly messageId?: unknown;
}

/** The stage of each SMTP command before `DATA`, by its first word. nodemailer calls the greeting `CONN`. */
const stagesByCommand = new Map<string, Stage>([
  ['CONN', 'session'],
  ['EHLO', 'session'],
  ['HELO', 'session'],
  ['STARTTLS', 'session'],
  ['AUTH', 'login'],
  ['MAIL', 'sender'],
  ['RCPT', 'recipient'],
]);

/** Node's codes for invalid certificates, by their messages. Before version 10, nodemailer overwrites the code. */
const certificateErrors: readonly (readonly [message: RegExp, code: string])[] = [
  [/^self.signed certificate in certificate chain/, 'SELF_SIGNED_CERT_IN_CHAIN'],
  [/^self.signed certificate/, 'DEPTH_ZERO_SELF_SIGNED_CERT'],
  [/^certificate has expired/, 'CERT_HAS_EXPIRED'],
  [/^certificate is not yet valid/, 'CERT_NOT_YET_VALID'],
  [/^unable to verify the first certificate/, 'UNABLE_TO_VERIFY_LEAF_SIGNATURE'],
  [/^unable to get local issuer certificate/, 'UNABLE_TO_GET_ISSUER_CERT_LOCALLY'],
  [/^unable to get issuer certificate/, 'UNABLE_TO_GET_ISSUER_CERT'],
  [/^(?:unsupported|unsuitable) certificate purpose/, 'INVALID_PURPOSE'],
  [/^Hostname\/IP does not match certificate/, 'ERR_TLS_CERT_ALTNAME_INVALID'],
];

/** Reads an error of nodemailer. Any other error becomes a failure with its code or class. */
export function readSmtpError(thrown: unknown): Answer & { readonly refusal: Refusal } {
  const error = Object(thrown) as SmtpError;
  return { refusal: readRefusal(error), rejections: readRejections(error) };
}

/**
 * Reads the result of a `sendMail` that has resolved. Transports that aren't SMTP may return anything.
 *
 * @param skipped the recipients that the transport has left out without an error
 */
export function readReceipt(result: unknown, skipped: readonly string[] = []): Answer {
  const receipt = Object(result) as Receipt;
  const rejections = readRejections(receipt);
  for (const address of skipped) rejections.set(address, invalidEmail);
  for (const address of Array.isArray(receipt.rejected) ? receipt.rejected : []) {
    const hasNoReply = typeof address === 'string' && !rejections.has(address);
    if (hasNoReply) rejections.set(address, { stage: 'recipient', code: 'partly_accepted' });
  }
  // The transport for SES has the provider's id in `response`, where SMTP has its reply.
  const id = receipt.response ?? receipt.messageId;
  const accepted = Array.isArray(receipt.accepted) ? receipt.accepted.map(String) : [];
  return { rejections, accepted, providerId: typeof id === 'string' && /^\S+$/.test(id) ? id : undefined };
}

function readRejections({ rejectedErrors }: Pick<SmtpError, 'rejectedErrors'>): Map<string, Refusal> {
  const errors: readonly SmtpError[] = Array.isArray(rejectedErrors) ? rejectedErrors : [];
  return new Map(errors.map((error) => [String(error.recipient), readRefusal(error)]));
}

function readRefusal(error: SmtpError): Refusal {
  const { responseCode, response, command, code, message } = error;
  if (typeof responseCode === 'number') {
    const [verb = ''] = String(command).split(' ');
    const stage = code === 'ETLS' ? 'starttls' : (stagesByCommand.get(verb) ?? 'message');
    return { stage, status: responseCode, text: typeof response === 'string' ? response : '' };
  }
  if (code === 'EENVELOPE' && command === 'API') {
    // Only the text says which address nodemailer has refused.
    return String(message).startsWith('Invalid sender') ? { stage: 'sender', code: invalidSenderCode } : invalidEmail;
  }
  // Without a reply, EAUTH means that no OAuth2 token could be fetched.
  if (code === 'EAUTH' || code === 'EOAUTH2') return { stage: 'login', code: 'EAUTH' };
  return { stage: 'session', code: codeWithoutReply(error) };
}

/** Returns the code to store for an error without a reply. It never contains text from the relay. */
function codeWithoutReply(error: SmtpError): string {
  const { timeoutType, originalCode, code, name } = error;
  if (typeof timeoutType === 'string') return `timeout:${timeoutType.replace(/_TIMEOUT$/, '').toLowerCase()}`;
  const candidates = [originalCode ?? restorePlatformCode(error), code, name];
  const named = candidates.find((candidate): candidate is string => typeof candidate === 'string');
  return named === undefined || named === 'Error' ? 'mailer_error' : named;
}

/** Derives the platform's code from the rest of an error, because nodemailer overwrites it before version 10. */
function restorePlatformCode({ errno, library, reason, message }: SmtpError): string | undefined {
  if (typeof errno === 'number' && errno < 0) return getSystemErrorName(errno);
  if (library === 'SSL routines' && typeof reason === 'string') {
    return `ERR_SSL_${reason.toUpperCase().replaceAll(/\W/g, '_')}`;
  }
  return certificateErrors.find(([pattern]) => pattern.test(String(message)))?.[1];
}
