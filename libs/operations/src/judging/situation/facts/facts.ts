import type { ErrorCause, HandlerPlan, SenderTrouble } from '../../../../../monitoring/src';
import type { CurrentObstacle, Mismatch } from '../../../../../queue/src';
import type { PauseView } from '../../../reading/channels/pause-list';
import type { OverdueTick, ScheduleTrouble } from '../../../reading/schedule/schedules.sql';
import type { NonEmpty } from '../lists';
import type { EmailsWithLostCopies, UnsentEmails } from '../../../built-in-channels/judging/emails.sql';

/** Counts of one minute of a channel. */
export interface MinuteFacts {
  readonly at: Date;
  readonly succeeded: number;
  readonly retried: number;
  readonly failed: number;
  /** A histogram of the whole delivery times of the successful deliveries, with the buckets of `deliveryTimeBounds`. */
  readonly deliveryTimes?: readonly number[] | null;
  /** Deliveries that were due in this minute, if they were counted. */
  readonly due: number | null;
}

/** The counts and settings of one channel, on which the rules judge it. */
export interface ChannelFacts {
  readonly channel: string;
  /** The channel's `maxAge` and `lease` in ms, and the settings of its lanes. Undefined if this process lacks it. */
  readonly limits:
    | {
        readonly maxAge: number;
        readonly lease: number;
        readonly lanes?: ReadonlyMap<
          string | null,
          { readonly maxAge: number; readonly declared?: { readonly isOff?: boolean } }
        >;
      }
    | undefined;
  /** Whether the channel has no deliveries at all. */
  readonly isEmpty: boolean;
  /** Whether a pending delivery has replaced one that failed. */
  readonly hasStreaks: boolean;
  /** The settings of the channel's handlers. Empty unless it has pending deliveries. */
  readonly plans: readonly HandlerPlan[];
  readonly pending: number;
  /** Pending deliveries without those that are scheduled for later. */
  readonly waiting: number;
  /** Since when the oldest of the `waiting` deliveries waits. */
  readonly oldest: Date | null;
  /** Pending deliveries whose time has come, including the running ones, but not those in blocked ordering keys. */
  readonly due: number;
  readonly failed: number;
  /** The `failed` deliveries that failed in the last day. */
  readonly failedLately: number;
  /** How long a due delivery has waited for a worker, in ms. */
  readonly overdue: number;
  /** Whether deliveries are being sent. This is only checked if one is overdue, and is otherwise true. */
  readonly isSending: boolean;
  /** The counts of each minute of the last hour, oldest first. */
  readonly minutes: readonly MinuteFacts[];
  /** The number of receivers that have had an attempt. They are only counted if at least five receivers fail. */
  readonly knownReceivers: number;
  /**
   * The last success of each receiver that works, in ms since 1970. This is only read if at least five receivers fail,
   * and has the newest successes, up to as many as there are failing receivers.
   */
  readonly successes: readonly number[];
}

/** A receiver that has accepted nothing for at least a minute. */
export interface FailingFacts {
  readonly channel: string;
  readonly lane: string | null;
  readonly since: Date;
  readonly error: string | null;
  readonly errorsDiffer: boolean;
  readonly cause: ErrorCause;
  /**
   * The time since which the relay has accepted no email of any handler. It is set only for an email handler that fails
   * at the relay, while the relay is down.
   */
  readonly relayDownSince: Date | null;
  /** Whether the receiver has ever accepted a message. */
  readonly hasWorked: boolean;
  /** Whether its messages fail immediately instead of being retried. */
  readonly refuses: boolean;
  /** The failed attempts in this outage, as far as workers have reported them. */
  readonly failures: number;
  readonly waiting: number;
  /** Since when the oldest of the `waiting` deliveries waits. */
  readonly oldest: Date | null;
  /** The time of the next attempt. */
  readonly next: Date | null;
  /** The earliest deadline of a waiting delivery. */
  readonly deadline: Date | null;
  /** The deliveries that failed in this outage and were not retried or cancelled. */
  readonly failed: number;
  /** The `failed` deliveries that failed in the last day. */
  readonly failedLately: number;
}

/** The deliveries of a channel that are being retried. */
export interface RetryFacts {
  readonly channel: string;
  /** The lane or handler that all of them have. Empty if they have none, and null if they have several. */
  readonly lane: string | null;
  readonly count: number;
  /** Whether there may be more than `count`. The other fields describe only the counted ones. */
  readonly capped: boolean;
  /** The most frequent error. */
  readonly error: string;
  readonly sameError: boolean;
}

/** A receiver with deliveries that keep failing. The counts are those of `StuckRow`. */
export interface StuckFacts {
  readonly channel: string;
  readonly lane: string | null;
  /** The most frequent error of the stuck deliveries. */
  readonly error: string | null;
  readonly errorsDiffer: boolean;
  /** The kind of the stuck messages, such as their event type. Null if a sample of them has several titles, or none. */
  readonly title: string | null;
  readonly waiting: number;
  readonly blocking: number;
  readonly failed: number;
  readonly blocked: number;
  /** Whether the receiver has accepted others while these failed. */
  readonly acceptsOthers: boolean;
  /** Whether other deliveries of the receiver only wait for their first retry after an outage. */
  readonly hasLeftovers: boolean;
  /** Whether some have their failures from deliveries that they replaced, and so may have no error themselves. */
  readonly inherits: boolean;
  /** The ids of the newest stuck deliveries. */
  readonly sample: readonly string[];
  readonly since: Date;
  readonly next: Date | null;
  readonly lastSuccessAt: Date | null;
}

/** A channel that has paused itself. The sentences are null if it gave none. */
export interface SelfPauseFacts {
  readonly channel: string;
  readonly reason: string;
  readonly since: Date;
  readonly problem: string | null;
  readonly advice: string | null;
}

/** A receiver that is not down, but whose messages have been due for over a minute. */
export interface LaggingFacts {
  readonly channel: string;
  readonly lane: string;
  readonly since: Date;
  readonly waiting: number;
  /** The mean duration of its recent attempts. */
  readonly averageMs: number | null;
  /** The number of its recent attempts, which reach back at least ten minutes. */
  readonly attempts: number;
}

/** A receiver whose outage has ended, and for which messages of that time still wait for a retry. */
export interface LeftoverRetryFacts {
  readonly channel: string;
  readonly lane: string | null;
  readonly since: Date;
  readonly until: Date;
  readonly error: string | null;
  /** Retries that are not due yet, and those `behind` them in their ordering keys. */
  readonly waiting: number;
  readonly behind: number;
  readonly next: Date | null;
  /** Whether the workers are bringing the retries forward by themselves. */
  readonly isCatchingUp: boolean;
}

/** Receivers of a channel that were down together and are back. */
export interface RecoveredFacts {
  readonly channel: string;
  /** Null if there were several, or for what the channel sends without a lane. */
  readonly lane: string | null;
  readonly receivers: number;
  readonly since: Date;
  readonly until: Date;
  readonly error: string | null;
  readonly errorsDiffer: boolean;
  readonly failed: number;
}

/** A pause or hold, with the number of deliveries that it keeps waiting. */
export interface PauseFacts extends PauseView {
  /** The deliveries that wait in a paused lane. This is 0 for a paused channel: see its `ChannelFacts`. */
  readonly waiting: number;
}

/** A part of the application's work: deliveries of a handler, or those that a channel sends without a lane. */
export interface Work {
  readonly channel: string;
  /** The lane of the deliveries. */
  readonly key: string;
  readonly handler: string | null;
  readonly error: string | null;
  readonly since: Date;
}

/** Work that has failed and was given up. The error is the most frequent one among the newest deliveries. */
export interface LostWork extends Work {
  readonly failed: number;
  /** The `failed` ones that failed within `recentFailuresMs`. */
  readonly failedJustNow: number;
  readonly sameError: boolean;
  /** Whether the newest ones are all emails whose address was refused. */
  readonly areAddressesRefused: boolean;
  /** Whether the newest ones are all ticks that a newer one has replaced, and which can't be retried. */
  readonly areReplacedTicks: boolean;
}

/** Webhooks to customers' endpoints that have failed with one error for which the application is at fault. */
export interface LostWebhooks {
  readonly error: string;
  readonly failed: number;
  /** The `failed` ones that failed in the last day. */
  readonly failedLately: number;
  /** The `failed` ones that failed within `recentFailuresMs`. */
  readonly failedJustNow: number;
  readonly since: Date;
}

/**
 * Work that is pending and not scheduled for later. The error and the next attempt are those of the oldest delivery
 * that was examined.
 */
export interface WaitingWork extends Work {
  readonly waiting: number;
  readonly next: Date | null;
  readonly dueSince: Date | null;
  /** The settings that workers have reported for the handler. */
  readonly plan: HandlerPlan | undefined;
  /** Since when the newest delivery waits. */
  readonly newest: Date;
  readonly running: number;
  /** The start of the longest running attempt. */
  readonly runningSince: Date | null;
  /** The earliest time at which one of the running deliveries became due. */
  readonly runningDueSince: Date | null;
  /** The earliest due time of the deliveries that are not running. */
  readonly queuedSince: Date | null;
  /**
   * Whether all deliveries that are older than the default of `lateAfter` are running, and earlier attempts had not yet
   * made them late.
   */
  readonly areOldOnesRunning: boolean;
  /** The mean duration of its recent attempts. */
  readonly averageMs: number | null;
  /** Whether an attempt runs, or has ended lately. */
  readonly isActive: boolean;
  /** Emails in flight for which the transport's answer is long overdue. */
  readonly unanswered: number;
  /** The highest number of crashes of one delivery. */
  readonly crashes: number;
  /** When the lease of the last crashed attempt ended. */
  readonly crashedAt: Date | null;
  /** Whether a crashed attempt has not been taken over yet, or is being repeated. */
  readonly isInterrupted: boolean;
  /** Whether a delivery has succeeded after a crash. */
  readonly hasSurvived: boolean;
}

/** A replay that is running, or whose last deliveries may still wait. */
export interface ReplayFacts {
  readonly channel: string;
  readonly handler: string;
  /** The number of events that the replay has queued so far. */
  readonly queued: number;
  /** The number of events that the replay has yet to queue. If `capped`, there may be more. */
  readonly left: number;
  readonly capped: boolean;
  /** The time between two events in ms, if they are spread. */
  readonly gap: number;
  readonly startedAt: Date;
  readonly endedAt: Date | null;
}

/** Where a handler throws an error, if its newest deliveries with that error and status agree. */
export interface ErrorPlaceFacts {
  readonly channel: string;
  readonly handler: string;
  readonly error: string;
  readonly status: 'pending' | 'failed';
  readonly place: string;
}

/** The process that runs a handler, or was the last to do so. */
export interface RunnerFacts {
  readonly channel: string;
  readonly handler: string;
  readonly application: string;
  readonly host: string;
  /** `replaced`: its application has newer processes, which lack the handler. */
  readonly state: 'live' | 'replaced' | 'drained' | 'stopped' | 'silent';
}

/** Handlers that keep recording their own events. */
export interface LoopFacts {
  readonly handlers: NonEmpty<string>;
  /** The type of the newest event in the loop. */
  readonly type: string;
}

/** Everything that the situation depends on, from one moment. */
export interface Facts {
  /** The time of the reading, by the database's clock. */
  readonly now: Date;
  readonly channels: readonly ChannelFacts[];
  readonly failing: readonly FailingFacts[];
  /** Receivers that aren't down yet, but whose error won't end by itself, such as 401. */
  readonly refusing: readonly FailingFacts[];
  readonly lost: readonly LostWork[];
  readonly lostWebhooks: readonly LostWebhooks[];
  readonly waiting: readonly WaitingWork[];
  readonly replays: readonly ReplayFacts[];
  readonly errorPlaces: readonly ErrorPlaceFacts[];
  readonly overdueTicks: readonly OverdueTick[];
  /** The event types whose schedules from `recorder.schedule` are due or failing. */
  readonly scheduleTroubles?: readonly ScheduleTrouble[];
  readonly loops: readonly LoopFacts[];
  /** Whether workers have ended repeatedly, soon after their start and without shutting down. */
  readonly areProcessesDying: boolean;
  /** The work that processes without shutdown hooks have run lately. This is only read after crashes. */
  readonly withoutHooks: readonly Pick<Work, 'channel' | 'handler'>[];
  /** The emails of the last day that were cancelled because nothing could send them, or that expired. */
  readonly unsentEmails: readonly UnsentEmails[];
  /** The emails of the last day that a further recipient will never get, by channel. */
  readonly lostCopies: readonly EmailsWithLostCopies[];
  /** Two of the receivers that have begun to fail, but don't count as down yet. */
  readonly newlyFailing: readonly { readonly channel: string; readonly lane: string | null }[];
  /** The waiting deliveries of each channel whose last attempt has failed. */
  readonly retries: readonly RetryFacts[];
  /** Set if deliveries wait, but `retries` was not read. */
  readonly lacksRetries?: boolean;
  readonly recovered: readonly RecoveredFacts[];
  readonly stuck: readonly StuckFacts[];
  readonly mismatches: readonly Mismatch[];
  /** The process that runs each handler, or last ran it. This is only read if work has waited for a while. */
  readonly runners: readonly RunnerFacts[];
  readonly senders: readonly SenderTrouble[];
  readonly ownPauses: readonly SelfPauseFacts[];
  readonly lagging: readonly LaggingFacts[];
  /** The receivers with a backlog that waits for the rate of emails, or for the learned rate of an endpoint. */
  readonly paced: readonly { readonly channel: string; readonly lane: string | null }[];
  /** Receivers that are back after an outage, while messages still wait for their retry. */
  readonly leftoverRetries: readonly LeftoverRetryFacts[];
  readonly pauses: readonly PauseFacts[];
  readonly obstacles: readonly CurrentObstacle[];
  /** The names of the checks that took too long. Their lists are empty, although there may be something to find. */
  readonly omitted: readonly string[];
}
