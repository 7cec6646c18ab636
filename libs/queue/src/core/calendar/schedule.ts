import type * as Cron from 'cron';
import { dayMs, hourMs, minuteMs, secondMs } from '../../../../utils/src';
import type { Recurrence } from './recurrence';
import { findFirstSecond, type TimeZone } from './time-zone';

/** The length of the calendar's cycle in ms: dates and weekdays repeat after 400 years. */
const calendarCycleMs = 146_097 * dayMs;

/** How many of the coming days with ticks are compared to find the two that are closest. */
const maxComparedDays = 100;

/** Returns the values of a field as `CronTime.toJSON` writes it: `*`, or a list in ascending order. */
const valuesOfField = (field: string, size: number): number[] =>
  field === '*' ? Array.from({ length: size }, (_, value) => value) : field.split(',').map(Number);

const floorToSecond = (time: number): number => Math.floor(time / secondMs) * secondMs;

/**
 * Computes the ticks of a cron expression in a time zone. A tick is a time at which the schedule fires. Times are in ms
 * since 1970, and a wall time is what the zone's clocks show, read as UTC.
 *
 * The package `cron` only matches wall times here. Around a change of the clocks, its own results depend on the time of
 * the call, and on its version.
 */
export class Schedule implements Recurrence {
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

  /**
   * Returns a distance between two ticks that is shorter than `minMs`, if there is one. It compares wall times, so a
   * daily tick counts as 24 hours apart even when the clocks change.
   */
  findGapBelow(minMs: number, now: number): number | undefined {
    const [seconds, minutes, hours] = this.cron.toJSON() as [string, string, string];
    const fields = [
      valuesOfField(seconds, 60).map((second) => second * secondMs),
      valuesOfField(minutes, 60).map((minute) => minute * minuteMs),
      valuesOfField(hours, 24).map((hour) => hour * hourMs),
    ];
    // The time from the first tick to the last: within a minute, then within an hour, and then within a day.
    let spanMs = 0;
    for (const times of fields) {
      const gapMs = Math.min(...times.slice(1).map((time, index) => time - times[index]! - spanMs));
      if (gapMs < minMs) return gapMs;
      spanMs += times.at(-1)! - times[0]!;
    }
    if (dayMs - spanMs >= minMs) return undefined;

    let firstOfDay = this.wallTimeAfter(now - (now % dayMs) - secondMs);
    for (let days = 0; days < maxComparedDays; days++) {
      const lastOfDay = firstOfDay + spanMs;
      firstOfDay = this.wallTimeAfter(lastOfDay);
      if (firstOfDay - lastOfDay < minMs) return firstOfDay - lastOfDay;
      // `wallTimeAfter` computes 400 years earlier, and `cron` refuses dates ahead of the host's clock.
      if (firstOfDay - now > calendarCycleMs / 4) break;
    }
    return undefined;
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
