// A replay is not stored as an operation. An operation changes a stored list of deliveries, whereas a replay creates
// new ones.
import type { Duration } from '../../../../options/src';
import type { CappedCount } from '../../core/views';

/** Selects the stored events that a handler gets. */
export interface ReplayRequest {
  /** The `name` of a `@DeliveryHandler` or an `@EmailHandler`, in any application on this database. */
  readonly handler: string;
  /** `handlers` or `email.handlers`. Only needed if both have a handler of this name. */
  readonly channel?: string;
  /** Recorded at or after this instant. Default: the oldest stored event. */
  readonly from?: Date;
  /** Recorded before this instant. Default: now. */
  readonly until?: Date;
  /** Selects only the events with this subject. */
  readonly subject?: string;
  /** Selects only this event, such as a delivery's `eventId`. Can't be combined with `from`, `until` or `subject`. */
  readonly eventId?: string;
  /** Includes the events that the handler already got. Its writes and emails are repeated. Default: false. */
  readonly again?: boolean;
}

/** Options of `replay`. */
export interface ReplayOptions {
  readonly actor: string;
  /** Spreads the events evenly over this time, up to 24 hours. Default: as fast as the handler works. */
  readonly over?: Duration;
}

/** The numbers of selected events that a replay leaves out, by reason. */
export interface ReplaySkips {
  /** The handler already got them. 0 with `again`. */
  readonly handled: number;
  /** A delivery was deleted, and it is not known whether it was this handler's. 0 with `again`. */
  readonly unknown: number;
  /** Events whose delivery to the handler is pending or has failed. */
  readonly unfinished: number;
  /** `purge` has erased them, or one of their deliveries. */
  readonly purged: number;
}

/** The counts of a replay that has skipped no events. */
export const noSkips: ReplaySkips = { handled: 0, unknown: 0, unfinished: 0, purged: 0 };

/** What a replay would do. `count` is how many events the handler would get. Counting ends after ten seconds. */
export interface ReplayPreview extends CappedCount {
  readonly skipped: ReplaySkips;
  /** The end of the period. Pass it to `replay` to leave out what was recorded since the preview. */
  readonly until: Date;
  /** What to know before starting, as sentences. */
  readonly warnings: readonly string[];
}

/** A replay, which any process continues in the background. */
export interface Replay {
  readonly id: string;
  readonly channel: string;
  readonly handler: string;
  readonly from: Date | null;
  readonly until: Date;
  readonly subject: string | null;
  readonly again: boolean;
  readonly actor: string;
  /** `done`: all events are queued. The handler may still be working on the last ones. */
  readonly status: 'running' | 'done' | 'stopped';
  /** The `count` of the preview when it began. */
  readonly expected: number;
  /** Whether there may be more than `expected`. */
  readonly capped: boolean;
  /** Number of events that got a delivery so far. */
  readonly queued: number;
  readonly skipped: ReplaySkips;
  /** Whether it can't go on, because the handler has finished none of the queued events for ten seconds. */
  readonly stalled: boolean;
  readonly startedAt: Date;
  readonly endedAt: Date | null;
  readonly stoppedBy: string | null;
}
