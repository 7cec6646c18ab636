import { dueTicks } from '../../core/calendar/recurrence';
import { Schedule } from '../../core/calendar/schedule';
import { TimeZone } from '../../core/calendar/time-zone';
import type { OffBy } from '../../channels/registry/known-handlers';
import type { DatabaseClock, ScheduleCursor, StoredCursor } from './schedule-rows';

/** A scheduled handler of this process. */
export interface LocalSchedule {
  readonly channel: string;
  readonly name: string;
  readonly schedule: Schedule;
  /** How old a missed tick may be and still run, in ms. */
  readonly maxAge: number;
  readonly offBy: OffBy | undefined;
}

/** A new position of a schedule's cursor, and the ticks to record with it. */
export interface CursorMove {
  readonly cursor: ScheduleCursor;
  readonly ticks: readonly number[];
  /** The newest missed tick, if it is older than `maxAge`. */
  readonly expired?: number;
  /** The stored cursor, if this move replaces its expression or time zone. */
  readonly replaced?: ScheduleCursor | undefined;
}

/** Returns the move that starts a schedule at its next tick, because it is new, has changed or is on again. */
export function beginSchedule(
  { channel, name, schedule, offBy }: LocalSchedule,
  clock: DatabaseClock,
  stored?: StoredCursor,
): CursorMove {
  const { version = 0, lastAt = null, clockAhead = 0 } = stored ?? {};
  // The database's clock may have been set back since the last tick.
  const nextAt = schedule.after(Math.max(clock.now, lastAt ?? 0) + clockAhead) - clockAhead;
  const declared = { expression: schedule.expression, timeZone: schedule.zone.name, declaredAt: clock.startedAt };
  const isOff = offBy !== undefined;
  const replaced = stored && !hasSameExpression(stored, schedule) ? stored : undefined;
  return { cursor: { channel, name, version: version + 1, ...declared, lastAt, nextAt, isOff }, ticks: [], replaced };
}

/** Whether a cursor has the same cron expression and time zone as this process's schedule. */
const hasSameExpression = ({ expression, timeZone }: ScheduleCursor, local: Schedule): boolean =>
  expression === local.expression && timeZone === local.zone.name;

/**
 * Decides the move of a schedule that this process has switched off. The process only stores a missing cursor, or
 * corrects the expression that pages show while the schedule is off.
 */
export function decideMoveWhileOff(
  local: LocalSchedule,
  stored: StoredCursor | undefined,
  clock: DatabaseClock,
): CursorMove | undefined {
  if (!stored) return beginSchedule(local, clock);
  const isStale =
    stored.offAt !== null && stored.declaredAt < clock.startedAt && !hasSameExpression(stored, local.schedule);
  return isStale ? beginSchedule(local, clock, stored) : undefined;
}

/**
 * Decides which ticks of a schedule to record now, and where its cursor moves.
 *
 * @param watchedSince since when the workers of this process have run the handler without a pause
 * @returns undefined if the cursor stays
 */
export function decideMove(
  local: LocalSchedule,
  stored: StoredCursor | undefined,
  clock: DatabaseClock,
  watchedSince: number,
): CursorMove | undefined {
  if (!stored || stored.isOutdated) return beginSchedule(local, clock, stored);
  const { offAt } = stored;
  if (offAt !== null && (offAt < clock.startedAt || !hasSameExpression(stored, local.schedule))) {
    return beginSchedule(local, clock, stored);
  }
  // An off mark from after the start of this process was a mistake, so it is removed and no tick is lost.
  if (stored.nextAt > clock.now || stored.isPaused) {
    return offAt === null ? undefined : { cursor: { ...stored, version: stored.version + 1 }, ticks: [] };
  }
  const schedule = parseStoredSchedule(stored, local.schedule);
  if (!schedule) return undefined;
  const { clockAhead } = stored;
  const { ticks, nextAt, expired } = dueTicks(schedule, {
    first: stored.nextAt + clockAhead,
    now: clock.now + clockAhead,
    watchedMs: clock.now - watchedSince,
    maxAge: local.maxAge,
  });
  const cursor = { ...stored, version: stored.version + 1, nextAt: nextAt - clockAhead };
  if (expired !== undefined) return { cursor: { ...cursor, skips: expired - clockAhead }, ticks, expired };
  return { cursor: { ...cursor, lastAt: ticks.at(-1)! - clockAhead }, ticks };
}

/**
 * Returns the schedule that a cursor stores, because an older process follows the expression of a newer one. Returns
 * undefined if it can't, as with a time zone that its Node doesn't know yet.
 */
function parseStoredSchedule(cursor: ScheduleCursor, local: Schedule): Schedule | undefined {
  if (hasSameExpression(cursor, local)) return local;
  try {
    return new Schedule(cursor.expression, TimeZone.named(cursor.timeZone));
  } catch {
    return undefined;
  }
}
