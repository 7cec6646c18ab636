/** What the providers' error codes mean, for errors that their HTTP status doesn't tell from others. */
export const providerCodes = new Map<
  string,
  'used_key' | 'login' | 'account' | 'sender' | 'recipient' | 'rate' | 'temporary'
>([
  // Resend. With the first, it has sent an email under this key, whose content differed.
  ['invalid_idempotent_request', 'used_key'],
  ['daily_quota_exceeded', 'account'],
  ['monthly_quota_exceeded', 'account'],
  // Postmark
  ['10', 'login'], // Bad or missing token
  ['100', 'temporary'], // Maintenance
  ['300', 'recipient'], // Invalid request, usually an address
  ['400', 'sender'], // No such sender signature
  ['401', 'sender'], // Unconfirmed sender signature
  ['405', 'account'], // No credits
  ['406', 'recipient'], // Inactive recipient
  ['412', 'account'], // The account's approval is pending
  ['413', 'account'], // The account isn't approved
  ['1235', 'account'], // No such message stream
  // Amazon SES
  ['AccountSuspendedException', 'account'],
  ['SendingPausedException', 'account'],
  ['AccountSendingPausedException', 'account'],
  ['ConfigurationSetSendingPausedException', 'account'],
  ['MailFromDomainNotVerifiedException', 'sender'],
  ['ExpiredTokenException', 'login'],
  ['UnrecognizedClientException', 'login'],
  ['LimitExceededException', 'temporary'],
  ['Throttling', 'rate'],
  ['ThrottlingException', 'rate'],
]);

/** Replies that refuse to relay to a recipient. */
const relayingDeniedPattern = /relay(?:ing)? (?:access )?(?:denied|not permitted)|unable to relay/;

/** Replies that refuse the account. Relays use the same codes for messages, so most are recognized by their text. */
const accountRefusalPatterns: readonly RegExp[] = [
  // Gmail
  /^5\d\d 5\.4\.5 /,
  /mail (?:relay|sending) denied|invalid credentials for relay|email quota exceeded/,
  // Microsoft 365
  /^5\d\d 5\.(?:1\.90|2\.25[1-5]|7\.(?:57|64|139|23[236]|50[1-38]|70[058]|750)) /,
  /submission ?quota ?exceeded|outboundspamexception|bad outbound sender/,
  // Amazon SES
  /sending (?:is )?(?:paused|suspended|disabled)|not authorized to perform|configuration set .*does not exist/,
  // Mailgun
  /not allowed to send(?::| large batches)/,
  // Postfix
  relayingDeniedPattern,
  /client host (?:\S+ )?(?:rejected|blocked)|helo command rejected/,
  /sasl login name rejected|authentication (?:is )?required/,
  // These and others
  /\b(?:daily|hourly|monthly|sending|sender|outbound|outgoing|relay) (?!thread )(?:\w+ ){0,3}(?:quota|limit)/,
  /\b(?:quota|limit) (?:\w+ ){0,2}(?:per|for the|for this) (?:hour|day|month)|\bmax(?:imum)? \w+ per (?:hour|day|month)/,
  /^5\d\d 5\.7\.\d+ (?!.*(?:mailbox|inbox|storage|over quota)).*(?:quota|rate limit)/,
  /\bcredits? (?:\w+ )?(?:exceeded|exhausted)|(?:out of|insufficient|not enough) credits?/,
  /(?<!email |recipient |recipient's |mailbox )\baccount (?:\w+ ){0,3}(?:suspended|disabled|paused|blocked|locked|terminated|banned|deactivated)/,
];

/** Those among the refusals of the account that are about its credentials, or the way in which it logs in. */
const credentialsPattern = /^5\d\d 5\.7\.(?:57|139) |invalid credentials|sasl login|authentication (?:is )?required/;

/** Replies that refuse the address in `From`: those of Postfix, Microsoft 365, SendGrid, Resend and Postmark. */
const senderRefusalPattern =
  /sender address rejected|sender verify failed|send ?as ?denied|^5\d\d 5\.7\.60 |verified sender identity|domain is not verified|sender signature/;

/**
 * Replies about one recipient or one message, even if other patterns match too. Mailgun's sandbox refuses single
 * recipients.
 */
const singleMessagePattern = /^\d+ \d\.(?:1\.(?:[1-36]|10)|2\.(?:[13]|12[12])|3\.4) |authorized recipients|\bsize\b/;

/** Replies that say that a message is too large (RFC 3463, sections 3.3 and 3.4). */
const tooLargePattern = /^\d+ \d\.(?:2\.3|3\.4) |\bsize\b|too (?:large|big)\b/;

/** Replies that ask to slow down. Some relays send them with a 5xx code. */
const throttlePattern =
  /too many (?:\w+ )?(?:requests|messages|e?mails|connections)|\brate[ -]?limit|sending rate|throttl|slow down|too fast|^4\d\d .*(?:too much mail|too many login|concurrent connections)/;

/** Replies that defer a first email from an unknown sender, to see whether it is retried. */
const greylistingPattern = /gr[ae]y-?list/;

/** Replies that say that a mailbox or its domain doesn't exist. */
const unknownMailboxPattern =
  /^\d+ \d\.1\.(?:[1-36]|10) |(?:unknown|no such|invalid|inactive|bad) (?:\w+ )?(?:user|mailbox|recipient|domain|`?to\b)|(?:user|mailbox|recipient|address|account|domain) (?:\w+ )?(?:unknown|not found)|(?:does not|doesn't|no longer) exist/;

/** Replies that say that a domain has no mail server, as after a typo. */
const unknownDomainPattern =
  /^\d+ \d\.4\.4 |unroute?able|\bno (?:valid )?mx\b|\binvalid (?:dns )?mx\b|\bnull ?mx\b|nxdomain|(?:host|domain)(?: name)? (?:not found|unknown)|unresolvable|non-?existent (?:domain|host)/;

/**
 * The reply with which Microsoft 365 says that it can't save the message in the sender's mailbox. The rest of that
 * reply reads like a full mailbox of the recipient.
 */
const fullOutboxPattern = /storedrv\.submission\.exception: ?\S*quotaexceeded/;

/** Returns a reply as one lowercase line without addresses. Users choose those, so their words must not count. */
const normalizeReply = (reply: string): string =>
  reply
    .slice(0, 2_000)
    .toLowerCase()
    .replaceAll(/<[^>]*>|\S*@\S*/g, '<>')
    .replaceAll(/\n\d{3}[ -](?:\d\.\d+\.\d+ )?/g, ' ')
    .replace(/^(\d{3})-/, '$1 ')
    .replaceAll(/\s+/g, ' ');

/** Whether a reply asks the sender to slow down. */
export const isThrottle = (reply: string): boolean =>
  throttlePattern.test(normalizeReply(reply)) && !singleMessagePattern.test(normalizeReply(reply));

/** Whether a refusal of the account is about its credentials, and not about its quota or its state. */
export const isAboutCredentials = (reply: string): boolean => credentialsPattern.test(normalizeReply(reply));

/** Whether a reply says that the message is too large. */
export const isTooLarge = (reply: string): boolean => tooLargePattern.test(normalizeReply(reply));

/** Whether a reply says that the email is greylisted. */
export const isGreylisting = (reply: string): boolean => greylistingPattern.test(normalizeReply(reply));

/** Whether a reply says that the recipient's mailbox or domain doesn't exist. */
export const isUnknownMailbox = (reply: string): boolean =>
  [unknownMailboxPattern, unknownDomainPattern].some((pattern) => pattern.test(normalizeReply(reply)));

/** Whether a reply refuses to relay. That can concern all recipients, or only those of some domains. */
export const deniesRelaying = (reply: string): boolean => relayingDeniedPattern.test(normalizeReply(reply));

/**
 * Finds out from its text whether a reply refuses the account or the sender. Returns undefined if it may concern only
 * one message.
 *
 * @param reply the lines of an SMTP reply, or the message of a provider's error
 * @param from the address of the sender
 */
export function detectRefusal(reply: string, from?: string): 'account' | 'sender' | undefined {
  const normalized = normalizeReply(reply);
  if (fullOutboxPattern.test(normalized)) return 'account';
  if (singleMessagePattern.test(normalized)) return undefined;
  if (senderRefusalPattern.test(normalized)) return 'sender';
  // Amazon SES lists the addresses that aren't verified. In its sandbox, they can be recipients.
  if (/address is not verified/.test(normalized)) {
    const listed = reply
      .slice(0, 2_000)
      .toLowerCase()
      .split(/[\s,<>]+/)
      .map((token) => token.replace(/\.$/, ''));
    return from !== undefined && listed.includes(from.toLowerCase()) ? 'sender' : undefined;
  }
  return accountRefusalPatterns.some((pattern) => pattern.test(normalized)) ? 'account' : undefined;
}
