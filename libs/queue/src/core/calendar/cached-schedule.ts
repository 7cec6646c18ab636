import { Schedule } from './schedule';
import { TimeZone } from './time-zone';

/** How many pairs of an expression and a time zone are cached. */
const maxCachedSchedules = 5_000;
/** How many results a schedule keeps. The search for a missed tick needs about 25. */
const maxCachedTicks = 50;

const schedulesByTimes = new Map<string, CachedSchedule>();

/**
 * A schedule that remembers its recent results. Many customers choose the same times, and computing a tick takes much
 * longer than recording it.
 */
export class CachedSchedule extends Schedule {
  private readonly ticksAfter = new Map<number, number>();
  /** The last tick that {@link latestTick} has searched for. */
  private latest: number | undefined;

  /** @throws RangeError for an unknown time zone, and the error of `cron` for an invalid expression */
  static of(expression: string, timeZone: string): CachedSchedule {
    if (schedulesByTimes.size >= maxCachedSchedules) schedulesByTimes.clear();
    const id = `${timeZone} ${expression}`;
    const schedule = schedulesByTimes.get(id) ?? new CachedSchedule(expression, TimeZone.named(timeZone));
    schedulesByTimes.set(id, schedule);
    return schedule;
  }

  override after(time: number): number {
    if (this.ticksAfter.size >= maxCachedTicks) this.ticksAfter.clear();
    const tick = this.ticksAfter.get(time) ?? super.after(time);
    this.ticksAfter.set(time, tick);
    return tick;
  }

  override latestTick(first: number, now: number): number {
    const { latest } = this;
    if (latest !== undefined && first <= latest && latest <= now && this.after(latest) > now) return latest;
    const tick = super.latestTick(first, now);
    // `first` comes from one stored schedule, and may date from older rules of the time zone.
    if (tick !== first) this.latest = tick;
    return tick;
  }
}
