import { setTimeout as sleep } from 'node:timers/promises';
import { type BeforeApplicationShutdown, Injectable, type OnApplicationBootstrap, type Type } from '@nestjs/common';
import { DeliveriesLogger } from '../../../../options/src';
import { dayMs } from '../../../../utils/src';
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
import { restoreLanesSql } from '../../channels/pause/parking.sql';
import { Queue } from '../../database/queue';
import type { SqlRunner } from '../../database/connections/named-sql';
import {
  addToTally,
  auditRetentionMs,
  type CleanUpReport,
  type CleanUpStep,
  cleanUpSteps,
  type CleanUpTally,
  emptyTally,
  cleanUpInWords,
  type ChannelRetention,
} from './retention';
import {
  deleteAuditEventsSql,
  deleteEndedOfHandlersSql,
  deleteEndedSql,
  deleteHistorySql,
  deleteIdleEventsSql,
  deleteIdleTenantsSql,
  deleteStaleEntriesSql,
  deleteUnreferencedEventsSql,
  emptyPurgedEventsSql,
  tenantRightsSql,
} from './clean-up.sql';
import { EventRetention } from './event-retention';
import { channelsToClean, type HandlerRetentionRow, handlerRetentionSql } from './handler-retention';
import { IdleKeys } from './idle-keys';
import { type AbandonCursor, KeyAbandoner } from './key-abandoner';

/** Maximum number of rows that one transaction deletes, which takes about 50 ms. */
const batchSize = 1_000;
/** The pause between two clean-up transactions, so that workers and replication can keep up. */
const batchPauseMs = 50;
/** The timeout of each clean-up statement. It is long enough to abandon a key with a million deliveries. */
const statementTimeoutMs = 300_000;
/** The longest delay between the start of the process and its first clean-up pass. */
const maxFirstPassDelayMs = 30_000;
/** How long a stale entry of a waitlist stays after it was due. Workers find the lists that have stalled by these. */
const staleEntryRetentionMs = dayMs;

/**
 * Runs one batch of clean-up work in the transaction of `run`, and returns whether there may be more to do.
 *
 * @internal
 */
export type CleanUpBatch = (run: WorkerStatement) => Promise<boolean>;

/** A {@link CleanUpBatch} that can also run statements with named parameters. */
type Batch = (run: SqlRunner) => Promise<boolean>;

/** Deletes the rates of tenants that have had no attempt for a day. */
const deleteIdleTenants: Batch = async (run) => {
  const deleted: CountRow[] = await run(deleteIdleTenantsSql, { limit: batchSize });
  return onlyRow(deleted).count === batchSize;
};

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
  /** Abandons the ordering keys whose first delivery failed too long ago. */
  private readonly abandoner: KeyAbandoner;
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
    this.abandoner = new KeyAbandoner();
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
    const steps = cleanUpSteps(await this.readChannelRetentions()).map((step) => this.batchForStep(step, tally));
    const builtInBatches = [...steps, ...this.eventBatches(tally), this.deleteHistory, this.restoreLanes];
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

  /** Returns the batch that carries out a step: it deletes deliveries or abandons keys, and counts them in `tally`. */
  private batchForStep(step: CleanUpStep, tally: CleanUpTally): Batch {
    const { channel, after, handlers } = step;
    if (step.do === 'delete') {
      const sql = handlers ? deleteEndedOfHandlersSql : deleteEndedSql;
      return oldestFirst(async (run, cursor) => {
        const values = {
          channel,
          status: step.ending,
          retentionMs: after,
          limit: batchSize,
          cursor,
          handlerNames: handlers?.[0],
          isAmong: handlers?.[1],
        };
        const deleted = onlyRow<DeletedBatch>(await run(sql, values));
        tally.deleted[step.ending] += deleted.count;
        return nextCursor(deleted);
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

  /** Returns the batches that empty purged events and delete old ones, in the order in which they must run. */
  private eventBatches(tally: CleanUpTally): Batch[] {
    const { schema } = this.queue;
    let eventRetention = Infinity;
    return [
      async (run) => {
        const emptied = onlyRow(await run<CountRow>(emptyPurgedEventsSql(schema), [batchSize]));
        return emptied.count === batchSize;
      },
      oldestFirst(async (run, cursor) => {
        eventRetention = await this.eventRetention.read(run);
        if (eventRetention === Infinity) return null;
        const values = { retentionMs: eventRetention, limit: batchSize, cursor };
        const deleted = onlyRow<DeletedBatch>(await run(deleteUnreferencedEventsSql, values));
        tally.events += deleted.count;
        // Some of the checked events stay, so the count doesn't show whether the batch was full.
        return deleted.last;
      }),
      oldestFirst(async (run, cursor) => {
        if (eventRetention === Infinity) return null;
        const values = { retentionMs: eventRetention, limit: batchSize, cursor };
        const deleted = onlyRow<DeletedBatch>(await run(deleteIdleEventsSql, values));
        tally.events += deleted.count;
        return nextCursor(deleted);
      }),
      oldestFirst(async (run, cursor) => {
        const values = { retentionMs: auditRetentionMs, limit: batchSize, cursor };
        const deleted = onlyRow<DeletedBatch>(await run(deleteAuditEventsSql, values));
        tally.auditEvents += deleted.count;
        return nextCursor(deleted);
      }),
    ];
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
    const deleteStaleEntries = oldestFirst(async (run, cursor) => {
      const values = { retentionMs: staleEntryRetentionMs, limit: batchSize, cursor };
      return nextCursor(onlyRow<DeletedBatch>(await run(deleteStaleEntriesSql, values)));
    });
    return [...(mayClean.rates ? [deleteIdleTenants] : []), ...(mayClean.waitlists ? [deleteStaleEntries] : [])];
  }

  /** Deletes a batch of old counts, outages, receivers, operations and streaks of failures. */
  private readonly deleteHistory: Batch = async (run) => {
    const deleted = onlyRow(await run<CountRow>(deleteHistorySql(this.queue.schema), [batchSize, auditRetentionMs]));
    return deleted.count === batchSize;
  };

  /** Inserts the missing rows of lanes that have parked deliveries, so that workers find those again. */
  private readonly restoreLanes: Batch = async (run) => {
    await run(restoreLanesSql(this.queue.schema));
    return false;
  };

  /** Logs a failed pass, unless an outage has caused it. */
  private logFailure(error: unknown): void {
    // The connection pool already logs outages.
    if (isOutage(error)) return;
    this.logger.error(`Clean-up failed (${codeOf(error)}). It will be retried at the next interval.`);
  }
}

/** The result of a clean-up statement: the number of rows that it has changed. */
interface CountRow {
  readonly count: number;
}

/** The result of a statement that deletes the oldest rows first. */
interface DeletedBatch extends CountRow {
  /** The latest time among the rows of the batch, or null if it had none. */
  readonly last: Date | null;
}

/** Returns the cursor for the next batch, or null if this batch was not full and so nothing is left. */
const nextCursor = ({ count, last }: DeletedBatch): Date | null => (count === batchSize ? last : null);

/**
 * Builds a batch that deletes the oldest rows first, and continues at the time where its previous run ended. Create it
 * anew for each pass, because a late commit can add an older row.
 *
 * @param deleteFrom returns the cursor for the next batch, or null if nothing is left
 */
function oldestFirst(deleteFrom: (run: SqlRunner, cursor: Date | null) => Promise<Date | null>): Batch {
  let cursor: Date | null = null;
  return async (run) => {
    cursor = await deleteFrom(run, cursor);
    return cursor !== null;
  };
}
