import type { CurrentObstacle, Mismatch } from '../../../../queue/src';
import type { PauseView } from '../../change/pauses';
import type { OverdueTick } from '../../schedule/schedules.sql';
import type { ErrorCause, HandlerPlan, SenderTrouble } from '../../../../monitoring/src';

/** Counts of one minute of a channel. */
export interface MinuteFacts {
  readonly at: Date;
  readonly succeeded: number;
  readonly retried: number;
  readonly failed: number;
  /** A histogram by `delayBounds`. */
  readonly delays: readonly number[] | null;
  /** Deliveries that were due in this minute, if they were counted. */
  readonly due: number | null;
}

export interface ChannelFacts {
  readonly channel: string;
  /** In ms; undefined if this process doesn't have the channel. */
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
  /** Whether it has no deliveries at all. */
  readonly isEmpty: boolean;
  /** Whether a pending delivery has replaced one that failed. */
  readonly hasStreaks: boolean;
  /** Of its handlers, if it has pending deliveries. */
  readonly plans: readonly HandlerPlan[];
  readonly pending: number;
  /** Pending deliveries without those that are scheduled for later. */
  readonly waiting: number;
  readonly oldest: Date | null;
  readonly due: number;
  readonly failed: number;
  /** Of these, those that failed in the last day. */
  readonly failedLately: number;
  /** How long a due delivery has waited for a worker, in ms. */
  readonly overdue: number;
  /** Whether deliveries are being sent. Only known if one is overdue. */
  readonly isSending: boolean;
  /** The last hour, oldest first. */
  readonly minutes: readonly MinuteFacts[];
  /** Receivers that have had an attempt. Only counted if at least five fail. */
  readonly knownReceivers: number;
  /** Then also the last success of the receivers that work, in ms since 1970: the newest ones, at least as many as fail. */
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
  /** Whether it has ever accepted a message. */
  readonly hasWorked: boolean;
  readonly refuses: boolean;
  /** Failed attempts since then, as far as workers have reported them. */
  readonly failures: number;
  readonly waiting: number;
  readonly oldest: Date | null;
  readonly next: Date | null;
  readonly deadline: Date | null;
  /** What failed since then and was not retried or cancelled. */
  readonly failed: number;
  /** Of these, those that failed in the last day. */
  readonly failedLately: number;
}

/** A receiver with deliveries that keep failing. The counts are those of `StuckRow`. */
export interface StuckFacts {
  readonly channel: string;
  readonly lane: string | null;
  /** The most frequent one. */
  readonly error: string | null;
  readonly errorsDiffer: boolean;
  /** Null if a sample of them has several titles, or none. */
  readonly title: string | null;
  readonly waiting: number;
  readonly blocking: number;
  readonly failed: number;
  readonly blocked: number;
  /** Whether the receiver has accepted others while these failed. */
  readonly acceptsOthers: boolean;
  /** Whether others only wait for their first retry after an outage. */
  readonly hasLeftovers: boolean;
  readonly inherits: boolean;
  readonly sample: readonly string[];
  readonly since: Date;
  readonly next: Date | null;
  readonly lastSuccessAt: Date | null;
}

/** A channel that has paused itself. The sentences are null if it gave none. */
export interface OwnPauseFacts {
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
  /** Their number. They reach back at least ten minutes. */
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

export interface PauseFacts extends PauseView {
  /** What waits in a paused lane; 0 for a channel, which counts its own. */
  readonly waiting: number;
}

/** Deliveries of a handler, or those that a channel sends without a lane. */
export interface Work {
  readonly channel: string;
  /** Their lane; for email handlers, their destination. */
  readonly key: string;
  readonly handler: string | null;
  readonly error: string | null;
  readonly since: Date;
}

/** Failed deliveries. The error is the most frequent one among the newest. */
export interface LostWork extends Work {
  readonly failed: number;
  readonly sameError: boolean;
  /** Whether the newest ones are all emails whose address was refused. */
  readonly areAddressesRefused: boolean;
}

/**
 * Pending deliveries that are not scheduled for later. The error and the next attempt are those of the oldest that was
 * examined.
 */
export interface WaitingWork extends Work {
  readonly waiting: number;
  readonly next: Date | null;
  readonly dueSince: Date | null;
  readonly plan: HandlerPlan | undefined;
  /** Since when the newest one waits. */
  readonly newest: Date;
  readonly running: number;
  /** The start of the longest running attempt, and since when a running delivery has been due. */
  readonly runningSince: Date | null;
  readonly runningDueSince: Date | null;
  /** Since when one has been due that is not running. */
  readonly queuedSince: Date | null;
  /**
   * Whether all that are older than the default of `lateAfter` are running, and earlier attempts had not yet made them
   * late.
   */
  readonly areOldOnesRunning: boolean;
  /** The mean duration of its recent attempts. */
  readonly averageMs: number | null;
  /** Whether an attempt runs, or has ended lately. */
  readonly isActive: boolean;
  /** Emails in flight for which the transport's answer is long overdue. */
  readonly unanswered: number;
  /** The most crashes of one delivery. */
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
  readonly queued: number;
  /** Events that it has yet to queue. If `capped`, there may be more. */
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
  readonly handlers: readonly string[];
  /** Of the newest event. */
  readonly type: string;
}

/** Everything that the situation depends on, from one moment. */
export interface Facts {
  /** By the database's clock. */
  readonly now: Date;
  readonly channels: readonly ChannelFacts[];
  readonly failing: readonly FailingFacts[];
  /** Receivers that aren't down yet, but whose error won't end by itself, such as 401. */
  readonly refusing: readonly FailingFacts[];
  readonly lost: readonly LostWork[];
  readonly waiting: readonly WaitingWork[];
  readonly replays: readonly ReplayFacts[];
  readonly places: readonly ErrorPlaceFacts[];
  readonly overdueTicks: readonly OverdueTick[];
  readonly loops: readonly LoopFacts[];
  /** Whether workers have ended repeatedly, soon after their start and without shutting down. */
  readonly areProcessesDying: boolean;
  /** What processes without shutdown hooks have run lately. Only read after crashes. */
  readonly withoutHooks: readonly Pick<Work, 'channel' | 'handler'>[];
  /** Two of the receivers that have begun to fail, but don't count as down yet. */
  readonly stumbling: readonly { readonly channel: string; readonly lane: string | null }[];
  readonly recovered: readonly RecoveredFacts[];
  readonly stuck: readonly StuckFacts[];
  readonly mismatches: readonly Mismatch[];
  /** Only read if work has waited for a while. */
  readonly runners: readonly RunnerFacts[];
  readonly senders: readonly SenderTrouble[];
  readonly ownPauses: readonly OwnPauseFacts[];
  readonly lagging: readonly LaggingFacts[];
  readonly back: readonly LeftoverRetryFacts[];
  readonly pauses: readonly PauseFacts[];
  readonly obstacles: readonly CurrentObstacle[];
  /** The checks that took too long, in words. Their lists are empty, although there may be something to find. */
  readonly omitted: readonly string[];
}
