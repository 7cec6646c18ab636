import { getSystemErrorName } from 'node:util';
import { failed, retry, type Outcome } from 'nest-deliveries';
import { DeliveriesLogger } from '../../../options/src';
import { isThrottle, isUnknownMailbox, detectRefusal } from './wordings';
import { markOutage, type OutageStage } from '../breaker/outages';
import { markRefusal, type RefusalMark } from './refusal-marks';
import { markThrottle } from './throttles';
import type { TransportResult } from '../transport';

/** The properties of a nodemailer error that are used here. */
export interface RelayFailure {
  /** The relay's reply. It may quote the recipient, so it is never stored or logged. */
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
  /** The time limit that was exceeded: `CONNECT_TIMEOUT`, `GREETING_TIMEOUT`, `UPGRADE_TIMEOUT`, `SOCKET_TIMEOUT`. */
  readonly timeoutType?: unknown;
  /** The name of the class, such as `TypeError`. */
  readonly name?: unknown;
  /** The text of an error that nodemailer raised itself. It may quote an address. */
  readonly message?: unknown;
  /** The refusals of single recipients. */
  readonly rejectedErrors?: readonly RelayFailure[];
  /** The refused address, in an entry of `rejectedErrors`. */
  readonly recipient?: unknown;
}

const logger = new DeliveriesLogger('Email');

/** The error code of an email whose sender nodemailer doesn't accept as an address. */
export const invalidSenderCode = 'invalid_sender';

/** The SMTP reply codes that concern the login, not the message (RFC 4954, section 6). */
const loginReplyCodes: readonly unknown[] = [530, 534, 535];
/** The greeting (`CONN`) and the commands that are the same for every message. */
const sessionCommandPattern = /^(?:CONN|EHLO|HELO|AUTH)/;

/**
 * Maps an error of nodemailer to an outcome, and says whether other messages would be refused too.
 *
 * @param sender the address, to recognize it in the reply
 * @param accountReplies further replies that refuse the account
 */
export function resultOfSmtpError(error: unknown, sender?: string, accountReplies?: RegExp): TransportResult {
  const failure = Object(error) as RelayFailure;
  const { responseCode: code, command } = failure;
  if (typeof code !== 'number') return resultWithoutReply(failure);
  if (failure.code === 'ETLS') return { outcome: retry(`starttls:${code}`) };
  if (loginReplyCodes.includes(code)) return { outcome: retry(code), refused: 'login' };
  const isPermanent = code >= 500 && code < 600;
  const reply = replyText(failure);
  const refused = matchesAccountReplies(failure, accountReplies) ? 'account' : detectRefusal(reply, sender);
  if (refused === 'account') return { outcome: retry(code), refused };
  const stage = isPermanent ? undefined : outageStageOf(failure);
  if (stage) return { outcome: markOutage(retry(code), stage) };
  if (!isPermanent || isThrottle(reply)) return { outcome: markThrottle(retry(code), throttlesAllEmails(failure)) };
  if (sessionCommandPattern.test(String(command))) return { outcome: retry(code), refused: 'account' };
  // MAIL FROM may also announce the size of the message.
  const isSender = refused === 'sender' || (command === 'MAIL FROM' && !/5\.3\.4|\bsize\b/i.test(reply));
  if (isSender) return { outcome: failed(code), refused: 'sender' };
  return { outcome: markRefusal(failed(code), createRefusalMark(failure)) };
}

/** Whether a temporary refusal asks to slow down all emails. A reply to `RCPT TO` may concern only that recipient. */
function throttlesAllEmails(failure: RelayFailure): boolean {
  const command = String(failure.command);
  return command.startsWith('AUTH') || (command !== 'RCPT TO' && isThrottle(replyText(failure)));
}

/** Maps an error that no reply of the relay caused, such as a timeout or an invalid address, to a result. */
function resultWithoutReply(failure: RelayFailure): TransportResult {
  if (refusesSender(failure)) return { outcome: failed(invalidSenderCode), refused: 'sender' };
  // nodemailer has refused another address itself.
  if (failure.code === 'EENVELOPE' && failure.command === 'API') return { outcome: failed('invalid_email') };
  // Without a reply, EAUTH means that no OAuth2 token could be fetched.
  const isLogin = failure.code === 'EAUTH' || failure.code === 'EOAUTH2';
  return isLogin ? { outcome: retry('EAUTH'), refused: 'login' } : { outcome: retry(errorCodeWithoutReply(failure)) };
}

/**
 * Whether a reply sounds like a refusal of the account, but is a permanent one to `RCPT TO`. One address can cause
 * that, for example at a domain to which the relay doesn't relay.
 */
export const mayConcernRecipient = (failure: RelayFailure, accountReplies?: RegExp): boolean =>
  failure.command === 'RCPT TO' &&
  Number(failure.responseCode) >= 500 &&
  !matchesAccountReplies(failure, accountReplies) &&
  resultOfSmtpError(failure).refused === 'account';

/**
 * Returns the result for a reply to `RCPT TO` that may concern the recipient or the account. The failure is marked, so
 * that the results of other emails decide.
 *
 * @param isCorroborated as in {@link RefusalMark}
 */
export const resultOfAmbiguousRefusal = (failure: RelayFailure, isCorroborated: boolean): TransportResult => ({
  outcome: markRefusal(failed(Number(failure.responseCode)), { signature: refusalSignature(failure), isCorroborated }),
});

/** Warns of each `cc` or `bcc` recipient that the relay rejected, without the address. */
export function logRejectedCopies(id: string, rejections: readonly RelayFailure[] = []): void {
  for (const { responseCode } of rejections) {
    logger.warn(`Delivery ${id}: the relay rejected the recipient of a copy (${Number(responseCode)}).`);
  }
}

/** Whether nodemailer has refused the sender itself. Only the text tells that from the refusal of a recipient. */
export const refusesSender = ({ code, command, message }: RelayFailure): boolean =>
  code === 'EENVELOPE' && command === 'API' && String(message).startsWith('Invalid sender');

/** Returns the text of the relay's reply, or an empty string if there was none. */
export const replyText = ({ response }: RelayFailure): string => (typeof response === 'string' ? response : '');

/** Whether the relay's reply matches the option `accountReplies`. */
const matchesAccountReplies = (failure: RelayFailure, pattern: RegExp | undefined): boolean =>
  pattern !== undefined && replyText(failure).search(pattern) >= 0;

/** Identifies a refusal by its reply code and enhanced status code. Its text differs by recipient. */
const refusalSignature = (failure: RelayFailure): string =>
  `${Number(failure.responseCode)} ${/^\d+[ -](\d\.\d+\.\d+)/.exec(replyText(failure))?.[1] ?? ''}`;

/** Returns the mark for a refusal that may concern the account, or undefined if the mailbox doesn't exist. */
const createRefusalMark = (failure: RelayFailure): RefusalMark | undefined =>
  isUnknownMailbox(replyText(failure)) ? undefined : { signature: refusalSignature(failure) };

/**
 * Maps an error of nodemailer's `sendMail` to an outcome. Works with every version of nodemailer, and with
 * `MailerService`.
 *
 * - reply to the message or its recipient: 5xx fails, everything else is retried, with the reply code
 * - throttling, or a refusal of the connection, the login, the account, its quota or the sender: retried, even after a
 *   5xx
 * - no TLS, even if the relay refused STARTTLS: retried
 * - no reply: retried, with the name of the time limit, or the code of the platform or nodemailer
 * - another error, such as one of a template: retried, with its class or as `mailer_error`
 *
 * @param error a message with one recipient; with several, some may already have it
 */
export function outcomeOfSmtpError(error: unknown): Outcome {
  const { outcome, refused } = resultOfSmtpError(error);
  return refused && 'kind' in outcome ? retry(outcome.kind) : outcome;
}

/**
 * Returns where the relay has failed, if a temporary reply says that it is out of service: one before the recipient,
 * 421, or an enhanced status about the mail system (RFC 3463, section 3.4). A request to slow down is no outage.
 */
function outageStageOf(failure: RelayFailure): OutageStage | undefined {
  const command = String(failure.command);
  const reply = replyText(failure);
  if (command.startsWith('AUTH') || isThrottle(reply)) return undefined;
  if (sessionCommandPattern.test(command) || command === 'MAIL FROM') return 'session';
  return failure.responseCode === 421 || /^\d+[ -]4\.3\./.test(reply) ? 'message' : undefined;
}

/** Returns the code to store for an error without a reply. It never contains text from the relay. */
function errorCodeWithoutReply({ timeoutType, originalCode, errno, code, name }: RelayFailure): string {
  if (typeof timeoutType === 'string') return `timeout:${timeoutType.replace(/_TIMEOUT$/, '').toLowerCase()}`;
  // Before version 10, nodemailer replaces the platform's code with its own, and keeps only the number.
  const platformCode = originalCode ?? (typeof errno === 'number' ? getSystemErrorName(errno) : undefined);
  const named = [platformCode, code, name].find((candidate): candidate is string => typeof candidate === 'string');
  return named === undefined || named === 'Error' ? 'mailer_error' : named;
}
