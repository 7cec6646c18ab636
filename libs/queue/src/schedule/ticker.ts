import { Injectable } from '@nestjs/common';
import { v7 as uuidv7 } from 'uuid';
import { withTimeout } from '../../../utils/src';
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
 * How often cursors are read at rest, in ms. Another process may have changed one, and timers stand still while a host
 * sleeps.
 */
const lookEvery = 60_000;
/** The same while a tick is due but can't be recorded, because of a pause or an error. */
const retryEvery = 1_000;
/** Time until cursors are read again after a move, in ms, because the move of another process may have won. */
const afterMove = 250;
/** In ms. Node's timers overflow after 24 days. */
const longestSleep = 86_400_000;
/** How long shutdown waits for a statement, in ms. */
const stopPatience = 1_000;

/** Records the ticks of this process's scheduled handlers. Without such a handler, it sends no statement. See README.md. */
@Injectable()
export class Ticker {
  private readonly logger = new DeliveriesLogger();
  private readonly loop = new Loop(() => this.pass());
  /** The workers tell it of their attempts. */
  readonly skipped = new SkippedTicks((marks) => this.mark(marks));
  private readonly off: OffSchedules;
  /** Those for which this process has workers. */
  private running: readonly OwnSchedule[] = [];
  /** For each of them, when the first pass ran, or the last that found it paused. By the database's clock. */
  private readonly watchedSince = new Map<OwnSchedule, number>();
  /** By `performance.now()`. */
  private lookedAt = -Infinity;
  private hasDueTick = false;
  /** Reads the cursors at every poll, because a test may have moved the clock. */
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

  async stop(): Promise<void> {
    // A worker may have started beside this process since the last look, and the rows that show it are deleted after a
    // day.
    const off = this.running.filter(({ offBy }) => offBy);
    const lastLook = (): unknown => off.length > 0 && this.advance(off, new Map()).catch(() => undefined);
    await withTimeout(stopPatience, this.loop.stop().then(lastLook));
  }

  /** Call it when workers poll or are woken. Reading the cursors only then lets an idle database sleep. */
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

  private runIn(channels: readonly string[]): OwnSchedule[] {
    return this.schedulesOf(channels).filter(({ channel, name }) => this.handlers.mayRun(channel, name));
  }

  private schedulesOf(channels: readonly string[]): OwnSchedule[] {
    return this.handlers.local.flatMap(({ channel, name, schedule, offBy }) => {
      if (!schedule || !channels.includes(channel)) return [];
      const ofChannel = this.channels.get(channel)!;
      return { channel, name, schedule, offBy, maxAge: (ofChannel.lanes?.get(name) ?? ofChannel).maxAge };
    });
  }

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

  private async advance(
    own: readonly OwnSchedule[],
    watchedSince: Map<OwnSchedule, number>,
  ): Promise<{ untilNext: number; hasMoved: boolean; hasDueTick: boolean }> {
    const { cursors, ...clock } = await this.read(own);
    const stored = new Map(cursors.map((cursor) => [keyOf(cursor), cursor]));
    await this.skipped.learn(cursors);
    const decided = own.map((each) => {
      const cursor = stored.get(keyOf(each));
      if (each.offBy) return decideMoveWhileOff(each, cursor, clock);
      if (!watchedSince.has(each) || cursor?.isPaused) watchedSince.set(each, clock.now);
      return decideMove(each, cursor, clock, watchedSince.get(each)!);
    });
    const moves = decided.filter((move) => move !== undefined);
    if (moves.length > 0) await this.save(moves);
    await this.mark(await this.off.marksFor(own, stored, clock));
    const waits = own.flatMap((each, index) =>
      each.offBy ? [] : (decided[index]?.cursor ?? stored.get(keyOf(each))!).nextAt - clock.now,
    );
    return {
      untilNext: Math.min(...waits.filter((ms) => ms > 0)),
      hasMoved: moves.length > 0,
      hasDueTick: waits.some((ms) => ms <= 0),
    };
  }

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

  private async mark(marks: readonly Mark[]): Promise<void> {
    if (marks.length === 0) return;
    await this.database.query('deliveries_mark_schedules', markSql(this.queue.schema), [JSON.stringify(marks)]);
  }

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
