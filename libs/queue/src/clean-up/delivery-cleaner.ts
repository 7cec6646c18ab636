import { setTimeout as sleep } from 'node:timers/promises';
import { type BeforeApplicationShutdown, Injectable, type OnApplicationBootstrap } from '@nestjs/common';
import { ProcessReports } from '../applications/process-reports';
import { ChannelRegistry } from '../channel/channel-registry';
import { KnownHandlers } from '../channel/known-handlers';
import { codeOf, isOutage } from '../database/connection-errors';
import { WorkerDatabase, type WorkerStatement } from '../database/worker-database';
import { handlerChannels, incomingOf } from '../delivery/handler-rows';
import { DeliveriesLogger } from '../process/deliveries-logger';
import { Loop } from '../process/loop';
import { restoreLanesSql } from '../pause/lane-holds.sql';
import { Queue } from '../queue';
import {
  addTo,
  auditRetention,
  type CleanUpReport,
  type CleanUpStep,
  cleanUpSteps,
  type CleanUpTally,
  emptyTally,
  cleanUpInWords,
  type KeptChannel,
} from './retention';
import {
  deleteAuditEventsSql,
  deleteEndedSql,
  deleteHistorySql,
  deleteIdleEventsSql,
  deleteUnreferencedEventsSql,
  emptyPurgedEventsSql,
} from './clean-up.sql';
import { EventRetention } from './event-retention';
import { channelsToClean, type HandlerRetentionRow, handlerRetentionSql } from './handler-retention';
import { IdleKeys } from './idle-keys';
import { type AbandonCursor, KeyAbandoner } from './key-abandoner';

/** Maximum number of rows that one transaction deletes, which takes about 50 ms. */
const batchSize = 1_000;
/** Pause between two transactions, in ms, so that workers and replication can keep up. */
const batchPause = 50;
/** In ms. Long enough to abandon a key with a million deliveries in one statement. */
const statementDeadline = 300_000;
/** Maximum delay of the first pass after the start, in ms. */
const firstPassWithin = 30_000;

/**
 * One batch of clean-up work. @returns whether there may be more
 *
 * @internal
 */
export type CleanUpBatch = (run: WorkerStatement) => Promise<boolean>;

/**
 * Deletes data past its retention. It runs on every replica, but only one works at a time. A pass is a series of short
 * transactions on the workers' connections that never wait for a lock. See README.md for why it is safe.
 */
@Injectable()
export class DeliveryCleaner implements OnApplicationBootstrap, BeforeApplicationShutdown {
  private readonly logger = new DeliveriesLogger();
  private readonly loop = new Loop((signal?: AbortSignal) => this.pass(signal), this.report.bind(this));
  private readonly cutOff = new AbortController();
  private readonly lock: string;
  private readonly abandoner: KeyAbandoner;
  private readonly eventRetention: EventRetention;
  private readonly idleKeys: IdleKeys;
  private readonly others: CleanUpBatch[] = [];
  private readonly sum = emptyTally();
  private completeAt: number | undefined;
  private ranAt = performance.now();

  constructor(
    private readonly database: WorkerDatabase,
    private readonly channels: ChannelRegistry,
    private readonly queue: Queue,
    private readonly handlers: KnownHandlers,
    private readonly reports: ProcessReports,
  ) {
    const { options, schema } = queue;
    this.lock = `SELECT pg_try_advisory_xact_lock(hashtextextended('nest-deliveries clean-up of ${options.schema}', 0)) AS alone`;
    this.abandoner = new KeyAbandoner(schema);
    this.eventRetention = new EventRetention(queue);
    this.idleKeys = new IdleKeys(schema, batchSize);
  }

  onApplicationBootstrap(): void {
    this.queue.start.afterwards(() => this.start());
  }

  private start(): void {
    const { cleanUpInterval } = this.queue.options;
    if (cleanUpInterval === undefined) return;
    const jitter = cleanUpInterval / 5;
    this.loop.start(this.queue, 'clean-up', cleanUpInterval, { jitter });
    // The process may not live as long as the interval, so the first pass starts early.
    this.loop.wake(Math.random() * Math.min(jitter, firstPassWithin));
  }

  /**
   * Stops after the current batch, before the connections are closed. A batch that takes longer than `shutdownGrace` is
   * rolled back.
   */
  async beforeApplicationShutdown(): Promise<void> {
    const patience = setTimeout(() => this.cutOff.abort(), this.queue.options.shutdownGrace);
    await this.loop.stop();
    clearTimeout(patience);
  }

  /**
   * Runs one clean-up pass. A call during a pass returns the result of that pass.
   *
   * @param options its `signal` ends the pass after its current batch
   * @returns what was deleted; `complete` is false if another process was cleaning up, or the pass ended early
   */
  runOnce({ signal }: { readonly signal?: AbortSignal } = {}): Promise<CleanUpReport> {
    this.idleKeys.makeDue();
    return this.loop.runOnce(signal);
  }

  /** Adds work to each pass, for libraries with their own tables in the same schema. */
  add(batch: CleanUpBatch): void {
    this.others.push(batch);
  }

  /** Totals of all passes since this process started. */
  get totals(): Omit<CleanUpReport, 'complete'> {
    return this.sum;
  }

  /** `completeAt`: end of the last complete pass, in ms since 1970. `idleFor`: ms since the last pass without an error. */
  get lastRun(): { readonly completeAt: number | undefined; readonly idleFor: number } {
    return { completeAt: this.completeAt, idleFor: performance.now() - this.ranAt };
  }

  private async pass(signal: AbortSignal | undefined): Promise<CleanUpReport> {
    const tally = emptyTally();
    const complete = await this.doAll(tally, signal).finally(() => addTo(this.sum, tally));
    this.ranAt = performance.now();
    if (complete) this.completeAt = Date.now();
    const words = cleanUpInWords(tally);
    if (words !== '') this.logger.log(`Clean-up: ${words}.`);
    return { ...tally, complete };
  }

  /** @returns false if the pass ended early */
  private async doAll(tally: CleanUpTally, signal: AbortSignal | undefined): Promise<boolean> {
    if (this.loop.isStopped) return false;
    const steps = cleanUpSteps(await this.keptChannels()).map((step) => this.batchOf(step, tally));
    const own = [...steps, ...this.eventBatches(tally), this.deleteHistory, this.restoreLanes];
    for (const batch of [...own, ...this.others]) {
      if (!(await this.batchAfterBatch(batch, signal))) return false;
    }
    // The keys come last, so that a `runOnce` that has joined this pass still gets them checked.
    return !this.idleKeys.isDue || this.batchAfterBatch((run) => this.idleKeys.checkNextPage(run, tally), signal);
  }

  /** The channels of handlers are shared with other applications, which have their own retention. */
  private async keptChannels(): Promise<KeptChannel[]> {
    const [row] = await this.database.query<HandlerRetentionRow>(
      'deliveries_retention',
      handlerRetentionSql(this.queue.schema),
      [[...handlerChannels, ...handlerChannels.map(incomingOf)]],
      { mayRepeat: true },
    );
    return channelsToClean(this.channels.all(), row!, this.handlers, this.reports.application.name);
  }

  /** @returns false if another process is cleaning up or this one is shutting down */
  private async batchAfterBatch(batch: CleanUpBatch, signal: AbortSignal | undefined): Promise<boolean> {
    for (;;) {
      if (this.loop.isStopped || signal?.aborted) return false;
      const more = await this.alone(batch);
      if (more === undefined) return false;
      if (!more) return true;
      await sleep(batchPause);
    }
  }

  /** Runs a batch under an advisory lock. Returns `undefined` if another process holds the lock. */
  private alone(batch: CleanUpBatch): Promise<boolean | undefined> {
    return this.database.transaction(
      async (run) => {
        const [lock] = await run<{ alone: boolean }>(this.lock);
        return lock!.alone ? batch(run) : undefined;
      },
      { deadline: statementDeadline, signal: this.cutOff.signal },
    );
  }

  private batchOf(step: CleanUpStep, tally: CleanUpTally): CleanUpBatch {
    const { channel, after, handlers } = step;
    if (step.do === 'delete') {
      const text = deleteEndedSql(this.queue.schema, handlers !== undefined);
      return oldestFirst(async (run, cursor) => {
        const [row] = await run<Deleted>(text, [channel, step.ending, after, batchSize, cursor, ...(handlers ?? [])]);
        tally.deleted[step.ending] += row!.count;
        return lastOfFullBatch(row!);
      });
    }
    let from: AbandonCursor | undefined;
    return async (run) => {
      const { keys, cancelled, next } = await this.abandoner.abandon(run, step, from);
      tally.abandoned.keys += keys;
      tally.abandoned.cancelled += cancelled;
      from = next;
      return next !== undefined;
    };
  }

  private eventBatches(tally: CleanUpTally): CleanUpBatch[] {
    const { schema } = this.queue;
    let eventRetention = Infinity;
    return [
      async (run) => {
        const [row] = await run<Count>(emptyPurgedEventsSql(schema), [batchSize]);
        return row!.count === batchSize;
      },
      oldestFirst(async (run, cursor) => {
        eventRetention = await this.eventRetention.read(run);
        if (eventRetention === Infinity) return null;
        const [row] = await run<Deleted>(deleteUnreferencedEventsSql(schema), [eventRetention, batchSize, cursor]);
        tally.events += row!.count;
        // Some of the checked events stay, so the count doesn't show whether the batch was full.
        return row!.last;
      }),
      oldestFirst(async (run, cursor) => {
        if (eventRetention === Infinity) return null;
        const [row] = await run<Deleted>(deleteIdleEventsSql(schema), [eventRetention, batchSize, cursor]);
        tally.events += row!.count;
        return lastOfFullBatch(row!);
      }),
      oldestFirst(async (run, cursor) => {
        const [row] = await run<Deleted>(deleteAuditEventsSql(schema), [auditRetention, batchSize, cursor]);
        tally.auditEvents += row!.count;
        return lastOfFullBatch(row!);
      }),
    ];
  }

  private readonly deleteHistory: CleanUpBatch = async (run) => {
    const [row] = await run<Count>(deleteHistorySql(this.queue.schema), [batchSize, auditRetention]);
    return row!.count === batchSize;
  };

  private readonly restoreLanes: CleanUpBatch = async (run) => {
    await run(restoreLanesSql(this.queue.schema));
    return false;
  };

  private report(error: unknown): void {
    // The connection pool already logs outages.
    if (isOutage(error)) return;
    this.logger.error(`Clean-up failed (${codeOf(error)}). It will be retried at the next interval.`);
  }
}

interface Count {
  readonly count: number;
}

interface Deleted extends Count {
  /** The latest time among the rows of the batch, or null if it had none. */
  readonly last: Date | null;
}

const lastOfFullBatch = ({ count, last }: Deleted): Date | null => (count === batchSize ? last : null);

/**
 * Lets each batch continue at the time where the previous one ended. Create it anew for each pass, because a late
 * commit can add an older row.
 *
 * @param deleteFrom returns the cursor for the next batch, or null if nothing is left
 */
function oldestFirst(deleteFrom: (run: WorkerStatement, cursor: Date | null) => Promise<Date | null>): CleanUpBatch {
  let cursor: Date | null = null;
  return async (run) => {
    cursor = await deleteFrom(run, cursor);
    return cursor !== null;
  };
}
