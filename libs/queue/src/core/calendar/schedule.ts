import type * as Cron from 'cron';
import { dayMs, hourMs, secondMs } from '../../../../utils/src';
import { findFirstSecond, type TimeZone } from './time-zone';

/** The length of the calendar's cycle in ms: dates and weekdays repeat after 400 years. */
const calendarCycleMs = 146_097 * dayMs;

const floorToSecond = (time: number): number => Math.floor(time / secondMs) * secondMs;

/**
 * Computes the ticks of a cron expression in a time zone. A tick is a time at which the schedule fires. Times are in ms
 * since 1970, and a wall time is what the zone's clocks show, read as UTC.
 *
 * The package `cron` only matches wall times here. Around a change of the clocks, its own results depend on the time of
 * the call, and on its version.
 */
export class Schedule {
  private readonly cron: Cron.CronTime;
  /**
   * Whether the expression matches in every hour of a day. Such an expression keeps its interval when the clocks
   * change. Any other names fixed times, each of which runs once a day.
   */
  readonly matchesEveryHour: boolean;

  /** @throws the error of `cron` if the expression is invalid or never matches */
  constructor(
    readonly expression: string,
    readonly zone: TimeZone,
  ) {
    // Loaded lazily, because `cron` loads Luxon, which an application without schedules doesn't need.
    const { CronTime } = require('cron') as typeof Cron;
    this.cron = new CronTime(expression, 'UTC');
    const match = this.cron.getNextDateFrom(new Date(floorToSecond(Date.now())), 'UTC').toMillis();
    const midnight = match - (match % dayMs);
    const inEachHour = Array.from({ length: 24 }, (_, hour) => midnight + hour * hourMs + (match % hourMs));
    this.matchesEveryHour = inEachHour.every((wall) => this.wallTimeAfter(wall - secondMs) === wall);
  }

  /** Returns the first tick after `time`. A fixed time ticks when the clocks first reach or skip it. */
  after(time: number): number {
    let from = floorToSecond(time);
    let wall = this.wallTimeAfter(this.matchesEveryHour ? this.wallTimeAt(from) : this.highestWallTime(from));
    for (;;) {
      const tick = Math.max(from, wall - this.zone.offsetAt(from));
      const change = this.zone.nextChange(from, tick);
      if (change === undefined) return tick;
      from = change;
      if (this.matchesEveryHour) wall = this.wallTimeAfter(this.wallTimeAt(change) - secondMs);
    }
  }

  /** Returns the tick `first`, and all ticks that follow it up to `now`. */
  ticksUntil(first: number, now: number): number[] {
    const ticks: number[] = [];
    for (let tick = first; tick <= now; tick = this.after(tick)) ticks.push(tick);
    return ticks;
  }

  /** Returns the latest tick from `first` up to `now`, without computing the ticks between them. */
  latestTick(first: number, now: number): number {
    const isLast = (time: number): boolean => this.after(time) > now;
    return isLast(first) ? first : findFirstSecond(floorToSecond(first), floorToSecond(now), isLast);
  }

  /** Returns what the zone's clocks show at `time`, read as UTC. */
  private wallTimeAt(time: number): number {
    return time + this.zone.offsetAt(time);
  }

  /**
   * Returns the latest wall time that the zone's clocks have shown up to `time`. Inside a repeated hour, that is later
   * than the current one.
   */
  private highestWallTime(time: number): number {
    const change = this.zone.nextChange(time - dayMs, time) ?? time;
    return Math.max(this.wallTimeAt(time), this.wallTimeAt(change - secondMs));
  }

  /**
   * Returns the next wall time that matches the expression. It computes in an earlier calendar cycle, because `cron`
   * refuses dates that are eight years ahead of the host's clock, which tests may fake.
   */
  private wallTimeAfter(wall: number): number {
    return this.cron.getNextDateFrom(new Date(wall - calendarCycleMs), 'UTC').toMillis() + calendarCycleMs;
  }
}
