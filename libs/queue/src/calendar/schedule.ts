import type * as Cron from 'cron';
import { firstSecond, type TimeZone } from './time-zone';

const second = 1_000;
const hour = 3_600_000;
const day = 24 * hour;
/** Dates and weekdays repeat after 400 years. */
const calendarCycle = 146_097 * day;

const wholeSecond = (time: number): number => Math.floor(time / second) * second;

/**
 * The ticks of a cron expression in a time zone. Times are in ms since 1970, and a wall time is what the zone's clocks
 * show, read as UTC.
 *
 * `cron` only matches wall times here. Around a change of the clocks, its own results depend on the time of the call,
 * and on its version.
 */
export class Schedule {
  private readonly cron: Cron.CronTime;
  /**
   * Such an expression keeps its rhythm when the clocks change. Any other names fixed times, each of which runs once a
   * day.
   */
  private readonly matchesEveryHour: boolean;

  /** @throws the error of `cron` if the expression is invalid or never matches */
  constructor(
    readonly expression: string,
    readonly zone: TimeZone,
  ) {
    // It loads Luxon, which an application without schedules doesn't need.
    const { CronTime } = require('cron') as typeof Cron;
    this.cron = new CronTime(expression, 'UTC');
    const match = this.cron.getNextDateFrom(new Date(wholeSecond(Date.now())), 'UTC').toMillis();
    const inEachHour = Array.from({ length: 24 }, (_, n) => match - (match % day) + n * hour + (match % hour));
    this.matchesEveryHour = inEachHour.every((wall) => this.wallTimeAfter(wall - second) === wall);
  }

  /** The first tick after a time. A fixed time ticks when the clocks first reach or skip it. */
  after(time: number): number {
    let from = wholeSecond(time);
    let wall = this.wallTimeAfter(this.matchesEveryHour ? this.wallTimeAt(from) : this.highestWallTime(from));
    for (;;) {
      const tick = Math.max(from, wall - this.zone.offsetAt(from));
      const change = this.zone.nextChange(from, tick);
      if (change === undefined) return tick;
      from = change;
      if (this.matchesEveryHour) wall = this.wallTimeAfter(this.wallTimeAt(change) - second);
    }
  }

  /** The tick `first`, and all that follow it up to `now`. */
  all(first: number, now: number): number[] {
    const ticks: number[] = [];
    for (let tick = first; tick <= now; tick = this.after(tick)) ticks.push(tick);
    return ticks;
  }

  /** The last of {@link all}, without going through the others. */
  newest(first: number, now: number): number {
    const isLast = (time: number): boolean => this.after(time) > now;
    return isLast(first) ? first : firstSecond(wholeSecond(first), wholeSecond(now), isLast);
  }

  private wallTimeAt(time: number): number {
    return time + this.zone.offsetAt(time);
  }

  /** Inside a repeated hour, the clocks have already shown a later time than they do now. */
  private highestWallTime(time: number): number {
    const change = this.zone.nextChange(time - day, time) ?? time;
    return Math.max(this.wallTimeAt(time), this.wallTimeAt(change - second));
  }

  /**
   * Asks about an earlier cycle, because `cron` refuses dates that are eight years ahead of the host's clock, which
   * tests may fake.
   */
  private wallTimeAfter(wall: number): number {
    return this.cron.getNextDateFrom(new Date(wall - calendarCycle), 'UTC').toMillis() + calendarCycle;
  }
}
