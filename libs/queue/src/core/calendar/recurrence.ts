/**
 * How late a running process may be and still record every tick, in ms. After a longer stall, the ticks count as
 * missed.
 */
const maxCatchUpMs = 60_000;

/** The times at which a schedule ticks, in ms since 1970. */
export interface Recurrence {
  /** Returns the tick that follows `time`. */
  after(time: number): number;
  /** Returns the tick `first`, and all ticks that follow it up to `now`. */
  ticksUntil(first: number, now: number): number[];
  /** Returns the latest tick from `first` up to `now`. */
  latestTick(first: number, now: number): number;
}

/** The result of the SQL function `next_event_ticks`: the ms until a schedule is due, by event type. */
export type NextEventTicks = Readonly<Record<string, number>> | null;

/** Ticks at a fixed distance from each other, whatever the clocks of a time zone show. */
export class Interval implements Recurrence {
  constructor(readonly ms: number) {}

  after(time: number): number {
    return time + this.ms;
  }

  ticksUntil(first: number, now: number): number[] {
    return Array.from({ length: Math.floor((now - first) / this.ms) + 1 }, (_, index) => first + index * this.ms);
  }

  latestTick(first: number, now: number): number {
    return now - ((now - first) % this.ms);
  }
}

/** What decides which ticks of a due schedule are recorded. */
interface DueTimes {
  /** The first tick that no process has recorded. It is not after `now`. */
  readonly first: number;
  readonly now: number;
  /** For how long this process has watched the schedule without a pause, in ms. */
  readonly watchedMs: number;
  /** How old a missed tick may be and still run, in ms. */
  readonly maxAge: number;
}

/** The ticks to record now, and the one that follows them. */
export interface DueTicks {
  readonly ticks: readonly number[];
  readonly nextAt: number;
  /** The newest missed tick, if it is older than `maxAge`. There are no ticks to record then. */
  readonly expired?: number;
}

/** Applies the rule for missed ticks: only the newest one runs, unless it is older than `maxAge`. */
export function dueTicks(recurrence: Recurrence, { first, now, watchedMs, maxAge }: DueTimes): DueTicks {
  const wasWatching = now - first < Math.min(watchedMs, maxCatchUpMs);
  const ticks = wasWatching ? recurrence.ticksUntil(first, now) : [recurrence.latestTick(first, now)];
  const newest = ticks.at(-1)!;
  const nextAt = recurrence.after(newest);
  return now - newest > maxAge ? { ticks: [], nextAt, expired: newest } : { ticks, nextAt };
}
