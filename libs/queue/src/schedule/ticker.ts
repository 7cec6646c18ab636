import { Injectable } from '@nestjs/common';
import { v7 as uuidv7 } from 'uuid';
import { dayMs, withTimeout } from '../../../utils/src';
import { ProcessReports } from '../applications/process-reports';
import { ChannelRegistry } from '../channel/channel-registry';
import { KnownHandlers } from '../channel/known-handlers';
import { codeOf, isOutage } from '../database/connection-errors';
import { WorkerDatabase } from '../database/worker-database';
import { incomingOf } from '../delivery/handler-rows';
import { DeliveriesLogger } from '../process/deliveries-logger';
import { Loop } from '../process/loop';
import { Queue } from '../queue';
import { WakeUps } from '../wake-up/wake-ups';
import { begin, decideMove, decideMoveWhileOff, type Move, type OwnSchedule } from './decide-move';
import { OffSchedules } from './off-schedules';
import {
  advanceSql,
  type Clock,
  clockSql,
  cursorsSql,
  declareSql,
  keyOf,
  type Mark,
  markSql,
  type Named,
  type StoredCursor,
} from './schedule.sql';
import { SkippedTicks } from './skipped-ticks';

/**
 * How often an idle process reads the cursors of its schedules, in ms. Another process may have changed one, and timers
 * stand still while a host sleeps.
 */
const lookEvery = 60_000;
/** How often the cursors are read while a pause or an error keeps a due tick from being recorded, in ms. */
const retryEvery = 1_000;
/** The delay before the cursors are read again after a move, in ms, because the move of another process may have won. */
const afterMove = 250;
/** The longest time that the ticker sleeps before its next pass, in ms. Node's timers overflow after 24 days. */
const longestSleep = dayMs;
/** How long shutdown waits for the ticker's last statements, in ms. */
const stopPatience = 1_000;

/** Records the ticks of this process's scheduled handlers. Without such a handler, it sends no statement. See README.md. */
@Injectable()
export class Ticker {
  private readonly logger = new DeliveriesLogger();
  private readonly loop = new Loop(() => this.pass());
  /** Clears the warnings about skipped ticks. The workers pass it their ended attempts. */
  readonly skipped = new SkippedTicks((marks) => this.mark(marks));
  /** Decides whether the schedules that this process has off are off everywhere. */
  private readonly off: OffSchedules;
  /** The schedules whose handlers the workers of this process run. */
  private running: readonly OwnSchedule[] = [];
  /**
   * Since when this process has watched each schedule without a pause, by the database's clock: the time of the first
   * pass, or of the last one that found it paused.
   */
  private readonly watchedSince = new Map<OwnSchedule, number>();
  /** When the last pass began to read the cursors, by `performance.now()`. */
  private lookedAt = -Infinity;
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
  ) {
    this.off = new OffSchedules(database, queue.schema, reports);
  }

  /** Records the ticks of these channels from now on. Never rejects. */
  async start(channels: readonly string[]): Promise<void> {
    if (this.running.length > 0 || this.loop.isStopped) return;
    this.running = this.runIn(channels);
    if (this.running.length > 0) await this.loop.runOnce();
  }

  /** Stops recording ticks, and checks the schedules that this process has off one last time. */
  async stop(): Promise<void> {
    // A worker may have started beside this process since the last read, and the rows that show it are deleted after a
    // day.
    const off = this.running.filter(({ offBy }) => offBy);
    const lastLook = (): unknown => off.length > 0 && this.advance(off, new Map()).catch(() => undefined);
    await withTimeout(stopPatience, this.loop.stop().then(lastLook));
  }

  /**
   * Reads the cursors again if the last read is too old. Call it when workers poll or are woken: reading only then lets
   * an idle database sleep.
   */
  lookIfStale(): void {
    if (this.running.length === 0) return;
    const age = performance.now() - this.lookedAt;
    if (this.inTests || age >= lookEvery) this.loop.wake();
    else if (this.hasDueTick) this.loop.wake(Math.max(0, retryEvery - age));
  }

  /**
   * Begins the schedules that have no cursor yet, so that their first tick counts even if no worker runs then. Never
   * rejects.
   */
  async declare(): Promise<void> {
    const own = this.schedulesOf(this.channels.names());
    if (own.length === this.running.length || this.queue.options.passive) return;
    try {
      const [clock] = await this.database.query<Clock>('deliveries_clock', clockSql, [this.reports.age]);
      const values = [JSON.stringify(own.map((each) => begin(each, clock!).cursor)), this.reports.application.name];
      await this.database.query('deliveries_declare_schedules', declareSql(this.queue.schema), values);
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
  async recordDue(channels: readonly string[]): Promise<number> {
    return (await this.advance(this.runIn(channels), new Map())).untilNext;
  }

  /** Whether this process has a scheduled handler in one of the channels. */
  serves(channels: readonly string[]): boolean {
    return this.runIn(channels).length > 0;
  }

  /** Returns the schedules in these channels whose handlers this process may run. */
  private runIn(channels: readonly string[]): OwnSchedule[] {
    return this.schedulesOf(channels).filter(({ channel, name }) => this.handlers.mayRun(channel, name));
  }

  /** Returns all schedules of this process in these channels, including those of handlers that it never runs. */
  private schedulesOf(channels: readonly string[]): OwnSchedule[] {
    return this.handlers.local.flatMap(({ channel, name, schedule, offBy }) => {
      if (!schedule || !channels.includes(channel)) return [];
      const ofChannel = this.channels.get(channel)!;
      return { channel, name, schedule, offBy, maxAge: (ofChannel.lanes?.get(name) ?? ofChannel).maxAge };
    });
  }

  /** Records the due ticks of the running schedules, and sets the timer for the next one. An error becomes an obstacle. */
  private async pass(): Promise<void> {
    const { obstacles } = this.database;
    this.lookedAt = performance.now();
    try {
      const { untilNext, hasMoved, hasDueTick } = await this.advance(this.running, this.watchedSince);
      this.hasDueTick = hasDueTick;
      this.loop.wake(Math.min(untilNext, hasMoved ? afterMove : longestSleep));
      obstacles.clear('schedules');
    } catch (error) {
      this.loop.wake(retryEvery);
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
    own: readonly OwnSchedule[],
    watchedSince: Map<OwnSchedule, number>,
  ): Promise<{ untilNext: number; hasMoved: boolean; hasDueTick: boolean }> {
    const { cursors, ...clock } = await this.read(own);
    const stored = new Map(cursors.map((cursor) => [keyOf(cursor), cursor]));
    await this.skipped.learn(cursors);

    const moves: Move[] = [];
    const waitsMs: number[] = [];
    for (const schedule of own) {
      const cursor = stored.get(keyOf(schedule));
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

    if (moves.length > 0) await this.save(moves);
    await this.mark(await this.off.marksFor(own, stored, clock));
    return {
      untilNext: Math.min(...waitsMs.filter((ms) => ms > 0)),
      hasMoved: moves.length > 0,
      hasDueTick: waitsMs.some((ms) => ms <= 0),
    };
  }

  /** Reads the stored cursors of the schedules and the database's time, in one statement. */
  private async read(own: readonly OwnSchedule[]): Promise<Clock & { cursors: StoredCursor[] }> {
    const declared = own.map(({ channel, name, schedule: { expression, zone } }) => ({
      channel,
      name,
      expression,
      zone: zone.name,
    }));
    const [row] = await this.database.query<Clock & { cursors: StoredCursor[] }>(
      'deliveries_schedules',
      cursorsSql(this.queue.schema),
      [this.reports.age, this.reports.id, JSON.stringify(declared)],
      { mayRepeat: true },
    );
    return row!;
  }

  /** Stores moved cursors with their ticks, and announces the moves that no other process has made first. */
  private async save(moves: readonly Move[]): Promise<void> {
    const rows = moves.flatMap(({ cursor: { channel, name }, ticks }) =>
      ticks.map((at) => ({ channel, name, at: new Date(at), event: uuidv7(), delivery: uuidv7() })),
    );
    const saved = await this.database.query<Named>('deliveries_tick', advanceSql(this.queue.schema), [
      JSON.stringify(moves.map(({ cursor }) => cursor)),
      this.reports.application.name,
      JSON.stringify(rows),
    ]);
    const won = new Set(saved.map(keyOf));
    for (const move of moves) if (won.has(keyOf(move.cursor))) this.announce(move);
  }

  /** Stores marks on schedules: off, doubted or succeeded. */
  private async mark(marks: readonly Mark[]): Promise<void> {
    if (marks.length === 0) return;
    await this.database.query('deliveries_mark_schedules', markSql(this.queue.schema), [JSON.stringify(marks)]);
  }

  /** Wakes the workers for the ticks of a stored move, and warns if it has skipped a tick. */
  private announce({ cursor: { channel, name }, ticks, expired }: Move): void {
    if (ticks.length > 0) {
      this.wakeUps.committed([{ channel: incomingOf(channel), path: 'ordered', count: ticks.length }]);
    }
    if (expired === undefined) return;
    this.skipped.note({ channel, name });
    this.logger.warn(
      `Handler "${name}" skips its missed tick of ${new Date(expired).toISOString()}, which is older than its maxAge. To run the ` +
        `handler anyway, use "npx nest-deliveries run-now ${name}".`,
    );
  }
}
