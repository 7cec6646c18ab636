// The types of what the statements of schedules read and write.
import type { OffBy } from '../../channels/registry/known-handlers';

/** Identifies a schedule by the channel and the name of its handler. */
export interface ScheduleId {
  readonly channel: string;
  readonly name: string;
}

/** Returns the key of a schedule in maps and sets. */
export const scheduleKey = ({ channel, name }: ScheduleId): string => `${channel} ${name}`;

/**
 * The position of a schedule, with its last and next tick: a row of `delivery_schedules`, as `save_schedules` takes it.
 * Times are in ms since 1970.
 */
export interface ScheduleCursor extends ScheduleId {
  /** The version for optimistic locking. Each move raises it by one. */
  readonly version: number;
  readonly expression: string;
  readonly timeZone: string;
  /** When the process started that stored this expression. */
  readonly declaredAt: number;
  readonly lastAt: number | null;
  readonly nextAt: number;
  /** Whether the schedule is switched off. Saving a cursor without this flag switches it on. */
  readonly isOff?: boolean;
  /** The time of a tick that this move skips, because it is older than `maxAge`. */
  readonly skips?: number;
}

/** The cursor of a schedule as it is read from the database, with its marks and whether it is paused. */
export interface StoredCursor extends ScheduleCursor {
  /** How far the testing kit has moved the schedule's clock ahead, in ms. */
  readonly clockAhead: number;
  /** Whether a tick is due, but a pause keeps it from being recorded. */
  readonly isPaused: boolean;
  /** Whether this process has another expression or time zone, which should replace the stored one. */
  readonly isOutdated: boolean;
  readonly application: string;
  /** When the schedule was marked as switched off everywhere. */
  readonly offAt: number | null;
  /** When a process that has the schedule off last found that it may be on elsewhere. */
  readonly doubtedAt: number | null;
  readonly doubtedFor: OffBy | null;
  /** Whether a tick was skipped, and no run has succeeded since. */
  readonly isSkipped: boolean;
}

/**
 * A mark to store on a schedule through `mark_schedules`: it is off, it may not be off everywhere, or its handler has
 * succeeded.
 */
export interface ScheduleMark extends ScheduleId {
  readonly mark: 'off' | 'doubted' | 'succeeded';
  readonly version?: number;
  readonly offBy?: OffBy;
}

/** A process that runs a scheduled handler. Times are in ms since 1970. */
export interface Peer {
  readonly application: string;
  readonly startedAt: number;
  /** The latest time at which the process may have been running. */
  readonly until: number;
  readonly isLive: boolean;
  /** Whether the process has ended without a last report. */
  readonly isSilent: boolean;
  /** Whether the process has shutdown hooks. */
  readonly hasHooks: boolean;
  readonly offBy: OffBy | null;
}

/** The current time and the start of this process, by the database's clock, in ms since 1970. */
export interface DatabaseClock {
  readonly now: number;
  /** When this process started. */
  readonly startedAt: number;
}
