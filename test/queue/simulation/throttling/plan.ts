// A plan for receivers that ask to slow down. Processes with default settings send to them.

export interface ThrottlingPlan {
  /** Several email receivers are the named transports of one mailer, and share one email handler. */
  readonly receivers: readonly ReceiverPlan[];
  /** The run ends at this time, or when the receivers have accepted everything that they ever will. */
  readonly maxMs: number;
  /**
   * Ends the run when this share of the crowd is accepted, or of a backlog that has no crowd or input beside it.
   * Default: 1.
   */
  readonly endsAtShare?: number;
  /** Default: 3. */
  readonly processes?: number;
  /** The option `pollInterval`. Polls take most of the time of a long run. */
  readonly pollIntervalMs?: number;
  /** False takes away the table of rates, so that each refusal is an ordinary retry. */
  readonly learns?: boolean;
  /** The option `perSecond` of `EmailModule`. */
  readonly emailsPerSecond?: number;
  /** The retry delays of webhooks. */
  readonly retry?: readonly number[];
  /** Lets the deliveries of all channels fail within the run. */
  readonly givesUp?: { readonly maxAttempts: number };
}

export interface ReceiverPlan {
  readonly name: string;
  /**
   * `relay` refuses the message with 454, `login` the login, and `recipient` the `RCPT TO`. `unworded` refuses the
   * message with a 421 that names no rate. `forbidding` is a provider that answers 403. The others answer 429; `api` is
   * called by a handler.
   */
  readonly kind: 'endpoint' | 'provider' | 'relay' | 'login' | 'recipient' | 'unworded' | 'forbidding' | 'api';
  /** The number of messages that are recorded at the start. */
  readonly backlog: number;
  /** Further messages, which are recorded one by one at these times. */
  readonly inputAtMs?: readonly number[];
  /** Over how many domains or event types the messages are spread. Default: 1. Each email has its own recipient. */
  readonly variety?: number;
  readonly crowd?: Crowd;
  /** Without one, it accepts everything. */
  readonly limit?: Limit;
  /** Replaces `limit` from this time on. */
  readonly later?: { readonly atMs: number; readonly limit?: Limit };
  readonly sendsRetryAfter?: boolean;
  /** How long it takes to accept a message. Default: 20. A refusal takes 5 ms. */
  readonly takesMs?: number;
  /** The option `perSecond` of an endpoint. */
  readonly perSecond?: number;
  /** Makes an endpoint ordered, and spreads its messages over this many subjects. */
  readonly subjects?: number;
  /** When single emails of another handler are recorded. */
  readonly linksAtMs?: readonly number[];
}

/** Messages for one mailbox, domain or event type, which has its own limit. They have negative numbers. */
export interface Crowd {
  /** What its emails have in common. The mailbox is at the same domain as others. Webhooks share their type. */
  readonly shares: 'mailbox' | 'domain';
  readonly count: number;
  readonly limit: Limit;
  /** When they are recorded. By default, that is just before the backlog. */
  readonly atMs?: number;
}

export type Limit =
  | { readonly type: 'bucket'; readonly perSecond: number }
  | { readonly type: 'window'; readonly calls: number; readonly ms: number }
  | { readonly type: 'concurrency'; readonly calls: number }
  | { readonly type: 'every'; readonly nth: number }
  | { readonly type: 'random'; readonly share: number }
  /** Limits only the messages whose number is a multiple of `nth`. With that `variety`, they share a domain or type. */
  | { readonly type: 'part'; readonly nth: number; readonly limit: Limit }
  /** Refuses everything. */
  | { readonly type: 'closed' }
  /** Refuses only the message with this number. */
  | { readonly type: 'message'; readonly id: number };

export interface Call {
  readonly atMs: number;
  /** The messages of a backlog count from 0, and links and further input follow them. */
  readonly id: number;
  readonly isAccepted: boolean;
}

export interface ThrottlingReport {
  /** By receiver, in the order of arrival. */
  readonly calls: Record<string, Call[]>;
  /** By receiver and number, when each message was recorded. */
  readonly recordedAtMs: Record<string, Record<number, number>>;
  /** The number of statements by name, since the backlog was recorded. */
  readonly statements: Record<string, number>;
  /** How often the email handler has run, apart from that of the links. */
  readonly handlerRuns: number;
  /** The number of deliveries by status and counted attempts, such as `succeeded 1`. */
  readonly deliveries: Record<string, number>;
  /** The age of each failed delivery when it failed, in ascending order. */
  readonly failedAfterMs: number[];
  readonly logs: string[];
}
