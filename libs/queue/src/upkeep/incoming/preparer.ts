import { Injectable } from '@nestjs/common';
import { DeliveriesLogger } from '../../../../options/src';
import { withTimeout } from '../../../../utils/src';
import { ChannelRegistry } from '../../channels/registry/channel-registry';
import { KnownHandlers, type LocalHandler } from '../../channels/registry/known-handlers';
import { codeOf, isOutage } from '../../database/connections/connection-errors';
import type { SqlRunner } from '../../database/connections/named-sql';
import { WorkerDatabase } from '../../database/connections/worker-database';
import { DueWorkSum } from '../../core/delivery/due-work';
import { claimPathOf } from '../../core/delivery/row';
import { Loop } from '../../core/process/loop';
import { propertyOf } from '../../core/thrown/thrown';
import { Queue } from '../../database/queue';
import { Reactions } from '../../recording/reactions/reactions';
import { LoggedError } from '../../core/thrown/logged-error';
import { WakeUps } from '../../database/wake-up/wake-ups';
import { advanceBackfill } from './backfill';
import { PreparationStep, type StepResult } from './preparation-step';
import { waitingHandlersSql } from './prepare.sql';

/** The delay before preparation tries a handler again whose lock or ordering keys another transaction had, in ms. */
const lockRetryDelayMs = 200;
/** The timeout of each statement of a step, in ms. */
const statementTimeoutMs = 10_000;
/** How long shutdown waits for the running step, in ms. */
const shutdownTimeoutMs = 1_000;

/** The result of a round of preparation, which runs one step for each handler. */
export interface PreparationRound {
  /** Number of deliveries that were prepared or have failed. */
  count: number;
  /** Whether another round has work: a step was full, or has recorded reactions. */
  hasMore: boolean;
  /** Whether a step had to give way, because another transaction had a lock. */
  isBusy: boolean;
}

/** What a handler has to prepare. */
interface PendingWork {
  /** Whether it has a backlog. */
  readonly queued: true | null;
  /** Whether an operator has retried deliveries. */
  readonly retried: true | null;
  /** Whether it has yet to get events that it missed before its subscription. Null if it has missed none. */
  readonly backfills: boolean | null;
}

/** Turns incoming deliveries into those that workers claim, with the code of this process's handlers. See README.md. */
@Injectable()
export class Preparer {
  private readonly logger = new DeliveriesLogger();
  private readonly loop = new Loop(() => this.runPass());
  /** Aborts the step that is still running when shutdown stops waiting. */
  private readonly shutdownController = new AbortController();
  /** The channels that were woken since the last pass, and that the next pass prepares. */
  private readonly wokenChannels = new Set<string>();
  /** Whether this process has ever found a backlog, by handler. A handler has no entry until its first check. */
  private readonly hadBacklog = new Map<LocalHandler, boolean>();
  /** The running statements that check which handlers have deliveries to prepare. */
  private readonly runningChecks = new Set<Promise<unknown>>();

  constructor(
    private readonly database: WorkerDatabase,
    private readonly channels: ChannelRegistry,
    private readonly handlers: KnownHandlers,
    private readonly wakeUps: WakeUps,
    private readonly queue: Queue,
    readonly reactions: Reactions,
  ) {}

  /** Whether this process runs handlers in the channel. */
  serves(channel: string): boolean {
    return this.handlers.local.some((handler) => handler.channel === channel && !handler.isOff);
  }

  /**
   * Whether a handler may have unprepared deliveries, judged without a statement. An ended subscription may have left a
   * backlog, which the check at the start of the process finds.
   */
  async mayHaveBacklog(handler: LocalHandler): Promise<boolean> {
    const isReaction = handler.sources.some(({ reactsTo, isBuiltInEvent }) => reactsTo ?? isBuiltInEvent);
    if (isReaction || this.handlers.isSubscribed(handler)) return true;
    if (!this.hadBacklog.has(handler)) await Promise.all(this.runningChecks);
    return this.hadBacklog.get(handler) ?? true;
  }

  /** Prepares the deliveries of a channel in the background, until none is left. */
  wake(channel: string, ms = 0): void {
    this.wokenChannels.add(channel);
    this.loop.wake(ms);
  }

  /** Stops preparing. It waits up to a second for the running step, and then aborts it. */
  async stop(): Promise<void> {
    await withTimeout(shutdownTimeoutMs, this.loop.stop());
    this.shutdownController.abort();
  }

  /** Runs one step for each handler, so that the backlog of one doesn't delay the others. Never rejects. */
  async round(channels: readonly string[]): Promise<PreparationRound> {
    const round: PreparationRound = { count: 0, hasMore: false, isBusy: false };
    const handlers = this.handlers.local.filter((handler) => channels.includes(handler.channel) && !handler.isOff);
    if (handlers.length === 0 || this.loop.isStopped) return round;
    const check = this.findPendingWork(handlers);
    this.runningChecks.add(check);
    const waiting = await check;
    this.runningChecks.delete(check);
    for (const [index, handler] of handlers.entries()) {
      const work = waiting[index];
      if (!work || this.loop.isStopped) continue;
      if (work.backfills && !(await this.runBackfill(handler, round))) continue;
      if (work.queued || work.retried) await this.runStep(handler, work, round);
    }
    return round;
  }

  /** Returns for each handler whether it has deliveries to prepare, or an empty list if the statement fails. */
  private async findPendingWork(handlers: readonly LocalHandler[]): Promise<PendingWork[]> {
    const values = [handlers.map(({ channel }) => channel), handlers.map(({ name }) => name)];
    const waiting = await this.database
      .query<PendingWork>('deliveries_incoming', waitingHandlersSql(this.queue.schema), values, { mayRepeat: true })
      // Claims read the same table, and report the error.
      .catch((): PendingWork[] => []);
    for (const [index, handler] of handlers.entries()) {
      const work = waiting[index];
      if (work && !this.hadBacklog.get(handler)) this.hadBacklog.set(handler, Boolean(work.queued ?? work.backfills));
    }
    return waiting;
  }

  /** Runs one round for the channels that were woken, and wakes them again if work is left. */
  private async runPass(): Promise<void> {
    const channels = [...this.wokenChannels];
    this.wokenChannels.clear();
    const { hasMore, isBusy } = await this.round(channels);
    if (hasMore || isBusy) for (const channel of channels) this.wake(channel, hasMore ? 0 : lockRetryDelayMs);
  }

  /** Runs one step of a handler's backfill, and returns whether its backlog may be prepared now. */
  private async runBackfill(handler: LocalHandler, round: PreparationRound): Promise<boolean> {
    const result = await this.inTransaction(handler, round, (run) => advanceBackfill(run, this.queue.schema, handler));
    round.hasMore ||= result === 'advanced';
    return result === 'idle';
  }

  /** Runs one step of a handler, and adds the result to `round`. */
  private async runStep(handler: LocalHandler, work: PendingWork, round: PreparationRound): Promise<void> {
    const channel = this.channels.get(handler.channel)!;
    const prepared = await this.inTransaction(handler, round, (run) => {
      const step = new PreparationStep(run, this.queue.schema, channel, handler, this.reactions);
      return step.prepare({ hasRetries: work.retried === true, hasMissedEvents: work.backfills !== null });
    });
    if (!prepared) return;
    round.count += prepared.deliveries.length + prepared.failures.length;
    round.hasMore ||= prepared.isFull || prepared.reacted.length > 0;
    this.announce(handler, prepared);
    this.reactions.announce(prepared.reacted);
  }

  /**
   * Runs a step in a transaction. An error becomes an obstacle.
   *
   * @param step returns undefined if it has to wait for another transaction
   */
  private async inTransaction<Result>(
    { channel, name }: LocalHandler,
    round: PreparationRound,
    step: (run: SqlRunner) => Promise<Result | undefined>,
  ): Promise<Result | undefined> {
    const { obstacles } = this.database;
    const key = `prepare:${channel}:${name}`;
    try {
      const result = await this.database.transaction((run) => step(run).catch(ignoreLockConflict), {
        deadline: statementTimeoutMs,
        signal: this.shutdownController.signal,
      });
      obstacles.clear(key);
      round.isBusy ||= result === undefined;
      return result;
    } catch (error) {
      if (isOutage(error) || this.loop.isStopped) return undefined;
      obstacles.report(key, {
        problem: `Handler "${name}" gets no subscribed or replayed events, because PostgreSQL refuses a statement (${codeOf(error)}).`,
        action: 'Workers keep trying. Run "npx nest-deliveries doctor".',
        isNote: true,
      });
      return undefined;
    }
  }

  /** Logs the failures of a committed step, and wakes the workers for its prepared deliveries. */
  private announce({ channel, name }: LocalHandler, { deliveries, failures }: StepResult): void {
    for (const { id, error } of failures) {
      const lead = `Handler "${name}" failed on delivery ${id}, in a function of its options. Correct it, and retry the delivery`;
      const logged = new LoggedError(lead, error, { handler: name, deliveryId: id });
      this.logger.error(logged.entryFor(this.queue.options.handlers));
    }
    const due = deliveries.map(({ draft }) => ({
      channel,
      path: claimPathOf(draft.orderingKey, draft.lane),
      count: 1,
    }));
    this.wakeUps.committed(new DueWorkSum().add(due).take());
  }
}

/**
 * Turns `lock_not_available`, `deadlock_detected` and a lost race for a dedupe key into undefined, and throws any other
 * error. PostgreSQL then turns the COMMIT into a rollback, and the connection stays open.
 */
function ignoreLockConflict(error: unknown): undefined {
  const isKeyTaken = propertyOf(error, 'constraint') === 'deliveries_dedupe_idx';
  if (isKeyTaken || ['55P03', '40P01'].includes(codeOf(error))) return undefined;
  throw error;
}
