// This module records the ticks of handlers with `scheduled(…)`.
//
// 1. Each scheduled handler has a row in `delivery_schedules`, its cursor, with the last and the next tick.
// 2. The `ticker` of each process reads all of its cursors and the database's time in one statement, and sleeps until
//    the earliest tick.
// 3. `decide-move` applies the rules for new, changed, paused and missed schedules. `calendar` computes the times.
// 4. One statement stores the cursors whose version is unchanged, and records their ticks. All processes try this, and
//    one succeeds.
// - A tick is an incoming delivery. So it needs no transaction that a frozen process could leave open, and the command
//   line can record one without the handler's code.
// - Processes report no event type for a schedule. All ticks share one type, so a subscription or a replay would give a
//   handler the ticks of others.
// - `cron` is a direct dependency, although `@nestjs/schedule` brings it too. pnpm and bundlers only resolve what a
//   package declares. The range is wide, so that applications keep a single copy, but it leaves out the versions of
//   NestJS 10's time: 3.2 turns 30 February into another day, and 2 counts months from 0.
// - `cron` never sees a time zone. Inside a repeated hour, it would return 02:30 again. Our ticks don't depend on when
//   a process asks for them.
// - The testing kit's clock adds to `clock_ahead`. It moves stored times into the past, which alone would give the same
//   `at` each day.
import { Injectable } from '@nestjs/common';
import { v7 as uuidv7 } from 'uuid';
import { DeliveriesLogger } from '../../../../options/src';
import { dayMs, withTimeout } from '../../../../utils/src';
import { ProcessReports } from '../../channels/applications/process-reports';
import { ChannelRegistry } from '../../channels/registry/channel-registry';
import { KnownHandlers } from '../../channels/registry/known-handlers';
import { codeOf, isOutage } from '../../database/connections/connection-errors';
import { WorkerDatabase } from '../../database/connections/worker-database';
import { incomingOf } from '../../core/delivery/handler-rows';
import { Loop } from '../../core/process/loop';
import { Queue } from '../../database/queue';
import { WakeUps } from '../../database/wake-up/wake-ups';
import { beginSchedule, decideMove, decideMoveWhileOff, type CursorMove, type LocalSchedule } from './decide-move';
import { EventTicker } from './event-ticker';
import { OffSchedules } from './off-schedules';
import { advanceCursorsSql, clockSql, cursorsSql, declareSchedulesSql, markSchedulesSql } from './cursors.sql';
import {
  type DatabaseClock,
  type ScheduleCursor,
  scheduleKey,
  type ScheduleMark,
  type ScheduleId,
  type StoredCursor,
} from './schedule-rows';
import { SkippedTicks } from './skipped-ticks';

/**
 * How often an idle process reads the cursors of its schedules, in ms. Another process may have changed one, and timers
 * stand still while a host sleeps.
 */
const idleReadIntervalMs = 60_000;
/** How often the cursors are read while a pause or an error keeps a due tick from being recorded, in ms. */
const retryIntervalMs = 1_000;
/** The delay before the cursors are read again after a move, in ms, because another process may have won. */
const rereadDelayMs = 250;
/** The longest time that the ticker sleeps before its next pass, in ms. Node's timers overflow after 24 days. */
const maxSleepMs = dayMs;
/** How long shutdown waits for the ticker's last statements, in ms. */
const shutdownTimeoutMs = 1_000;

const scheduleText = ({ expression, timeZone }: ScheduleCursor): string => `"${expression}" (${timeZone})`;

/** Records the ticks of this process's scheduled handlers. Without any, it sends no statement. */
@Injectable()
export class Ticker {
  private readonly logger = new DeliveriesLogger();
  private readonly loop = new Loop(() => this.runPass());
  /** Clears the warnings about skipped ticks. The workers pass it their ended attempts. */
  readonly skipped = new SkippedTicks((marks) => this.storeMarks(marks));
  /** Decides whether the schedules that this process has off are off everywhere. */
  private readonly offSchedules: OffSchedules;
  /** The schedules whose handlers the workers of this process run. */
  private runningSchedules: readonly LocalSchedule[] = [];
  /**
   * Since when this process has watched each schedule without a pause, by the database's clock: the time of the first
   * pass, or of the last one that found it paused.
   */
  private readonly watchedSince = new Map<LocalSchedule, number>();
  /** When the last pass began to read the cursors, by `performance.now()`. */
  private lastReadAt = -Infinity;
  /** Whether the last pass left a due tick unrecorded, as during a pause. */
  private hasDueTick = false;
  /** Whether to read the cursors at every poll, because a test may have moved the clock. */
  inTests = false;

  constructor(
    private readonly database: WorkerDatabase,
    private readonly channels: ChannelRegistry,
    private readonly handlers: KnownHandlers,
    private readonly reports: ProcessReports,
    private readonly wakeUps: WakeUps,
    private readonly queue: Queue,
    /** Records the ticks of `recorder.schedule`. This class starts and stops it. */
    readonly events: EventTicker,
  ) {
    this.offSchedules = new OffSchedules(database, reports);
  }

  /** Records the ticks of these channels from now on. Never rejects. */
  async start(channels: readonly string[]): Promise<void> {
    this.events.start(channels);
    if (this.runningSchedules.length > 0 || this.loop.isStopped) return;
    this.runningSchedules = this.runnableSchedules(channels);
    if (this.runningSchedules.length > 0) await this.loop.runOnce();
  }

  /** Stops recording ticks, and checks the schedules that this process has off one last time. */
  async stop(): Promise<void> {
    // A worker may have started beside this process since the last read, and the rows that show it are deleted after a
    // day.
    const off = this.runningSchedules.filter(({ offBy }) => offBy);
    const checkOffSchedules = (): unknown => off.length > 0 && this.advance(off, new Map()).catch(() => undefined);
    await withTimeout(shutdownTimeoutMs, Promise.all([this.loop.stop().then(checkOffSchedules), this.events.stop()]));
  }

  /**
   * Reads the cursors again if the last read is too old. Call it when workers poll or are woken: reading only then lets
   * an idle database sleep.
   */
  refreshIfStale(): void {
    if (this.runningSchedules.length === 0) return;
    const age = performance.now() - this.lastReadAt;
    if (this.inTests || age >= idleReadIntervalMs) this.loop.wake();
    else if (this.hasDueTick) this.loop.wake(retryIntervalMs - age);
  }

  /**
   * Begins the schedules that have no cursor yet, so that their first tick counts even if no worker runs then. Never
   * rejects.
   */
  async declare(): Promise<void> {
    const { environment, options } = this.queue;
    const schedules = this.localSchedules(this.channels.names());
    if (schedules.length === this.runningSchedules.length || options.passive || environment.isBarred) return;
    try {
      const [clock] = await this.database.query<DatabaseClock>('deliveries_clock', clockSql, [this.reports.age]);
      const values = [
        JSON.stringify(schedules.map((schedule) => beginSchedule(schedule, clock!).cursor)),
        this.reports.application.name,
      ];
      await this.database.query('deliveries_declare_schedules', declareSchedulesSql(this.queue.schema), values);
    } catch (error) {
      // The first worker or drain stores them too, and reports its errors.
      this.logger.debug(`This process could not store its schedules (${codeOf(error)}).`);
    }
  }

  /**
   * Records the ticks that are due now, for callers without permanent workers.
   *
   * @returns the ms until the next tick; Infinity without one
   */
  async recordDue(channels: readonly string[], signal?: AbortSignal): Promise<number> {
    const schedules = this.runnableSchedules(channels);
    const untilNext = schedules.length > 0 ? (await this.advance(schedules, new Map())).untilNext : Infinity;
    if (!this.events.mayHaveSchedules(channels, this.inTests)) return untilNext;
    const readAt = performance.now();
    const untilEvent = await this.events.recordDue(channels, signal);
    return Math.min(untilNext - (performance.now() - readAt), untilEvent);
  }

  /** Whether this process may have ticks to record for one of the channels. */
  serves(channels: readonly string[]): boolean {
    return this.runsScheduledHandlers(channels) || this.events.mayHaveSchedules(channels, this.inTests);
  }

  /** Whether this process records the ticks of a scheduled handler in one of the channels. */
  runsScheduledHandlers(channels: readonly string[]): boolean {
    return this.runnableSchedules(channels).length > 0;
  }

  /** Returns the schedules in these channels whose handlers this process may run. */
  private runnableSchedules(channels: readonly string[]): LocalSchedule[] {
    return this.localSchedules(channels).filter(({ channel, name }) => !this.handlers.find(channel, name)!.isOff);
  }

  /** Returns all schedules of this process in these channels, including those of handlers that it never runs. */
  private localSchedules(channels: readonly string[]): LocalSchedule[] {
    return this.handlers.local.flatMap(({ channel, name, schedule, offBy }) => {
      if (!schedule || !channels.includes(channel)) return [];
      const channelSettings = this.channels.get(channel)!;
      return { channel, name, schedule, offBy, maxAge: (channelSettings.lanes?.get(name) ?? channelSettings).maxAge };
    });
  }

  /** Records the ticks that are due, and sets the timer for the next one. An error becomes an obstacle. */
  private async runPass(): Promise<void> {
    const { obstacles } = this.database;
    this.lastReadAt = performance.now();
    try {
      const { untilNext, hasMoved, hasDueTick } = await this.advance(this.runningSchedules, this.watchedSince);
      this.hasDueTick = hasDueTick;
      this.loop.wake(Math.min(untilNext, hasMoved ? rereadDelayMs : maxSleepMs));
      obstacles.clear('schedules');
    } catch (error) {
      this.loop.wake(retryIntervalMs);
      if (isOutage(error) || this.loop.isStopped) return;
      obstacles.report('schedules', {
        problem: `Scheduled handlers get no ticks, because PostgreSQL refuses a statement (${codeOf(error)}).`,
        action: 'Workers keep trying. Run "npx nest-deliveries doctor".',
        isNote: true,
      });
    }
  }

  /** Reads the cursors of the schedules, records their due ticks, and marks those that are off everywhere. */
  private async advance(
    schedules: readonly LocalSchedule[],
    watchedSince: Map<LocalSchedule, number>,
  ): Promise<{ untilNext: number; hasMoved: boolean; hasDueTick: boolean }> {
    const { cursors, ...clock } = await this.readCursors(schedules);
    const stored = new Map(cursors.map((cursor) => [scheduleKey(cursor), cursor]));
    await this.skipped.syncWithCursors(cursors);

    const moves: CursorMove[] = [];
    const waitsMs: number[] = [];
    for (const schedule of schedules) {
      const cursor = stored.get(scheduleKey(schedule));
      if (schedule.offBy) {
        const move = decideMoveWhileOff(schedule, cursor, clock);
        if (move) moves.push(move);
        continue;
      }
      const since = cursor?.isPaused ? clock.now : (watchedSince.get(schedule) ?? clock.now);
      watchedSince.set(schedule, since);
      const move = decideMove(schedule, cursor, clock, since);
      if (move) moves.push(move);
      const nextCursor = move?.cursor ?? cursor;
      if (nextCursor) waitsMs.push(nextCursor.nextAt - clock.now);
    }

    if (moves.length > 0) await this.saveMoves(moves);
    await this.storeMarks(await this.offSchedules.decideMarks(schedules, stored, clock));
    return {
      untilNext: Math.min(...waitsMs.filter((ms) => ms > 0)),
      hasMoved: moves.length > 0,
      hasDueTick: waitsMs.some((ms) => ms <= 0),
    };
  }

  /** Reads the stored cursors of the schedules and the database's time, in one statement. */
  private async readCursors(schedules: readonly LocalSchedule[]): Promise<DatabaseClock & { cursors: StoredCursor[] }> {
    const declared = schedules.map(({ channel, name, schedule: { expression, zone } }) => ({
      channel,
      name,
      expression,
      zone: zone.name,
    }));
    const [row]: (DatabaseClock & { cursors: StoredCursor[] })[] = await this.database.query(
      'deliveries_schedules',
      cursorsSql,
      { processAgeMs: this.reports.age, processId: this.reports.id, schedules: JSON.stringify(declared) },
      { mayRepeat: true },
    );
    return row!;
  }

  /** Stores moved cursors with their ticks, and announces the moves that no other process has made first. */
  private async saveMoves(moves: readonly CursorMove[]): Promise<void> {
    const rows = moves.flatMap(({ cursor: { channel, name }, ticks }) =>
      ticks.map((at) => ({ channel, name, at: new Date(at), event: uuidv7(), delivery: uuidv7() })),
    );
    const saved: ScheduleId[] = await this.database.query('deliveries_tick', advanceCursorsSql, {
      cursors: JSON.stringify(moves.map(({ cursor }) => cursor)),
      application: this.reports.application.name,
      ticks: JSON.stringify(rows),
    });
    const won = new Set(saved.map(scheduleKey));
    for (const move of moves) if (won.has(scheduleKey(move.cursor))) this.announce(move);
  }

  /** Stores marks on schedules: off, doubted or succeeded. */
  private async storeMarks(marks: readonly ScheduleMark[]): Promise<void> {
    if (marks.length === 0) return;
    await this.database.query('deliveries_mark_schedules', markSchedulesSql(this.queue.schema), [
      JSON.stringify(marks),
    ]);
  }

  /** Wakes the workers for the ticks of a stored move, and warns if it has changed the schedule or skipped a tick. */
  private announce({ cursor, ticks, expired, replaced }: CursorMove): void {
    const { channel, name } = cursor;
    if (replaced) {
      this.logger.warn(
        `Handler "${name}" now has the schedule ${scheduleText(cursor)} instead of ${scheduleText(replaced)}, because this ` +
          "process has it. If you didn't intend that, give all processes the same code and the same values in handlers.byName.",
      );
    }
    if (ticks.length > 0) {
      this.wakeUps.committed([{ channel: incomingOf(channel), path: 'ordered', count: ticks.length }]);
    }
    if (expired === undefined) return;
    this.skipped.markSkipped({ channel, name });
    this.logger.warn(
      `Handler "${name}" skips its missed tick of ${new Date(expired).toISOString()}, which is older than its maxAge. To run the ` +
        `handler anyway, use "npx nest-deliveries run-now ${name}".`,
    );
  }
}
