/** How many messages one page of a list has. */
export const messagesPerPage = 50;

/** One page of a list. */
export interface WebhookPage<T> {
  readonly items: readonly T[];
  /** Pass it to the same call for the next page. `undefined` on the last one. */
  readonly next: string | undefined;
}

/**
 * The result of an attempt, as tenants may see it:
 *
 * - `answered`: with `status`
 * - `no_answer`: connected, but no response in time
 * - `not_connected`: the address is unknown, refused the connection or may not be used. The duration is withheld, since
 *   it would tell these apart
 * - `certificate`: TLS failed; see `tls`
 * - `closed`: the connection was closed during the request
 * - `disabled`: not sent, because the endpoint was disabled
 * - `interrupted`: by this application, which repeats the attempt
 */
export type AttemptReason =
  | 'answered'
  | 'no_answer'
  | 'not_connected'
  | 'certificate'
  | 'closed'
  | 'disabled'
  | 'interrupted';

/**
 * Why TLS failed:
 *
 * - `expired`, `not_yet_valid`, `self_signed`: the certificate
 * - `wrong_name`: the certificate is for another host
 * - `incomplete_chain`: the server sent no intermediate certificate that leads to a public authority
 * - `untrusted`: the chain ends at an authority that is not public
 * - `plain_http`: the port doesn't speak TLS
 * - `handshake`: no common version or cipher, or the server refused the handshake
 */
export type TlsProblem =
  | 'expired'
  | 'not_yet_valid'
  | 'self_signed'
  | 'wrong_name'
  | 'incomplete_chain'
  | 'untrusted'
  | 'plain_http'
  | 'handshake'
  | 'other';

/** The start of a response's body. The receiver chose it: show it as text. */
export interface ResponseText {
  /** The first KiB of the body. Bytes that aren't text are U+FFFD, and values of custom headers are `[hidden]`. */
  readonly text: string;
  /** Whether the body was longer, or didn't end in time. */
  readonly truncated: boolean;
}

/** A header that was sent with a failed attempt. */
export interface RequestHeader {
  readonly name: string;
  /** `undefined` for custom and legacy headers, whose values may be secrets. */
  readonly value: string | undefined;
}

/** One attempt to send a message to an endpoint, as tenants see it. */
export interface WebhookAttempt {
  readonly at: Date;
  /** How long the request took, in ms. */
  readonly duration: number | undefined;
  /** The HTTP status of the response. */
  readonly status: number | undefined;
  readonly reason: AttemptReason;
  /** Whether the endpoint accepted the message: a status of 200 to 299. */
  readonly accepted: boolean;
  /** Whether it was requested with `resend`, `recover`, `resendFailed` or `sendTest`. */
  readonly manual: boolean;
  /** Why TLS failed, if the reason is `certificate`. */
  readonly tls?: TlsProblem;
  /** The `Location` of a redirect, which is never followed. The receiver chose it: show it as text. */
  readonly location?: string;
  /** The start of a failed attempt's response, with the option `endpoints.responses`. Missing if it was empty. */
  readonly response?: ResponseText;
  /** The headers that a failed attempt sent. */
  readonly requestHeaders?: readonly RequestHeader[];
}

/** An attempt in the list of an endpoint. */
export interface EndpointAttempt extends WebhookAttempt {
  readonly messageId: string;
  /** `undefined` after the message was deleted. */
  readonly type: string | undefined;
  readonly subject?: string | undefined;
}

/**
 * A message's state at one endpoint. `failed` includes messages that were due while the endpoint was disabled.
 * `not_sent` means that it was cancelled or filtered, or that the endpoint has unsubscribed from its type. An
 * `accepted` message stays so, whatever becomes of a resend.
 */
export type MessageState = 'waiting' | 'accepted' | 'failed' | 'not_sent';

/** A message at one endpoint. */
export interface MessageAtEndpoint {
  readonly endpointId: string;
  readonly state: MessageState;
  /** When a waiting message, or the resend of an accepted one, is due. The time is in the past while it is being sent. */
  readonly nextAttemptAt: Date | undefined;
  /** How many messages with the same subject wait for this one at an ordered endpoint. */
  readonly blocks?: number;
  /** The id of the first message with the same subject, if this one waits for it at an ordered endpoint. */
  readonly waitsFor?: string;
  /** Set if the message is `not_sent` because of `skip`. */
  readonly skipped?: true;
  /** Set if the `filter` of the endpoint's format refused it last. Unless it was accepted before, it is `not_sent`. */
  readonly filtered?: true;
  /** Set if the message is `not_sent`, and the endpoint doesn't subscribe to its type now. */
  readonly unsubscribed?: true;
}

/** A published message in a list, with its state at each endpoint. */
export interface MessageSummary {
  /** `msg_…`, as in the header `webhook-id`. */
  readonly id: string;
  readonly type: string;
  /** The subject that was passed to `publish`. */
  readonly subject?: string | undefined;
  /** The idempotency key that was passed to `publish`. */
  readonly key?: string | undefined;
  readonly createdAt: Date;
  /** The message's state at each endpoint that still exists. */
  readonly endpoints: readonly MessageAtEndpoint[];
  /** The ids of the endpoints that were removed before they accepted the message. The filter `not_sent` finds it. */
  readonly notSentToRemoved?: readonly string[];
  /** The ids of the endpoints that were removed after they had accepted the message. */
  readonly acceptedByRemoved?: readonly string[];
}

/** A published message with its body and its attempts. */
export interface MessageDetail extends MessageSummary {
  /**
   * The exact text that is sent. `undefined` if its storage key is missing from the keyring, or the endpoint's format
   * fails. With `limited`, it is also `undefined` if formats have a `body` and the message's endpoints were removed.
   */
  readonly body: string | undefined;
  readonly endpoints: readonly (MessageAtEndpoint & {
    /** Newest first. */
    readonly attempts: readonly WebhookAttempt[];
  })[];
}

/** Selects messages, by when they were published and other conditions. They must match all of them. */
export interface MessageFilter extends TimeSpan {
  /** A subject, a key, a message id or an event type. */
  readonly search?: string;
  readonly endpoint?: string;
  readonly type?: string;
  /** Compared exactly. */
  readonly subject?: string;
  /**
   * The state at any endpoint, or at `endpoint`. `blocking` means that an attempt has failed, and that other messages
   * with the same subject wait for this one.
   */
  readonly state?: MessageState | 'blocking';
  /** The `next` of the previous page. */
  readonly before?: string;
}

/** A range of time. A missing bound leaves that side open. */
export interface TimeSpan {
  readonly from?: Date;
  /** The end of the range, which is exclusive. */
  readonly until?: Date;
}

/** How many failed messages `resendFailed` would send again. */
export interface FailedCount {
  readonly count: number;
  /** Whether counting took too long: there are more than `count`. */
  readonly capped: boolean;
  /** Pass it to `resendFailed`, which then sends only the messages that were counted. */
  readonly asOf: Date;
}

/** How far `resendFailed` has come. */
export interface ResendProgress {
  /**
   * - `sending`
   * - `done`: every message was queued again. `messages` shows which of them were accepted
   * - `stopped`: the endpoint kept failing, or an operator stopped it
   */
  readonly state: 'sending' | 'done' | 'stopped';
  /** The number that `resendFailed` returned. */
  readonly count: number;
  /** Messages that were not sent again. After a stop, they remain failed. */
  readonly left: number;
  /** The status of the response that stopped it; `undefined` if there was none. */
  readonly lastStatus: number | undefined;
  readonly startedAt: Date;
  readonly endedAt: Date | undefined;
}
