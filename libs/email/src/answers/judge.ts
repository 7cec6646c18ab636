// One pure function judges the answers of all transports. A reader turns a receipt or an error into an `Answer`, and
// decides nothing. `judge` returns the outcome, and whom the answer concerns. The breaker, the health check and the
// learned rates read that verdict. To support another SDK, extend its reader, and add it to
// `test/email/answers.slow.spec.ts`, which runs one table of answers against the real SDKs.
import { failed, type Outcome, retry, succeeded } from '../../../deliveries/src';
import { isRelayError } from '../../../monitoring/src';
import { emailHandlersChannel } from '../../../queue/src';
import { comparableAddress } from '../compose/address';
import type { TransportResult } from '../transport';
import {
  type Answer,
  type Failure,
  noSenderCode,
  type Refusal,
  type Reply,
  type Stage,
  tlsRequiredCode,
} from './answer';
import {
  deniesRelaying,
  detectRefusal,
  isAboutCredentials,
  isGreylisting,
  isThrottle,
  isTooLarge,
  isUnknownMailbox,
  providerCodes,
} from './wordings';

/**
 * Whom or what an answer concerns:
 *
 * - `recipient`, `message`: only this email
 * - `sender`: all emails with the same address in `From`
 * - `login`, `account`: all emails, until the cause is fixed or a quota is renewed
 * - `rate`: all emails, unless they are sent more slowly
 * - `connection`: the relay or provider is unreachable or out of service
 */
export type Concern = 'recipient' | 'message' | 'sender' | 'login' | 'account' | 'rate' | 'connection';

/** Describes a refusal that fails one email, but turns out to concern the account if it repeats. */
export interface Suspicion {
  /** A key that is equal for the same refusal, such as `554 5.2.2`. */
  readonly signature: string;
  /** Whether there is other evidence against the account, so that the refusal needn't repeat. */
  readonly isCorroborated?: boolean;
  /** Whether the reply denies relaying, which no mistyped mailbox causes. */
  readonly deniesRelaying?: boolean;
}

/** What an answer means for an email, and for the others. */
export interface Verdict {
  /** The outcome for the email's first recipient. */
  readonly outcome: Outcome;
  /** Undefined if nothing was refused. */
  readonly concerns?: Concern | undefined;
  /** Where the email was refused. Undefined for the result of an application's own transport. */
  readonly stage?: Stage;
  readonly suspicion?: Suspicion | undefined;
  /** Set if the answer differs between the recipients. */
  readonly split?: RecipientSplit;
  /** Set if the provider has sent other content under this idempotency key. `UsedKeys` must confirm the success. */
  readonly isKeyUsed?: true;
}

/** What has happened to the recipients of one attempt. */
export interface RecipientSplit {
  /** The recipients that need no further attempt: the accepted ones, and the permanently refused copies. */
  readonly finished: readonly string[];
  /** The code of each copy that was refused permanently. */
  readonly refusedCopies: readonly string[];
  /** The code of each copy that needs another attempt. */
  readonly deferredCopies: readonly string[];
}

/** The recipients of one attempt. */
export interface Recipients {
  /** The recipient whose result is that of the email. Undefined if an earlier attempt has reached it. */
  readonly first: string | undefined;
  readonly all: readonly string[];
  /** The recipients that earlier attempts have finished, and that the envelope leaves out. */
  readonly excluded: readonly string[];
}

/** What the judge knows besides the answer. */
export interface Circumstances {
  /** The address in `From`, to recognize it in a reply. */
  readonly sender?: string | undefined;
  /** Whether there is no default sender, so that only repetition shows whether all emails have this one. */
  readonly hasNoDefaultSender?: boolean;
  /** Whether the message is known to have no sender at all. */
  readonly lacksSender?: boolean;
  /** The option `accountReplies`. */
  readonly accountReplies?: RegExp | undefined;
  /** Set if the option `requireTls` is off, so that the connection isn't encrypted. */
  readonly isUnencrypted?: boolean | undefined;
}

/** The SMTP reply codes that concern the login, not the message (RFC 4954, section 6). */
const loginReplyCodes: readonly number[] = [530, 534, 535];
/** The statuses with which a provider's API says that it is down. */
const outageStatuses: readonly number[] = [500, 502, 503, 504];

/** Whether an error code is that of a connection that has failed or timed out, so that no reply came. */
export const isConnectionError = (code: string): boolean =>
  statusInCode(code) === undefined && isRelayError(emailHandlersChannel, code);

/** Returns the reply code or status at the start of a stored error such as `421` or `422:406`. */
export const statusInCode = (code: string): number | undefined =>
  /^\d{3}(:|$)/.test(code) ? Number(code.slice(0, 3)) : undefined;

/**
 * Whether a verdict is on a temporary SMTP reply that names no rate, and isn't about one recipient. Such a reply is a
 * request to slow down if the relay accepts other emails meanwhile.
 */
export function mayBeThrottle({ outcome, concerns, stage }: Verdict): boolean {
  const status = outcome.type === 'retry' ? statusInCode(outcome.kind) : undefined;
  const isDeferral = status !== undefined && status < 500 && (concerns === 'connection' || concerns === 'message');
  return isDeferral && (stage === 'session' || stage === 'sender' || stage === 'message');
}

/** Decides what a transport's answer means. No other code does. It is pure. */
export function judge(answer: Answer, recipients: Recipients, circumstances: Circumstances): Verdict {
  const { refusal, rejections = new Map<string, Refusal>() } = answer;
  if (rejections.size === 0 || (refusal && refusal.stage !== 'recipient')) {
    return refusal ? judgeRefusal(refusal, circumstances) : { outcome: succeeded() };
  }

  const rejectionsByAddress = new Map([...rejections].map(([address, reply]) => [comparableAddress(address), reply]));
  const first = recipients.first === undefined ? undefined : comparableAddress(recipients.first);
  const ofFirst = first === undefined ? undefined : rejectionsByAddress.get(first);
  // Until the relay has accepted anybody, it may be refusing the account, so no recipient is finished.
  if (refusal && first !== undefined) return judgeRefusal(ofFirst ?? refusal, circumstances);

  // A wrapper that drops the option `envelope` sends to everybody, so each retry for a copy would repeat the email.
  const excluded = new Set(recipients.excluded.map(comparableAddress));
  const ignoresEnvelope = answer.accepted?.some((address) => excluded.has(comparableAddress(address)));
  // A retry can't name a recipient that a plugin of the mailer has added.
  const retryable = new Set(ignoresEnvelope ? [] : recipients.all.map(comparableAddress));
  const unfinished = new Set(ofFirst && [first]);
  const refusedCopies: string[] = [];
  const deferredCopies: string[] = [];
  for (const [address, rejection] of rejectionsByAddress) {
    if (address === first) continue;
    const isDeferred = retryable.has(address) && judgeRefusal(rejection, circumstances).outcome.type === 'retry';
    (isDeferred ? deferredCopies : refusedCopies).push(String(rejection.status ?? rejection.code));
    if (isDeferred) unfinished.add(address);
  }
  const finished = recipients.all.filter((address) => !unfinished.has(comparableAddress(address)));
  const split = { finished, refusedCopies, deferredCopies };
  if (ofFirst) return { ...judgeRefusal(ofFirst, circumstances), split };
  if (!refusal || deferredCopies.length === 0) return { outcome: succeeded(), split };
  return { outcome: retry(deferredCopies[0]!), concerns: 'recipient', stage: 'recipient', split };
}

/** Decides what the refusal of an email, or of its first recipient, means. */
export function judgeRefusal(refusal: Refusal, circumstances: Circumstances): Verdict {
  const judgeReply = refusal.stage === 'request' ? judgeApiResponse : judgeSmtpReply;
  const verdict = refusal.status === undefined ? judgeFailure(refusal) : judgeReply(refusal, circumstances);
  // Emails that have a sender are not concerned. This one waits, because a deployment can add a default sender.
  if (verdict.concerns === 'sender' && circumstances.lacksSender) {
    return { outcome: retry(noSenderCode), concerns: 'message', stage: refusal.stage };
  }
  const mayBeOnlySender = verdict.concerns === 'sender' && circumstances.hasNoDefaultSender;
  return { ...verdict, stage: refusal.stage, ...(mayBeOnlySender && { suspicion: { signature: 'sender' } }) };
}

/** Decides whom the result of an application's own transport concerns, of which only the code is known. */
export function judgeResult({ outcome, refused }: TransportResult): Verdict {
  if (refused) return { outcome, concerns: refused };
  if (outcome?.type !== 'retry' && outcome?.type !== 'failed') return { outcome };
  const status = outcome.type === 'retry' ? statusInCode(outcome.kind) : undefined;
  if (status === 429) return { outcome, concerns: 'rate' };
  const isOutage = outageStatuses.includes(status ?? 0) || isConnectionError(outcome.kind);
  return { outcome, concerns: isOutage ? 'connection' : 'message' };
}

function judgeFailure({ stage, code }: Failure): Verdict {
  switch (stage) {
    case 'validation':
      return { outcome: failed(code), concerns: 'message' };
    case 'sender':
    case 'recipient':
      return { outcome: failed(code), concerns: stage };
    case 'login':
      return { outcome: retry(code), concerns: 'login' };
    default:
      return {
        outcome: retry(code),
        concerns: stage === 'session' && isConnectionError(code) ? 'connection' : 'message',
      };
  }
}

function judgeSmtpReply(reply: Reply, circumstances: Circumstances): Verdict {
  const { stage, status, text } = reply;
  const { sender, accountReplies } = circumstances;
  if (demandsTls(reply, circumstances)) return { outcome: retry(tlsRequiredCode), concerns: 'account' };
  if (stage === 'starttls') return { outcome: retry(`starttls:${status}`), concerns: 'connection' };
  if (loginReplyCodes.includes(status)) return { outcome: retry(status), concerns: 'login' };
  if (accountReplies && text.search(accountReplies) >= 0) return { outcome: retry(status), concerns: 'account' };

  const isPermanent = status >= 500 && status < 600;
  const worded = detectRefusal(text, sender);
  const namesOtherCause = worded === 'account' ? !isAboutCredentials(text) : isThrottle(text);
  if (stage === 'login' && isPermanent && !namesOtherCause) return { outcome: retry(status), concerns: 'login' };
  // The text of a refusal differs by recipient, but its reply code and enhanced status code don't.
  const signature = `${status} ${/^\d+[ -](\d\.\d+\.\d+)/.exec(text)?.[1] ?? ''}`;
  if (worded === 'account' && isPermanent && stage === 'recipient') {
    // One address can cause such a reply, for example at a domain to which the relay doesn't relay.
    const evidence = deniesRelaying(text) ? { deniesRelaying: true } : { isCorroborated: true };
    return { outcome: failed(status), concerns: 'account', suspicion: { signature, ...evidence } };
  }
  if (worded === 'account') return { outcome: retry(status), concerns: 'account' };
  if (!isPermanent || isThrottle(text)) return { outcome: retry(status), concerns: concernOfDeferral(reply) };

  // The commands before MAIL FROM are the same for every message.
  if (stage === 'session') return { outcome: retry(status), concerns: 'account' };
  // MAIL FROM may announce the size of the message.
  if (isTooLarge(text)) return { outcome: failed(status), concerns: 'message' };
  if (worded === 'sender' || stage === 'sender') return { outcome: failed(status), concerns: 'sender' };
  if (isUnknownMailbox(text)) return { outcome: failed(status), concerns: 'recipient' };
  return { outcome: failed(status), concerns: stage === 'recipient' ? stage : 'message', suspicion: { signature } };
}

/** Says whom a temporary SMTP reply concerns, or a permanent one that asks to slow down. */
function concernOfDeferral({ stage, status, text }: Reply): Concern {
  if (stage === 'login') return 'rate';
  // A reply to RCPT TO may be about the rate of that recipient alone.
  if (isThrottle(text)) return stage === 'recipient' ? stage : 'rate';
  if (stage === 'recipient' && isGreylisting(text)) return stage;
  // The enhanced status 4.3.x is about the mail system (RFC 3463, section 3.4).
  const isOutOfService = stage === 'session' || stage === 'sender' || status === 421 || /^\d+[ -]4\.3\./.test(text);
  if (isOutOfService) return 'connection';
  return stage === 'recipient' ? stage : 'message';
}

/**
 * Whether a reply demands the TLS that is turned off (RFC 3207, section 4; RFC 4954, section 6). The code 530 can also
 * ask for a login.
 */
function demandsTls({ status, text }: Reply, { isUnencrypted }: Circumstances): boolean {
  if (!isUnencrypted) return false;
  return status === 538 || (status === 530 && /\b(?:start)?tls\b|encrypt/i.test(text));
}

function judgeApiResponse({ status, code = '', text, retryAfter }: Reply, { sender }: Circumstances): Verdict {
  const meaning = providerCodes.get(code);
  if (meaning === 'used_key') return { outcome: succeeded(), isKeyUsed: true };
  const kind = /^\d{1,4}$/.test(code) ? `${status}:${code}` : status;
  const isNamedRefusal = meaning === 'login' || meaning === 'account' || meaning === 'sender';
  const refused = isNamedRefusal ? meaning : (detectRefusal(text, sender) ?? refusalForStatus(status, text));
  if (refused === 'sender') return { outcome: failed(kind), concerns: refused };
  if (refused) return { outcome: retry(kind), concerns: refused };

  const later = retry(kind, { retryAfter });
  if (meaning === 'rate' || status === 429 || isThrottle(text)) return { outcome: later, concerns: 'rate' };
  if (outageStatuses.includes(status)) return { outcome: later, concerns: 'connection' };
  const isFinal = meaning !== 'temporary' && status >= 400 && status < 500 && status !== 408 && status !== 409;
  if (!isFinal) return { outcome: later, concerns: 'message' };

  if (status === 413 || isTooLarge(text)) return { outcome: failed(kind), concerns: 'message' };
  if (meaning === 'recipient' || isUnknownMailbox(text)) return { outcome: failed(kind), concerns: 'recipient' };
  return { outcome: failed(kind), concerns: 'message', suspicion: { signature: `${status} ${code}` } };
}

/**
 * Recognizes a refusal of the login or the account by its HTTP status. The API's URL and key are the same for every
 * message, so errors about them concern all.
 */
function refusalForStatus(status: number, text: string): 'login' | 'account' | undefined {
  if (status === 401 || /api key is invalid/i.test(text)) return 'login';
  return [402, 403, 404].includes(status) ? 'account' : undefined;
}
