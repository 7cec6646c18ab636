import { setTimeout as sleep } from 'node:timers/promises';
import { type BeforeApplicationShutdown, Injectable, type OnApplicationBootstrap } from '@nestjs/common';
import { DeliveriesLogger } from '../../../../options/src';
import {
  codeOf,
  isMissingRight,
  isOutage,
  Loop,
  onlyRow,
  OwnDatabase,
  ProcessReports,
  Queue,
  RequestTimeoutError,
  type SqlRunner,
  type ValuesOf,
  WakeUps,
} from '../../../../queue/src';
import { withTimeout } from '../../../../utils/src';
import { ReplaySteps } from '../replay/replay-steps';
import { type BatchResult, changeSql } from './change.sql';
import type { OperationKind, OperationStatus } from './operation';
import {
  nextIdsSql,
  nextStepDelaySql,
  storeProgressSql,
  partSize,
  scheduleNextStepSql,
  postponeSql,
  lockDueOperationSql,
} from './operation.sql';
import { evaluateProbes } from './probes';

/** How often an idle process polls for operations that other processes began, unless `pollInterval` is longer. */
const idlePollIntervalMs = 5_000;
/** The time between two steps of an operation that is spread over a period. */
const stepIntervalMs = 1_000;
/** The time between two checks of a probe's outcome. */
const probePollIntervalMs = 200;
/** The time until an operation retries deliveries that another session had locked. */
const lockedRetryDelayMs = 50;
/** The number of deliveries per step with `restartAgeBehind`. It is small, because thousands may wait behind each. */
const batchSizeWithRestartAge = 20;
/** The timeout of each statement in a step. A whole step takes about 30 ms. */
const stepTimeoutMs = 30_000;
/** The minimum time for which an operation is postponed after a failed step. */
const minFailureBackoffMs = 5_000;
/** How long shutdown waits for the current step to end. */
const shutdownTimeoutMs = 1_000;

/**
 * Executes background operations and replays, step by step. A step is a transaction that changes up to 500 deliveries
 * and stores the progress, so any process can continue after another one was killed. The lock on the operation's row
 * keeps two processes from working on it at once.
 */
@Injectable()
export class OperationRunner implements OnApplicationBootstrap, BeforeApplicationShutdown {
  private readonly logger = new DeliveriesLogger();
  private readonly loop = new Loop(() => this.runDueSteps());
  /** Whether the last pass of the loop failed. Only the first of several failures in a row is logged. */
  private isFailing = false;

  constructor(
    private readonly database: OwnDatabase,
    private readonly wakeUps: WakeUps,
    private readonly replays: ReplaySteps,
    private readonly queue: Queue,
    private readonly reports: ProcessReports,
  ) {}

  onApplicationBootstrap(): void {
    const { passive, pollInterval } = this.queue.options;
    if (passive) return;
    this.reports.continueInBackground();
    this.queue.start.afterwards(() =>
      this.loop.wake(pollInterval > idlePollIntervalMs ? 0 : idlePollIntervalMs * Math.random()),
    );
  }

  async beforeApplicationShutdown(): Promise<void> {
    await withTimeout(shutdownTimeoutMs, this.loop.stop());
  }

  /** Looks for work now, because this process has begun an operation. */
  wake(): void {
    this.loop.wake();
  }

  /**
   * Runs steps until no operation or replay is due within the next second.
   *
   * @returns the number of changed deliveries, and `isComplete: false` if the signal or a shutdown ended the work early
   */
  async drain(signal: AbortSignal): Promise<{ changed: number; isComplete: boolean }> {
    let changed = 0;
    while (!signal.aborted && !this.loop.isStopped) {
      const changedInStep = await this.step();
      changed += changedInStep ?? 0;
      if (changedInStep !== undefined) continue;
      const next = await this.msUntilNextStep();
      if (next === null || next > stepIntervalMs) return { changed, isComplete: true };
      await sleep(Math.max(lockedRetryDelayMs, next), undefined, { signal }).catch(() => undefined);
    }
    return { changed, isComplete: false };
  }

  /** Runs all steps that are due, and schedules the next pass of the loop. */
  private async runDueSteps(): Promise<void> {
    try {
      // This check costs one round trip, and a step at least three. Most passes find no operation.
      let next = await this.msUntilNextStep();
      if (next !== null) {
        while (!this.loop.isStopped && (await this.step()) !== undefined);
        next = await this.msUntilNextStep();
      }
      const { passive, pollInterval } = this.queue.options;
      // A command works until the operations have ended, and doesn't poll for those of other processes.
      if (next !== null) this.loop.wake(Math.min(idlePollIntervalMs, Math.max(10, next)));
      else if (!passive) this.loop.wake(Math.max(idlePollIntervalMs, pollInterval));
      this.isFailing = false;
    } catch (error) {
      // The role of a process that only records has no rights on operations.
      if (isMissingRight(error)) return;
      // The workers' claims already log an outage.
      if (!this.isFailing && !isOutage(error)) {
        this.logger.error(`An operation could not be continued (${codeOf(error)}). It is tried again.`);
      }
      this.isFailing = true;
      this.loop.wake(stepIntervalMs);
    }
  }

  /** Returns the time until the next step of an operation or replay, in ms. Returns null if none is running. */
  private async msUntilNextStep(): Promise<number | null> {
    const rows = await this.reports.readWithDueReport<{ ms: number | null }>(nextStepDelaySql(this.queue.schema));
    return onlyRow(rows).ms;
  }

  /**
   * Runs one step of an operation or, if none is due, of a replay.
   *
   * @returns the number of changed deliveries; undefined if nothing was due
   */
  private async step(): Promise<number | undefined> {
    return (await this.runOperationStep()) ?? this.replays.step();
  }

  /** Runs one step of the operation that is due longest, and postpones that operation if the step fails. */
  private async runOperationStep(): Promise<number | undefined> {
    const startedAt = performance.now();
    let taken: LockedOperationRow | undefined;
    const step = this.database.indexedTransaction(async (run) => {
      [taken] = await run<LockedOperationRow>(lockDueOperationSql(this.queue.schema));
      return taken && this.advance(run, taken);
    }, stepTimeoutMs);
    const done = await step.catch(async (error: unknown) => {
      const isConnectionLost = isOutage(error) && !(error instanceof RequestTimeoutError);
      // Unless it is postponed, the failing operation comes first again and blocks all others. This delay leaves them
      // two thirds of the time, even if each of its steps times out.
      const backoffMs = Math.max(minFailureBackoffMs, 2 * (performance.now() - startedAt));
      if (taken && !isConnectionLost) {
        const values = [taken.id, backoffMs];
        await this.database.transaction((run) => run(postponeSql(this.queue.schema), values));
      }
      throw error;
    });
    if (taken?.kind === 'cancel' && done?.wasInFlight) this.wakeUps.cancelled();
    for (const channel of done?.channels ?? []) this.wakeUps.changed(channel);
    return done?.changed.length;
  }

  /**
   * Changes the next batch of a locked operation, stores the progress, and schedules its next step.
   *
   * @returns the changed deliveries, with the channels to wake after the commit
   */
  private async advance(run: SqlRunner, operation: LockedOperationRow): Promise<BatchResult> {
    const { id, kind, status, left_ms: remainingMs, restart_age_behind: restartAgeBehind } = operation;
    const share = remainingMs <= stepIntervalMs ? 1 : stepIntervalMs / remainingMs;
    // The column is more precise than a Date.
    const asOf = new Date(operation.started_at.getTime() + 1);
    if (kind === 'retry' || kind === 'send') await evaluateProbes(run, this.queue.schema, { id, kind, asOf });
    const maxBatchSize = restartAgeBehind ? batchSizeWithRestartAge : partSize;
    const slices: SliceRow[] = await run(nextIdsSql(kind), { operation: id, share, limit: maxBatchSize, asOf });
    const ids = slices.flatMap((slice) => slice.ids);
    const change = { kind, ids, asOf, restartAgeBehind };
    const { text, values } = changeSql(this.queue.schema, change);
    const result = ids.length === 0 ? emptyBatchResult : onlyRow(await run<BatchResult>(text, values));
    const { changed, busy, arrived } = result;
    if (slices.length > 0) {
      await run(storeProgressSql, progressValues(id, slices, result));
    }
    const delayMs = nextStepDelayMs({ status, share, slices, batchSize: ids.length, result });
    const doneCount = changed.length + arrived;
    const skippedCount = ids.length - doneCount - busy.length;
    await run(scheduleNextStepSql, { operation: id, doneCount, skippedCount, delayMs });
    return result;
  }
}

/** What one step of an operation has done, as far as it decides when the next step runs. */
interface FinishedStep {
  /** The status of the operation before the step. */
  readonly status: OperationStatus;
  /** The fraction of the operation's remaining time that the step covers; 1 for all of it. */
  readonly share: number;
  readonly slices: readonly SliceRow[];
  /** The number of deliveries that the step tried to change. */
  readonly batchSize: number;
  readonly result: BatchResult;
}

/** Returns how long a bulk operation waits before it changes its next batch of deliveries. */
function nextStepDelayMs(step: FinishedStep): number {
  return Math.max(pacingDelayMs(step), lockRetryDelayMs(step));
}

/** Returns how long an operation waits for the outcomes of its probes, or to spread its deliveries over time. */
function pacingDelayMs({ status, share, slices, batchSize, result }: FinishedStep): number {
  const [firstSlice] = slices;
  // Without slices, either probes are in flight, or the share of this step was rounded to zero.
  const isProbing = firstSlice ? slices.every(({ tries }) => tries) : status !== 'running';
  if (isProbing) {
    const skippedAll = batchSize > 0 && result.changed.length === 0;
    return skippedAll ? 0 : probePollIntervalMs;
  }
  // If one statement can't change the whole share, the next one follows sooner.
  const fractionChanged = firstSlice ? Math.min(1, batchSize / firstSlice.total) : 1;
  return share < 1 ? stepIntervalMs * fractionChanged : 0;
}

/** Returns how long an operation waits before it retries the deliveries that another session has locked. */
function lockRetryDelayMs({ batchSize, result: { busy } }: FinishedStep): number {
  if (busy.length === 0) return 0;
  // Each step stores the ids of locked deliveries again, and a forgotten transaction may lock them for hours.
  return busy.length === batchSize ? stepIntervalMs : lockedRetryDelayMs;
}

/** The result of a step that had no deliveries to change. */
const emptyBatchResult: BatchResult = { changed: [], channels: [], wasInFlight: false, busy: [], arrived: 0 };

/** Returns the values of {@link storeProgressSql} for a step of an operation. */
function progressValues(
  operation: string,
  slices: readonly SliceRow[],
  { changed, busy }: BatchResult,
): ValuesOf<typeof storeProgressSql> {
  const changedIds = new Set(changed);
  const busyIds = new Set(busy);
  const toArrayLiteral = (ids: readonly string[]): string => `{${ids.join()}}`;
  return {
    operation,
    channels: slices.map(({ channel }) => channel),
    lanes: slices.map(({ lane }) => lane),
    parts: slices.map(({ part }) => part),
    takenCounts: slices.map(({ ids }) => ids.length),
    skippedIds: slices.map(({ ids }) => toArrayLiteral(ids.filter((id) => !changedIds.has(id)))),
    busyIds: slices.map(({ ids }) => toArrayLiteral(ids.filter((id) => busyIds.has(id)))),
    probeIds: slices.map(({ tries, ids }) => (tries ? (ids.findLast((id) => changedIds.has(id)) ?? null) : null)),
  };
}

/** The operation that this process has locked for a step. */
interface LockedOperationRow {
  readonly id: string;
  readonly kind: OperationKind;
  readonly status: OperationStatus;
  readonly restart_age_behind: boolean;
  readonly started_at: Date;
  readonly left_ms: number;
}

/** The deliveries of one receiver that an operation changes in the current step. */
interface SliceRow {
  readonly channel: string;
  readonly lane: string;
  /** Whether the operation is still probing this receiver. */
  readonly tries: boolean;
  /** The number of deliveries that this step should change, over all receivers. */
  readonly total: number;
  readonly part: number;
  readonly ids: readonly string[];
}
