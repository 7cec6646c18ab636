import type { PauseView } from '../../reading/channels/pause-list';
import type { ScheduleView } from '../../reading/schedule/schedule';
import type { Severity } from '../situation/situation';

/** Selects handlers. */
export interface HandlerFilter {
  /** Selects only the handlers that run on this event type. */
  readonly event?: string;
}

/** A handler of any application on this database, from a moment at most ten seconds ago. */
export interface HandlerView {
  readonly name: string;
  /** `handlers`, or `email.handlers` for an `@EmailHandler`. */
  readonly channel: string;
  /** Null if only its deliveries are known. */
  readonly application: string | null;
  /** The event types that it runs on. */
  readonly events: readonly string[];
  /** The senders whose messages it gets from the inbox. */
  readonly senders: readonly string[];
  readonly schedule: ScheduleView | null;
  readonly subscribed: boolean;
  /** The application for whose events the handler has subscribed automatically, or null if it hasn't. */
  readonly subscribedFor: string | null;
  /** Whether a live process reports that it runs the handler. */
  readonly hasWorker: boolean;
  readonly settings: HandlerSettings;
  /** The severity of its worst problem. */
  readonly severity: Severity;
  /** One or two words for people, such as `Gave up`. They may change between releases. */
  readonly label: string;
  /** The handler's pauses and holds, and those of its channel and of all channels. */
  readonly pauses: readonly PauseView[];
  /**
   * The number of its deliveries in this state, as `count({ channel, handler, state })` gives it. So are the next
   * three.
   */
  readonly running: number;
  readonly due: number;
  readonly retrying: number;
  readonly scheduled: number;
  readonly failed: number;
  /** The `due` deliveries that wait behind a failure of their ordering key. */
  readonly blocked: number;
  /** Whether there were too many deliveries to read them all. The counts are then estimates. */
  readonly capped: boolean;
  /** The start of its longest running attempt. */
  readonly runningSince: Date | null;
  readonly nextRetryAt: Date | null;
  /** The time of its first scheduled delivery. */
  readonly nextScheduledAt: Date | null;
  /** The handler's attempts in six steps of ten minutes, oldest first. The last step has not ended yet. */
  readonly lastHour: readonly { readonly succeeded: number; readonly failed: number }[];
  /** The mean duration of its attempts in the last hour, or else of its latest ones. */
  readonly averageMs: number | null;
  /** When its last attempt ended. It can be up to ten minutes too early. */
  readonly lastRunAt: Date | null;
}

/**
 * The options in force for a handler, with durations in ms. Options that take a function are true if they are set. The
 * stored settings of a handler that no longer runs may lack some.
 */
export interface HandlerSettings {
  /** Class and method, such as `CrmService.sync`. */
  readonly method?: string;
  readonly transactional?: boolean;
  readonly isolation?: string;
  readonly orderingKey?: boolean;
  readonly latestOnly?: boolean;
  /** How long a delivery keeps its `dedupeKey`. Missing if the handler has none. */
  readonly dedupeUntil?: 'ended' | 'deleted';
  readonly delay?: number;
  readonly notBefore?: boolean;
  readonly tenant?: boolean;
  readonly priority?: boolean;
  readonly perSecond?: number;
  /** The most attempts that begin per second for each tenant. */
  readonly perSecondPerTenant?: number;
  readonly concurrency?: number;
  readonly globalConcurrency?: number;
  readonly batchSize?: number;
  readonly sendTimeout?: number;
  readonly maxAttempts?: number;
  readonly retry?: readonly number[] | { readonly first: number; readonly max: number };
  readonly maxAge?: number;
  readonly lateAfter?: number;
}
