import { randomUUID } from 'node:crypto';
import { type BeforeApplicationShutdown, Injectable } from '@nestjs/common';
import { DeliveriesLogger } from '../../../../options/src';
import { withTimeout } from '../../../../utils/src';
import { ChannelRegistry } from '../registry/channel-registry';
import { KnownHandlers, type StoredHandler } from '../registry/known-handlers';
import { UnwantedEvents } from '../registry/unwanted-events';
import { codeOf, isOutage } from '../../database/connections/connection-errors';
import { OwnDatabase } from '../../database/connections/own-database';
import type { DueWork } from '../../core/delivery/due-work';
import { DeliveriesOptionsError } from '../../core/errors';
import { thisApplication } from '../../core/process/application';
import { Loop } from '../../core/process/loop';
import { hasShutdownHooks } from '../../core/process/shutdown-hooks';
import { Queue } from '../../database/queue';
import type { SqlRunner } from '../../database/connections/named-sql';
import { WakeUps } from '../../database/wake-up/wake-ups';
import { Admission } from './admission';
import { DrainReports } from './drain-reports';
import { LocalWork } from './local-work';
import { quoteName } from './mismatch';
import { MismatchWarnings } from './mismatch-warnings';
import { RecordedTypes } from './recorded-types';
import { ReportWaits } from './report-waits';
import { type ProcessState, ReportWriter } from './report-writer';
import { Retentions } from './retentions';
import type { Workload } from './workloads';

/** The time between two reports of a process in ms, unless `pollInterval` is longer. */
const reportIntervalMs = 60_000;
/** For how many report intervals a process counts as live after a report. */
const liveIntervals = 3;
/** After this many report intervals, a report is sent by itself instead of waiting to share a poll's transaction. */
const overdueFactor = 1.5;
/** The delay before a failed report is repeated, in ms. */
const retryDelayMs = 5_000;
/** The timeout of each statement of a report, in ms. */
const statementTimeoutMs = 3_000;
/** How long shutdown waits for the last report, in ms. */
const shutdownTimeoutMs = 1_000;
/**
 * How long after its start a process checks again for shutdown hooks, in ms. An application context can enable them
 * only after it has started.
 */
const hooksRecheckDelayMs = 250;
/** The delay before a changed setting is reported, in ms. Changes in quick succession share a report. */
const changeReportDelayMs = 1_000;

/** What one report does besides storing the state of the process. */
interface ReportOptions {
  /** Whether this is the report at startup, which also looks for attempts that a crash has interrupted. */
  readonly isStart?: boolean;
  /** Whether the process is draining its channels. */
  readonly drains?: boolean;
  /** Whether this is the first drain of the process, at which a newcomer is refused. */
  readonly isFirstDrain?: boolean;
  /** Whether to look for mismatches too. An idle process does so at every second report. */
  readonly findsMismatches?: boolean;
  /** Whether the report only stores a change, such as a new event type, between the regular ones. */
  readonly isUpdate?: boolean;
  /** Further work for the report's transaction. */
  readonly extraWork?: (run: SqlRunner) => Promise<unknown>;
}

/** The error with which {@link Admission} has refused a report: that of a newcomer, or of a barred process. */
type Refusal = DeliveriesOptionsError | undefined;

/**
 * Sends this process's heartbeat to `delivery_processes`, with what it runs and records. A missing right, production's
 * mark or the refusal of a newcomer stops the start, but a failed report doesn't.
 *
 * This class decides when a report is sent. In each one, {@link Admission} may refuse the process, {@link ReportWriter}
 * stores the report, and {@link MismatchWarnings} compares it with those of other applications.
 */
@Injectable()
export class ProcessReports implements BeforeApplicationShutdown {
  private readonly logger = new DeliveriesLogger();
  /**
   * Sends the reports that can't share a poll's transaction: after recording, during a long operation, and with a role
   * that can't poll.
   */
  private readonly loop = new Loop(() => this.reportIfOverdue());
  /** Identifies the running application by its package and entry script. */
  readonly application = thisApplication();
  /** The id of this process in `delivery_processes`. */
  readonly id = randomUUID();
  /** The event types that had schedules of `recorder.schedule` at the last report. Undefined before the first. */
  scheduledTypes: readonly string[] | undefined;
  /** Whether a report of this process is stored. */
  private hasReported = false;
  /** The time between two regular reports, in ms. */
  private readonly intervalMs: number;
  /** When this process started, by `performance.now()`. */
  private readonly startedAt = performance.now();
  /** When the last report began, by `performance.now()`. */
  private reportedAt = -Infinity;
  /** When the next report must be sent even without a poll, by `performance.now()`. */
  private overdueAt = Infinity;
  private readonly recorded = new RecordedTypes();
  /** The names of the handlers whose wait for a subscription has been logged. */
  private readonly loggedWaitingHandlers = new Set<string>();
  /** The end of the chain of reports, which the next report waits for. */
  private lastReport: Promise<Refusal> = Promise.resolve(undefined);
  /** How many reports have shared a poll's transaction. Every second one looks for mismatches. */
  private pollReportCount = 0;
  /** Whether the last report failed. */
  private isFailing = false;
  /** Whether this process had shutdown hooks at its last report. */
  private hadShutdownHooks = false;
  /**
   * Whether another report must say if this process has shutdown hooks. The database leaves that undecided at a start
   * without hooks if another process of the application had them.
   */
  private areHooksUndecided = false;
  /** Whether timers may send reports; see {@link continueInBackground}. */
  private isInBackground = false;
  private readonly work: LocalWork;
  private readonly admission: Admission;
  private readonly writer: ReportWriter;
  private readonly warnings: MismatchWarnings;
  private readonly drains: DrainReports;
  private readonly waits: ReportWaits;

  constructor(
    private readonly database: OwnDatabase,
    channels: ChannelRegistry,
    private readonly handlers: KnownHandlers,
    private readonly unwanted: UnwantedEvents,
    private readonly queue: Queue,
    retentions: Retentions,
    private readonly wakeUps: WakeUps,
  ) {
    this.intervalMs = Math.max(reportIntervalMs, queue.options.pollInterval);
    this.work = new LocalWork(this.application, queue, channels, handlers);
    this.admission = new Admission(database, queue, handlers, this.work);
    this.writer = new ReportWriter(this.id, queue, channels, handlers, unwanted, retentions, this.work);
    this.warnings = new MismatchWarnings(this.id, queue, this.work);
    this.drains = new DrainReports(queue, channels, this.work, this.admission, (isFirstDrain) =>
      this.queueReport({ drains: true, isFirstDrain }),
    );
    this.waits = new ReportWaits(database, queue, handlers, this.recorded, {
      isStarting: () => this.isStarting,
      isStopped: () => this.loop.isStopped,
      queueUpdate: () => this.queueReport({ isUpdate: true }),
    });
    this.registerCallbacks();
  }

  /**
   * Lets changes of handlers and the steps of the start call this class. `KnownHandlers` and `ApplicationStart` take
   * callbacks, because they are in lower layers, which may not import this one.
   */
  private registerCallbacks(): void {
    const { options, start } = this.queue;
    this.handlers.onChange = () => this.reportWithin(changeReportDelayMs);
    // A command doesn't report, unless it drains.
    if (options.passive) return;
    // This comes first, so that a newcomer is refused before anything is written.
    start.checks.unshift(() => this.admission.admit('start', this.work.chosenChannels()));
    start.beforeWork = () => this.reportStart();
  }

  /** Time since the start of this process, in ms. */
  get age(): number {
    return performance.now() - this.startedAt;
  }

  /** Whether this process has workers, or has drained. */
  get sends(): boolean {
    return this.work.sentChannels().length > 0;
  }

  /** The channels that this process sends, and the handlers that it runs. */
  get workload(): Workload {
    return this.work.workload();
  }

  /**
   * Refuses to start workers, or to send on request, on production's tables.
   *
   * @throws DeliveriesOptionsError
   */
  refuseIfBarred(work: 'workers' | 'request'): void {
    this.admission.refuseIfBarred(work);
  }

  /**
   * Sends the report of the start, before the workers begin.
   *
   * @throws DeliveriesOptionsError on production's tables, and for a newcomer that would share its work
   */
  private async reportStart(): Promise<void> {
    const { sends } = this;
    const refusal = await this.queueReport({ findsMismatches: sends, isStart: true });
    if (refusal) throw refusal;
    if (sends && this.isInBackground) this.loop.wake(hooksRecheckDelayMs);
  }

  /** Sends a last report, which marks this process as stopped. */
  async beforeApplicationShutdown(): Promise<void> {
    if (this.loop.isStopped) return;
    void this.loop.stop();
    // The last report says that this process records no more.
    this.recorded.reported = new Map();
    if (this.reportedAt > -Infinity || !this.recorded.isEmpty) {
      await withTimeout(shutdownTimeoutMs, this.queueReport());
    }
  }

  /**
   * Lets the process report between its start and its shutdown. It is called by the poll that uses
   * {@link readWithDueReport}.
   */
  continueInBackground(): void {
    this.isInBackground = true;
  }

  /** Reports the state of this process now. Never rejects. */
  async report(): Promise<void> {
    await this.queueReport();
  }

  /** Admits and reports a drain; see {@link DrainReports.reportDrain}. */
  reportDrain(channels: readonly string[]): Promise<void> {
    return this.drains.reportDrain(channels);
  }

  /** Reports a single send on request; see {@link DrainReports.reportSendByHand}. */
  reportSendByHand(channel: string): Promise<void> {
    return this.drains.reportSendByHand(channel);
  }

  /**
   * Runs the read of a regular poll. A report that is due shares its transaction, so that reports alone don't wake an
   * idle database.
   */
  async readWithDueReport<Row extends object>(statement: string): Promise<Row[]> {
    let rows: Row[] | undefined;
    const age = performance.now() - this.reportedAt;
    const isDue = age >= reportIntervalMs || age + this.queue.options.pollInterval >= overdueFactor * this.intervalMs;
    // A command that continues a bulk action is no process of the application, unless it also sends.
    if (isDue && (!this.queue.options.passive || this.work.drainedChannels.size > 0)) {
      this.pollReportCount += 1;
      const extraWork = async (run: SqlRunner): Promise<void> => {
        rows = await run<Row>(statement);
      };
      await this.queueReport({ findsMismatches: this.pollReportCount % 2 === 0, extraWork });
    }
    return rows ?? this.database.poll<Row>(statement);
  }

  /**
   * Returns the argument of `note_recording` for the statement that inserts these events, unless a report covers them.
   * A process without regular reports adds no notes, because it would need one for every call.
   */
  noteFor(events: readonly { readonly type: string }[]): string | undefined {
    const { environment, start } = this.queue;
    if (!start.hasTables || (start.isComplete && !this.isInBackground)) return undefined;
    const types = this.recorded.unreported(events);
    if (types.length === 0) return undefined;
    return JSON.stringify({ application: this.application.name, isProduction: environment.isProduction, types });
  }

  /**
   * Remembers that this process has recorded these event types, and reports new types at once.
   *
   * @returns the deliveries that subscriptions will add for these events, as far as this process knows
   */
  noteRecorded(events: readonly { readonly type: string }[]): DueWork[] {
    const now = performance.now();
    for (const { type } of events) {
      const isNew = this.recorded.add(type, now);
      if (isNew || now - this.reportedAt > overdueFactor * reportIntervalMs) this.reportWithin(0);
    }
    return events.flatMap(({ type }) => this.handlers.incomingFor(type));
  }

  /** Waits for the report that subscribes other applications; see {@link ReportWaits.awaitReportForHandlers}. */
  awaitReportForHandlers(events: readonly { readonly type: string }[]): Promise<unknown> | undefined {
    return this.waits.awaitReportForHandlers(events);
  }

  /**
   * Waits for a report of types without a delivery, outside a transaction; see
   * {@link ReportWaits.awaitReportOfUnwanted}.
   */
  awaitReportOfUnwanted(types: readonly string[]): Promise<unknown> | undefined {
    return this.waits.awaitReportOfUnwanted(types);
  }

  /** Makes the next report due in at most `ms`. */
  private reportWithin(ms: number): void {
    this.overdueAt = Math.min(this.overdueAt, performance.now() + ms);
    if (this.isInBackground) this.loop.wake(ms);
  }

  /** Sends a report if one is overdue or the shutdown hooks need one, and otherwise sets the timer again. */
  private async reportIfOverdue(): Promise<void> {
    const remainingMs = this.overdueAt - performance.now();
    const mustReportHooks = this.areHooksUndecided || this.hadShutdownHooks !== hasShutdownHooks();
    if (remainingMs <= 0 || mustReportHooks) await this.queueReport({ isUpdate: true });
    else this.loop.wake(Math.min(remainingMs, this.intervalMs));
  }

  /** Queues a report behind the earlier ones, so that a late report can't overwrite that of the shutdown. */
  private queueReport(reportOptions: ReportOptions = {}): Promise<Refusal> {
    this.lastReport = this.lastReport.then(() => this.unwanted.logAfter(() => this.sendReport(reportOptions)));
    return this.lastReport;
  }

  /** Stores one report in its own transaction, and schedules the next one. A failure is logged, not thrown. */
  private async sendReport({
    isStart = false,
    drains = false,
    isFirstDrain = false,
    findsMismatches = true,
    isUpdate = false,
    extraWork,
  }: ReportOptions): Promise<Refusal> {
    const since = this.isFailing ? -Infinity : this.reportedAt;
    this.reportedAt = performance.now();
    this.overdueAt = Infinity;
    this.hadShutdownHooks = hasShutdownHooks();
    this.areHooksUndecided = false;
    const recordingTimes = this.recorded.snapshot();
    try {
      await this.database.transaction(async (run) => {
        await this.queue.environment.report(run, this.sends);
        if (drains) this.admission.refuseIfBarred('request');
        if (isStart && this.work.chosenChannels().length > 0) this.admission.refuseIfBarred('workers');
        if (isFirstDrain || this.isStarting) {
          await this.admission.checkNewcomer(run, this.work.workload(), isFirstDrain);
        }
        const state: ProcessState = {
          startedAt: this.startedAt,
          recordingTimes,
          since,
          livesForMs: liveIntervals * this.intervalMs,
          drains,
          stops: this.loop.isStopped,
        };
        await this.storeReport(run, state, { findsMismatches, isStart, isUpdate });
        await extraWork?.(run);
      }, statementTimeoutMs);
      this.isFailing = false;
      this.hasReported = true;
      if (!this.loop.isStopped) this.recorded.reported = recordingTimes;
      const { backfills } = this.handlers;
      if (backfills.length > 0) this.wakeUps.committed(backfills);
      this.reportWithin(overdueFactor * this.intervalMs);
    } catch (error) {
      // In a report, only the checks of the admission throw this class of error.
      if (error instanceof DeliveriesOptionsError) {
        // The next report must repeat what this one would have stored.
        this.reportedAt = since;
        return error;
      }
      // An outage needs no warning here, because claims report it.
      if (!this.isFailing && !isOutage(error) && !this.loop.isStopped) this.warnOfFailure(error);
      this.reportWithin(this.isFailing ? this.intervalMs : retryDelayMs);
      this.isFailing = true;
    }
    return undefined;
  }

  /** Whether a newcomer can still be refused at its start. A running process never is, even without a report. */
  private get isStarting(): boolean {
    return !this.hasReported && !this.queue.start.isComplete;
  }

  /** Stores a report, takes over what the database answers, and warns of mismatches if asked to. */
  private async storeReport(
    run: SqlRunner,
    state: ProcessState,
    { findsMismatches, isStart, isUpdate }: Record<'findsMismatches' | 'isStart' | 'isUpdate', boolean>,
  ): Promise<void> {
    // At the start, the process may still enable its shutdown hooks.
    const row = await this.writer.write(run, state, isStart && !this.hadShutdownHooks ? null : this.hadShutdownHooks);
    this.hadShutdownHooks = row.has_hooks ?? false;
    this.areHooksUndecided = row.has_hooks === null;
    this.handlers.updateStored(row.stored);
    this.scheduledTypes = Object.keys(row.event_ticks ?? {});
    const { passive } = this.queue.options;
    if (!passive) this.logWaitingHandlers(row.stored);
    // After a failure, the report skips the comparison, in case that read was the cause.
    if (!findsMismatches || !row.may_read || this.isFailing || this.loop.isStopped || passive) return;
    await this.warnings.compare(run, { isStart, isUpdate });
  }

  /** Logs once for each handler of this process that it waits for its automatic subscription. */
  private logWaitingHandlers(stored: readonly StoredHandler[]): void {
    for (const { channel, name, subscribed, settings, recorded_by: recorder } of stored) {
      const isWaiting = recorder && !subscribed && settings.subscribe === 'automatic' && settings.isProduction;
      if (!isWaiting || !this.handlers.mayRun(channel, name) || this.loggedWaitingHandlers.has(name)) continue;
      this.loggedWaitingHandlers.add(name);
      this.logger.log(
        `Handler ${quoteName(name)} waits to subscribe to the events of ${quoteName(recorder)}. In production, it gets them 15 minutes after its first start at the earliest. To subscribe at the start, set handlers: { subscribe: true }.`,
      );
    }
  }

  /** Logs that a report has failed: as a warning if subscriptions depend on it, otherwise at level `debug`. */
  private warnOfFailure(error: unknown): void {
    // Without subscriptions, no delivery depends on the report.
    if (!this.queue.options.handlers?.subscribe) {
      return this.logger.debug(`This process could not report itself (${codeOf(error)}).`);
    }
    this.logger.warn(
      `This process could not report its handlers (${codeOf(error)}), and keeps trying. New subscriptions begin only when it succeeds.`,
    );
  }
}
