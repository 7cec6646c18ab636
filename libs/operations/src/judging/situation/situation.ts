import type { ErrorCause } from '../../../../monitoring/src';
import type { DeliveryConditions } from '../../core/conditions';
import type { Receiver } from '../../core/receiver';

/** What can be wrong, worst first. The last two say that nothing is. */
export const situationKinds = [
  /** PostgreSQL doesn't respond, or a query took too long; `problem` is set then. */
  'database_down',
  /**
   * Deliveries are due, and no worker claims them: of a channel, or of a `handler`. With the error `crashed`, the
   * workers crash.
   */
  'not_sending',
  /** A channel has paused itself and says why, or there is a problem such as a missing setting or an endless loop. */
  'obstacle',
  /** All channels are paused. */
  'all_paused',
  /** All messages of a sender of the inbox are refused or ignored, or its broker is not consumed. */
  'sender_fails',
  /** Five or more receivers of a channel fail in the same way, and they are most of those that were tried since. */
  'most_fail',
  /** A receiver fails, and its messages are retried. */
  'receiver_fails',
  /** A receiver refuses every message, and they are not retried. */
  'receiver_refuses',
  /** A receiver answers some messages with an error, and accepts others. */
  'receiver_rejects',
  /** Some deliveries keep failing: of one `receiver`, or of several `receivers`. */
  'stuck',
  /** A receiver is back, and messages still wait for their next retry. */
  'answers_again',
  /** A receiver is back, but messages failed while it was down. */
  'recovered',
  /**
   * Deliveries are recorded faster than they are sent: of a channel, or of one `receiver`. Or they are late for another
   * reason. As a note, a handler's work takes long as planned.
   */
  'behind',
  /** An operator or a channel paused a channel or a receiver. */
  'paused',
  /** Messages failed without an outage of their receiver, or block `waiting` others of their ordering keys. */
  'failed',
  /** Receivers that have failed for more than a day, or are among many that fail without a common cause. */
  'long_failing',
  /** Messages failed because their receivers were disabled or removed. */
  'disabled',
  'fine',
  'nothing_yet',
] as const;

/** The kind of a problem of the queue, or `fine` or `nothing_yet` if there is none. */
export type SituationKind = (typeof situationKinds)[number];

/** How urgent a situation is, from `critical` down to `ok`. */
export type Severity = 'critical' | 'warning' | 'note' | 'ok';

export const severitiesWorstFirst: readonly Severity[] = ['critical', 'warning', 'note', 'ok'];

/** What an operator can do about a situation, the most useful first. */
export type SituationAction =
  /** Load the page again. */
  | 'reload'
  /** Look at the messages that `messages` selects. */
  | 'see'
  /** Look at `receiver`. */
  | 'see_receiver'
  /** Look at `receivers({ channel, failing: true })`. */
  | 'see_receivers'
  /** `sendNow` to the receiver. */
  | 'send_one'
  /** `begin('send', messages)` */
  | 'send_all'
  /** `begin('retry', messages)` */
  | 'retry_all'
  /** `pause({ channel, lane })` */
  | 'pause'
  /** `resume({ channel, lane })` */
  | 'resume';

/** The state of the queue, or one of its problems. */
export interface Situation {
  readonly kind: SituationKind;
  readonly severity: Severity;
  /**
   * What happens to the application's own work: that of a handler, of a sender, or of a channel without lanes, such as
   * email. Webhooks to customers count too if the application is at fault, for example its format.
   *
   * - `lost`: it was given up, and no operator has retried or cancelled it
   * - `late`: it has waited for half an hour, or for its handler's `lateAfter`
   * - `at_risk`: something endangers it that won't end by itself, such as crashes or a wrong secret
   */
  readonly harm?: 'lost' | 'late' | 'at_risk' | null;
  /** The name of the handler or email handler that it is about. */
  readonly handler?: string | null;
  /** Null if it affects all channels. */
  readonly channel: string | null;
  /** Set if it affects a single receiver. */
  readonly receiver: Receiver | null;
  readonly since: Date | null;
  /**
   * End of an outage or of a pause. `receiver_rejects`: the last success. `behind`: when a rate limit or a replay will
   * have worked off what waits, or the `running` attempt times out.
   */
  readonly until: Date | null;
  /** The last error, such as `503` or `timeout`. Null if there was none. */
  readonly error: string | null;
  /** What the error says about the receiver. */
  readonly cause?: ErrorCause | null;
  /**
   * `receiver_rejects`: the kind of the rejected messages, such as their event type, or null. `sender_fails`: the
   * sender. `not_sending`: the handler.
   */
  readonly title?: string | null;
  /** `behind` with a `receiver`: the mean duration of its recent attempts. */
  readonly averageMs?: number | null;
  /** Whether all errors since then were the same. */
  readonly sameError: boolean;
  /** Messages that wait, not counting those scheduled for later. */
  readonly waiting: number;
  /** Messages that failed and were not retried or cancelled since. */
  readonly failed: number;
  /** Deliveries that keep failing, or that have failed and block their ordering key. */
  readonly stuck?: number;
  /** Deliveries that wait behind the stuck ones. */
  readonly blocked?: number;
  /** `behind`: the number of running deliveries, if the finding is about a long attempt. `since` is then its start. */
  readonly running?: number;
  /** `receiver_fails` and `receiver_refuses`: the failed attempts `since` then. The last minute may be missing. */
  readonly failures?: number;
  /** Where a handler throws the `error`, as in `failures()`. Null if there are several places, or none is known. */
  readonly place?: string | null;
  readonly nextAttemptAt: Date | null;
  /** When the first waiting message expires, if that happens within an hour. */
  readonly firstExpiryAt: Date | null;
  /**
   * Whether no waiting message expires within an hour. False if this process doesn't have the channel, and so not its
   * `maxAge`.
   */
  readonly isSafe: boolean;
  /** The number of receivers. For `most_fail`, `of` is the number of those that were tried since. */
  readonly receivers: { readonly count: number; readonly of: number } | null;
  /** `behind`: when the backlog will be gone. */
  readonly backlog: Backlog | null;
  /** `fine`: the last hour. */
  readonly lastHour: {
    readonly delivered: number;
    /** The median of the whole delivery time, as in `chart()`. */
    readonly medianDeliveryMs: number | null;
  } | null;
  /** How many queued emails expired unsent in the last 24 hours. Only the note about them has it. */
  readonly expired?: number;
  /** How many emails of `channel` have lost a copy in the last 24 hours. Only the note about them has it. */
  readonly withLostCopies?: number;
  /** `fine`: what is being retried in each channel, although that is no problem yet. Only set if there is any. */
  readonly retries?: readonly {
    readonly channel: string;
    /** Null if they go to several receivers. */
    readonly receiver: Receiver | null;
    readonly count: number;
    /** Whether there may be more than `count`. The other fields describe only the counted ones. */
    readonly capped: boolean;
    /** The most frequent error. */
    readonly error: string;
    readonly sameError: boolean;
  }[];
  /** `paused`: the operator, or null if a channel or the module paused it. */
  readonly pausedBy: string | null;
  /** The problem and what to do, as sentences, where the other fields don't tell. */
  readonly problem: string | null;
  readonly advice: string | null;
  /** The `problem` as a headline without a full stop, and the sentences that follow it. Only set with a `problem`. */
  readonly statement?: { readonly headline: string; readonly details: string };
  /**
   * Selects the messages that `waiting` or `failed` counts, for the list and for `begin`. For stuck deliveries, several
   * receivers and a channel's backlog, it is approximate.
   */
  readonly messages: DeliveryConditions | null;
  readonly actions: readonly SituationAction[];
  /**
   * Set for a warning about something that has ended, such as a delivery that was given up yesterday. It ranks behind
   * the warnings about what is still going on.
   */
  readonly isOver?: boolean;
  /** Whether there is no other problem, and no other delivery is being retried. */
  readonly isOnly: boolean;
  /** The other problems, worst first. Empty for each of them. */
  readonly further: readonly Situation[];
  /** When this was read, by the database's clock. */
  readonly at: Date;
}

/** The deliveries of one channel that are being retried. */
export type Retries = NonNullable<Situation['retries']>[number];

/** How a backlog develops, from its size in the last minutes. */
export interface Backlog {
  readonly due: number;
  /** Change per minute: negative while it shrinks. Null if it isn't known yet. */
  readonly perMinute: number | null;
  /** When it will be gone; null while it grows. */
  readonly goneAt: Date | null;
}
