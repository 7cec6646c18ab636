/** Replies that refuse to relay to a recipient. */
const relaying = /relay(?:ing)? (?:access )?(?:denied|not permitted)|unable to relay/;

/** Replies that refuse the account. Relays use the same codes for messages, so most are recognized by their text. */
const account: readonly RegExp[] = [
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
  relaying,
  /client host (?:\S+ )?(?:rejected|blocked)|helo command rejected/,
  /sasl login name rejected|authentication (?:is )?required/,
  // These and others
  /\b(?:daily|hourly|monthly|sending|sender|outbound|outgoing|relay) (?:\w+ ){0,3}(?:quota|limit)/,
  /\b(?:quota|limit) (?:\w+ ){0,2}(?:per|for the|for this) (?:hour|day|month)|\bmax(?:imum)? \w+ per (?:hour|day|month)/,
  /^5\d\d 5\.7\.\d+ (?!.*(?:mailbox|inbox|storage|over quota)).*(?:quota|rate limit)/,
  /\bcredits? (?:\w+ )?(?:exceeded|exhausted)|(?:out of|insufficient|not enough) credits?/,
  /(?<!email |recipient |recipient's |mailbox )\baccount (?:\w+ ){0,3}(?:suspended|disabled|paused|blocked|locked|terminated|banned|deactivated)/,
];

/** Replies that refuse the address in `From`: those of Postfix, Microsoft 365, SendGrid, Resend and Postmark. */
const sender =
  /sender address rejected|sender verify failed|send ?as ?denied|^5\d\d 5\.7\.60 |verified sender identity|domain is not verified|sender signature/;

/**
 * Replies about one recipient or one message, even if other patterns match too. Mailgun's sandbox refuses single
 * recipients.
 */
const single = /^\d+ \d\.(?:1\.(?:[1-36]|10)|2\.(?:[13]|12[12])|3\.4) |authorized recipients|\bsize\b/;

/** Replies that ask to slow down. Some relays send them with a 5xx code. */
const throttle =
  /too many (?:\w+ )?(?:requests|messages|e?mails|connections)|\brate[ -]?limit|sending rate|throttl|slow down|too fast/;

/** Replies that say that a mailbox or its domain doesn't exist. */
const unknownMailbox =
  /^\d+ \d\.1\.(?:[1-36]|10) |(?:unknown|no such|invalid|inactive|bad) (?:\w+ )?(?:user|mailbox|recipient|domain|`?to\b)|(?:user|mailbox|recipient|address|account|domain) (?:\w+ )?(?:unknown|not found)|(?:does not|doesn't|no longer) exist/;

/** Replies that say that a domain has no mail server, as after a typo. */
const unknownDomain =
  /^\d+ \d\.4\.4 |unroute?able|\bno (?:valid )?mx\b|\binvalid (?:dns )?mx\b|\bnull ?mx\b|nxdomain|(?:host|domain)(?: name)? (?:not found|unknown)|unresolvable|non-?existent (?:domain|host)/;

/**
 * The reply with which Microsoft 365 says that it can't save the message in the sender's mailbox. The rest of that
 * reply reads like a full mailbox of the recipient.
 */
const fullOutbox = /storedrv\.submission\.exception: ?\S*quotaexceeded/;

/** Returns a reply as one lowercase line without addresses. Addresses come from users, so their words must not count. */
const wordsOf = (reply: string): string =>
  reply
    .slice(0, 2_000)
    .toLowerCase()
    .replaceAll(/<[^>]*>|\S*@\S*/g, '<>')
    .replaceAll(/\n\d{3}[ -](?:\d\.\d+\.\d+ )?/g, ' ')
    .replace(/^(\d{3})-/, '$1 ')
    .replaceAll(/\s+/g, ' ');

/** Whether a reply asks the sender to slow down. */
export const isThrottle = (reply: string): boolean => throttle.test(wordsOf(reply)) && !single.test(wordsOf(reply));

/** Whether a reply says that the recipient's mailbox or domain doesn't exist. */
export const isUnknownMailbox = (reply: string): boolean =>
  [unknownMailbox, unknownDomain].some((pattern) => pattern.test(wordsOf(reply)));

/** Whether a reply refuses to relay. That can concern all recipients, or only those of some domains. */
export const deniesRelaying = (reply: string): boolean => relaying.test(wordsOf(reply));

/**
 * Finds out from its text whether a reply refuses the account or the sender. Returns undefined if it may concern only
 * one message.
 *
 * @param reply the lines of an SMTP reply, or the message of a provider's error
 * @param from the address of the sender
 */
export function refusalIn(reply: string, from?: string): 'account' | 'sender' | undefined {
  const words = wordsOf(reply);
  if (fullOutbox.test(words)) return 'account';
  if (single.test(words)) return undefined;
  if (sender.test(words)) return 'sender';
  // Amazon SES lists the addresses that aren't verified. In its sandbox, they can be recipients.
  if (/address is not verified/.test(words)) {
    const listed = reply
      .slice(0, 2_000)
      .toLowerCase()
      .split(/[\s,<>]+/)
      .map((each) => each.replace(/\.$/, ''));
    return from !== undefined && listed.includes(from.toLowerCase()) ? 'sender' : undefined;
  }
  return account.some((pattern) => pattern.test(words)) ? 'account' : undefined;
}
