import { type DueTicks, dueTicks, Interval } from '../../core/calendar/recurrence';
import { CachedSchedule } from '../../core/calendar/cached-schedule';
import type { DeliveryEvent } from '../../core/delivery/delivery';

/** An event type for which this process runs a handler. */
export interface HandledEvent {
  readonly type: string;
  readonly createEvent: (payload: unknown) => DeliveryEvent;
  /** The longest `maxAge` of its handlers, in ms. */
  readonly maxAge: number;
}

/** A schedule as `take_event_schedules` returns it. Times are in ms since 1970, by the schedule's clock. */
export interface DueSchedule {
  readonly key: string;
  readonly expression: string | null;
  readonly timeZone: string | null;
  readonly everyMs: number | null;
  /** The payload as JSON, without `at`. */
  readonly payload: string;
  readonly now: number;
  readonly nextAt: number;
  readonly lastAt: number | null;
  /** When the operator `extraBy` asked for an extra tick. */
  readonly extraAt: number | null;
  readonly extraBy: string | null;
}

/** The events to record for a schedule, and its new position as `move_event_schedules` takes it. */
export interface TickPlan {
  readonly events: readonly DeliveryEvent[];
  readonly move: {
    readonly key: string;
    readonly nextAt: number;
    readonly lastAt: number | undefined;
    readonly skippedAt: number | undefined;
  };
}

/** Turns the due schedules of one portion into events. */
export class TickPlanner {
  /** @param watchedMs for how long this process has watched the schedules without a pause */
  constructor(
    private readonly event: HandledEvent,
    private readonly watchedMs: number,
  ) {}

  /** @throws the error of the event's `subject`, and RangeError for a time zone that this Node doesn't know yet */
  plan(schedule: DueSchedule): TickPlan {
    const { key, lastAt, extraAt, extraBy } = schedule;
    const payload = JSON.parse(schedule.payload) as object;
    const eventAt = (time: number): DeliveryEvent =>
      this.event.createEvent({ ...payload, at: new Date(time).toISOString() });
    const { ticks, nextAt, expired } = this.ticksOf(schedule);
    // A call that changes the times may have computed its first tick just before that time was recorded.
    const newTicks = ticks.filter((tick) => lastAt === null || tick > lastAt);
    const events = newTicks.map(eventAt);
    if (extraAt !== null) events.push({ ...eventAt(extraAt), actor: extraBy! });
    return { events, move: { key, nextAt, lastAt: newTicks.at(-1), skippedAt: expired } };
  }

  private ticksOf({ expression, timeZone, everyMs, nextAt, now }: DueSchedule): DueTicks {
    if (nextAt > now) return { ticks: [], nextAt };
    const times = { first: nextAt, now, watchedMs: this.watchedMs, maxAge: this.event.maxAge };
    return dueTicks(everyMs === null ? CachedSchedule.of(expression!, timeZone!) : new Interval(everyMs), times);
  }
}
