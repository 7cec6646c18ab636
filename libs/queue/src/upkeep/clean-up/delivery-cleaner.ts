import { setTimeout as sleep } from 'node:timers/promises';
import { type BeforeApplicationShutdown, Injectable, type OnApplicationBootstrap, type Type } from '@nestjs/common';
import { DeliveriesLogger } from '../../../../options/src';
import { ProcessReports } from '../../channels/applications/process-reports';
import { Retentions } from '../../channels/applications/retentions';
import { ChannelRegistry } from '../../channels/registry/channel-registry';
import { KnownHandlers } from '../../channels/registry/known-handlers';
import { codeOf, isOutage } from '../../database/connections/connection-errors';
import { onlyRow } from '../../database/connections/only-row';
import { WorkerDatabase, type WorkerStatement } from '../../database/connections/worker-database';
import { handlerChannels, incomingOf } from '../../core/delivery/handler-rows';
import type { Retention } from '../../core/options/retention';
import { Loop } from '../../core/process/loop';
import { Queue } from '../../database/queue';
import { cleanUpSteps, type ChannelRetention } from './retention';
import { addToTally, type CleanUpReport, type CleanUpTally, emptyTally, cleanUpInWords } from './tally';
import { tenantRightsSql } from './tenant-rates.sql';
import {
  type Batch,
  batchForStep,
  batchSize,
  eventBatches,
  historyBatch,
  idleTenantsBatch,
  restoreLanesBatch,
  staleEntriesBatch,
} from './batches';
import { EventRetention } from './event-retention';
import { channelsToClean, type HandlerRetentionRow, handlerRetentionSql } from './handler-retention';
import { IdleKeys } from './idle-keys';

/** The pause between two clean-up transactions, so that workers and replication can keep up. */
const batchPauseMs = 50;
/** The timeout of each clean-up statement. It is long enough to abandon a key with a million deliveries. */
const statementTimeoutMs = 300_000;
/** The longest delay between the start of the process and its first clean-up pass. */
const maxFirstPassDelayMs = 30_000;

/**
 * Runs one batch of clean-up work in the transaction of `run`, and returns whether there may be more to do.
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
  /** Runs a clean-up pass at each interval, and never two at once. */
  private readonly loop = new Loop((signal?: AbortSignal) => this.runPass(signal), this.logFailure.bind(this));
  /** Aborts the running batch when the grace period of a shutdown is over. */
  private readonly shutdownAbort = new AbortController();
  /** The statement that tries to take the advisory lock, which lets only one process clean up at a time. */
  private readonly tryLockSql: string;
  /** Finds out how long events are kept, across all applications on the schema. */
  private readonly eventRetention: EventRetention;
  /** Deletes the rows of ordering keys that are no longer used. */
  private readonly idleKeys: IdleKeys;
  /** The clean-up work that other libraries have added for their own tables. */
  private readonly addedBatches: Batch[] = [];
  /** What all passes since the start of this process have deleted. */
  private readonly totalTally = emptyTally();
  /** When the last complete pass ended, in ms since 1970. */
  private completeAt: number | undefined;
  /** When the last pass without an error ended, by `performance.now()`. It starts as the time of construction. */
  private lastPassAt = performance.now();

  constructor(
    private readonly database: WorkerDatabase,
    private readonly channels: ChannelRegistry,
    private readonly queue: Queue,
    private readonly handlers: KnownHandlers,
    private readonly reports: ProcessReports,
    private readonly retentions: Retentions,
  ) {
    const { options } = queue;
    this.tryLockSql = `SELECT pg_try_advisory_xact_lock(
      hashtextextended('nest-deliveries clean-up of ${options.schema}', 0)) AS alone`;
    this.eventRetention = new EventRetention(queue);
    this.idleKeys = new IdleKeys(batchSize);
  }

  /** Schedules the clean-up passes once the queue has started. */
  onApplicationBootstrap(): void {
    this.queue.start.afterwards(() => this.start());
  }

  /** Starts the periodic passes, unless `cleanUpInterval` turns them off. */
  private start(): void {
    const { cleanUpInterval } = this.queue.options;
    if (cleanUpInterval === undefined) return;
    const jitter = cleanUpInterval / 5;
    this.loop.start(this.queue, 'clean-up', cleanUpInterval, { jitter });
    // The process may not live as long as the interval, so the first pass starts early.
    this.loop.wake(Math.random() * Math.min(jitter, maxFirstPassDelayMs));
  }

  /**
   * Stops after the current batch, before the connections are closed. A batch that takes longer than `shutdownGrace` is
   * rolled back.
   */
  async beforeApplicationShutdown(): Promise<void> {
    const graceTimer = setTimeout(() => this.shutdownAbort.abort(), this.queue.options.shutdownGrace);
    await this.loop.stop();
    clearTimeout(graceTimer);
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
    this.addedBatches.push(batch);
  }

  /**
   * Registers how long added work keeps its data, and returns a function that gives the time for the running pass.
   *
   * @internal
   */
  addRetention(name: string, ms: number): () => number {
    return this.retentions.add(name, ms);
  }

  /**
   * Returns how long the running pass keeps the deliveries of a channel.
   *
   * @internal
   */
  retentionOf(channelClass: Type): Retention {
    return this.retentions.of(this.channels.of(channelClass));
  }

  /** What all clean-up passes since the start of this process have deleted. */
  get totals(): Omit<CleanUpReport, 'complete'> {
    return this.totalTally;
  }

  /**
   * When clean-up last ran. `completeAt` is the end of the last complete pass, in ms since 1970. `idleFor` is the time
   * since the last pass without an error, in ms.
   */
  get lastRun(): { readonly completeAt: number | undefined; readonly idleFor: number } {
    return { completeAt: this.completeAt, idleFor: performance.now() - this.lastPassAt };
  }

  /** Runs one clean-up pass, adds its counts to the totals, and logs what it has deleted. */
  private async runPass(signal: AbortSignal | undefined): Promise<CleanUpReport> {
    const tally = emptyTally();
    const complete = await this.runAllBatches(tally, signal).finally(() => addToTally(this.totalTally, tally));
    this.lastPassAt = performance.now();
    if (complete) this.completeAt = Date.now();
    const summary = cleanUpInWords(tally);
    if (summary !== '') this.logger.log(`Clean-up: ${summary}.`);
    return { ...tally, complete };
  }

  /** Runs each kind of clean-up work until nothing is left of it. Returns false if the pass ended early. */
  private async runAllBatches(tally: CleanUpTally, signal: AbortSignal | undefined): Promise<boolean> {
    // The retention of a process outside production may be shorter than that of production.
    if (this.loop.isStopped || this.queue.environment.isBarred) return false;
    const { schema } = this.queue;
    const steps = cleanUpSteps(await this.readChannelRetentions()).map((step) => batchForStep(step, tally));
    const builtInBatches = [
      ...steps,
      ...eventBatches(schema, this.eventRetention, tally),
      historyBatch(schema),
      restoreLanesBatch(schema),
    ];
    for (const batch of [...builtInBatches, ...(await this.tenantBatches()), ...this.addedBatches]) {
      if (!(await this.repeatUntilDone(batch, signal))) return false;
    }
    // The keys come last, so that a `runOnce` that has joined this pass still gets them checked.
    return !this.idleKeys.isDue || this.repeatUntilDone((run) => this.idleKeys.checkNextPage(run, tally), signal);
  }

  /**
   * Returns the channels to clean up, with their retention. It reads the stored handlers, because the channels of
   * handlers are shared with other applications, which have their own retention.
   */
  private async readChannelRetentions(): Promise<ChannelRetention[]> {
    const rows = await this.database.query<HandlerRetentionRow>(
      'deliveries_retention',
      handlerRetentionSql(this.queue.schema),
      [[...handlerChannels, ...handlerChannels.map(incomingOf)]],
      { mayRepeat: true },
    );
    await this.retentions.refresh();
    const channels = this.channels
      .all()
      .map((channel) => ({ name: channel.name, retention: this.retentions.of(channel) }));
    return channelsToClean(channels, onlyRow(rows), this.handlers, this.reports.application.name);
  }

  /**
   * Repeats a batch, with pauses, until it has nothing more to delete.
   *
   * @returns false if it stopped early: another process is cleaning up, this one is shutting down, or `signal` aborted
   */
  private async repeatUntilDone(batch: Batch, signal: AbortSignal | undefined): Promise<boolean> {
    for (;;) {
      if (this.loop.isStopped || signal?.aborted) return false;
      const more = await this.runExclusively(batch);
      if (more === undefined) return false;
      if (!more) return true;
      await sleep(batchPauseMs);
    }
  }

  /** Runs a batch in a transaction under the advisory lock. Returns undefined if another process has the lock. */
  private runExclusively(batch: Batch): Promise<boolean | undefined> {
    return this.database.transaction(
      async (run) => {
        const lock = onlyRow(await run<{ alone: boolean }>(this.tryLockSql));
        return lock.alone ? batch(run) : undefined;
      },
      { deadline: statementTimeoutMs, signal: this.shutdownAbort.signal },
    );
  }

  /**
   * Returns the batches that delete the old rows of `perSecondPerTenant`, as far as the role may. They don't depend on
   * that option, because its rows outlast it.
   */
  private async tenantBatches(): Promise<Batch[]> {
    const rows = await this.database.query<{ rates: boolean; waitlists: boolean }>(
      'deliveries_tenant_rights',
      tenantRightsSql(this.queue.schema),
      [],
      { mayRepeat: true },
    );
    const mayClean = onlyRow(rows);
    return [...(mayClean.rates ? [idleTenantsBatch()] : []), ...(mayClean.waitlists ? [staleEntriesBatch()] : [])];
  }

  /** Logs a failed pass, unless an outage has caused it. */
  private logFailure(error: unknown): void {
    // The connection pool already logs outages.
    if (isOutage(error)) return;
    this.logger.error(`Clean-up failed (${codeOf(error)}). It will be retried at the next interval.`);
  }
}
