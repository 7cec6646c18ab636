// This module records the ticks of `recorder.schedule`, whose schedules are the rows of `event_schedules`.
//
// 1. Each poll of the workers also reads when the first schedule of each event type is due. So the ticker sends no
//    statement until one is, however many there are.
// 2. A process takes only the event types for which it runs a handler, because only such a process has the event's
//    declaration. It records a tick like any other event, so subscribers get it too.
// 3. `tick-portions` locks, records and moves the due schedules. The event types take turns, a portion at a time.
import { Injectable } from '@nestjs/common';
import { dayMs } from '../../../../utils/src';
import { ProcessReports } from '../../channels/applications/process-reports';
import { ChannelRegistry } from '../../channels/registry/channel-registry';
import { KnownHandlers } from '../../channels/registry/known-handlers';
import type { NextEventTicks } from '../../core/calendar/recurrence';
import { Loop } from '../../core/process/loop';
import { codeOf, isOutage } from '../../database/connections/connection-errors';
import { WorkerDatabase } from '../../database/connections/worker-database';
import { Queue } from '../../database/queue';
import { StandaloneCalls } from '../../database/transaction/standalone-calls';
import { EventWriter } from '../../recording/record/event-writer';
import { nextEventTicksSql } from './event-ticks.sql';
import type { HandledEvent } from './tick-planner';
import { maxPortionSize, TickPortions } from './tick-portions';

/** Returns the ms until a schedule of the event type is due, which is negative if one is overdue. */
const msUntilDue = (next: NextEventTicks, { type }: HandledEvent): number =>
  next && Object.hasOwn(next, type) ? next[type]! : Infinity;

/** Records the ticks of the schedules that the application has made at run time. */
@Injectable()
export class EventTicker {
  private readonly loop = new Loop(() => this.runPass());
  private readonly portions: TickPortions;
  /** The event types for which the workers of this process run a handler. */
  private runningEvents: readonly HandledEvent[] = [];
  /** Since when the workers have run without a pause of everything, by `performance.now()`. */
  private watchedSince = Infinity;
  /** The end of the chain of passes. A drain waits for the workers' pass, whose ticks it could not see otherwise. */
  private lastPass: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly database: WorkerDatabase,
    private readonly channels: ChannelRegistry,
    private readonly handlers: KnownHandlers,
    private readonly reports: ProcessReports,
    private readonly queue: Queue,
    standalone: StandaloneCalls,
    writer: EventWriter,
  ) {
    this.portions = new TickPortions(standalone, writer, database, queue.schema);
  }

  /** Records the ticks for the handlers of these channels from now on. */
  start(channels: readonly string[]): void {
    if (this.runningEvents.length > 0) return;
    this.runningEvents = this.handledEvents(channels);
    this.watchedSince = performance.now();
    if (this.mayHaveSchedules(channels, false)) this.loop.wake();
  }

  /** Stops recording ticks, and resolves when the portion in progress has ended. */
  stop(): Promise<void> {
    return this.loop.stop();
  }

  /** Sets the timer for the first tick that a poll has found. */
  expect(next: NextEventTicks): void {
    if (next === null) return;
    const ms = Math.min(...this.runningEvents.map((event) => msUntilDue(next, event)));
    if (ms < dayMs) this.loop.wake(ms);
  }

  /**
   * Whether an event of a handler in these channels had schedules at the last report, which precedes each drain.
   *
   * @param ignoresReport for tests, whose drains send no report
   */
  mayHaveSchedules(channels: readonly string[], ignoresReport: boolean): boolean {
    const reported = ignoresReport ? undefined : this.reports.scheduledTypes;
    return this.handledEvents(channels).some(({ type }) => reported?.includes(type) ?? true);
  }

  /**
   * Records the ticks that are due now, for callers without permanent workers.
   *
   * @returns the ms until the next tick; Infinity without one
   */
  recordDue(channels: readonly string[], signal?: AbortSignal): Promise<number> {
    return this.afterLastPass(() => this.recordPortions(this.handledEvents(channels), false, signal));
  }

  /** Returns the event types for which this process runs a handler in one of the channels. */
  private handledEvents(channels: readonly string[]): HandledEvent[] {
    if (this.queue.options.handlers?.schedules === false) return [];
    const events = new Map<string, HandledEvent>();
    for (const { channel, name, isOff, sources } of this.handlers.local) {
      if (isOff || !channels.includes(channel)) continue;
      const settings = this.channels.get(channel)!;
      const { maxAge } = settings.lanes?.get(name) ?? settings;
      for (const { type, createEvent } of sources) {
        if (type === null || !createEvent) continue;
        events.set(type, { type, createEvent, maxAge: Math.max(maxAge, events.get(type)?.maxAge ?? 0) });
      }
    }
    return [...events.values()];
  }

  /** Records the due ticks for the workers. After an error, which becomes an obstacle, the next poll tries again. */
  private async runPass(): Promise<void> {
    const { obstacles } = this.database;
    try {
      const untilNext = await this.afterLastPass(() => this.recordPortions(this.runningEvents, true));
      if (untilNext < dayMs) this.loop.wake(untilNext);
      obstacles.clear('event schedules');
    } catch (error) {
      if (isOutage(error) || this.loop.isStopped) return;
      obstacles.report('event schedules', {
        problem: `The schedules of recorder.schedule get no ticks, because PostgreSQL refuses a statement (${codeOf(error)}).`,
        action: 'Workers keep trying. Run "npx nest-deliveries doctor".',
        isNote: true,
      });
    }
  }

  private afterLastPass(pass: () => Promise<number>): Promise<number> {
    const result = this.lastPass.then(pass);
    this.lastPass = result.catch(() => undefined);
    return result;
  }

  /**
   * Records portions until none of the event types has a due schedule that isn't locked.
   *
   * @param isWatching whether the caller is the permanent workers. For a drain, all due ticks count as missed
   * @returns the ms until the next tick that isn't due yet; Infinity without one
   */
  private async recordPortions(
    events: readonly HandledEvent[],
    isWatching: boolean,
    signal?: AbortSignal,
  ): Promise<number> {
    const sizes = new Map(events.map((event) => [event, maxPortionSize]));
    const hasEnded = (): boolean => this.loop.isStopped || signal?.aborted === true;
    while (!hasEnded()) {
      const { next, isStopped } = await this.readNextTicks();
      if (isStopped) this.watchedSince = performance.now();
      const due = isStopped ? [] : events.filter((event) => msUntilDue(next, event) <= 0 && sizes.get(event)! > 0);
      if (due.length === 0) return Math.min(...events.map((event) => msUntilDue(next, event)).filter((ms) => ms > 0));
      for (const event of due) {
        const watchedMs = isWatching ? performance.now() - this.watchedSince : 0;
        if (!hasEnded()) sizes.set(event, await this.portions.record(event, sizes.get(event)!, watchedMs));
      }
    }
    return Infinity;
  }

  private async readNextTicks(): Promise<{ next: NextEventTicks; isStopped: boolean }> {
    const [row] = await this.database.query<{ next: NextEventTicks; isStopped: boolean }>(
      'deliveries_event_ticks',
      nextEventTicksSql(this.queue.schema),
      [],
      { mayRepeat: true },
    );
    return row!;
  }
}
