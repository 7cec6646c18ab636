import { randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import { type BeforeApplicationShutdown, Injectable } from '@nestjs/common';
import { DeliveriesLogger, libraryVersion } from '../../../../options/src';
import { withTimeout } from '../../../../utils/src';
import { type Channel, ChannelRegistry } from '../registry/channel-registry';
import { KnownHandlers, type StoredHandler } from '../registry/known-handlers';
import { UnwantedEvents } from '../registry/unwanted-events';
import { codeOf, isOutage } from '../../database/connections/connection-errors';
import { OwnDatabase } from '../../database/connections/own-database';
import type { NextEventTicks } from '../../core/calendar/recurrence';
import type { DueWork } from '../../core/delivery/due-work';
import { DeliveriesOptionsError } from '../../core/errors';
import { thisApplication } from '../../core/process/application';
import { Loop } from '../../core/process/loop';
import { hasShutdownHooks } from '../../core/process/shutdown-hooks';
import { Queue } from '../../database/queue';
import { NamedSql, type SqlRunner } from '../../database/connections/named-sql';
import { requireRights } from '../../database/rights/required-rights';
import { WakeUps } from '../../database/wake-up/wake-ups';
import { onlyRow } from '../../database/connections/only-row';
import { describeInterruptedWork } from './interrupted-work';
import { findMismatches, mayReadProcesses, type Mismatch } from './mismatches';
import { type Occupancy, occupancySql } from './mismatches.sql';
import { refuseConflictingNewcomer } from './newcomers';
import { RecordedTypes, type RecordingTimes } from './recorded-types';
import type { Workload } from './workloads';
import { Retentions } from './retentions';
import { sendingRights } from './sending-rights';

/**
 * The time between two reports of a process in ms, unless `pollInterval` is longer. A process counts as live for three
 * intervals.
 */
const reportIntervalMs = 60_000;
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

/** How long recording waits for the report of an event type that another application may need, in ms. */
const recordedTypeTimeoutMs = 2_000;

/** How many characters of a sender `delivery_processes` keeps. */
const maxSenderLength = 400;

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

/** What a process is about to do for the first time. */
type Entry = 'start' | 'drain';

/** Why a report was not accepted, if it was that of a newcomer or of a barred process. */
type Refusal = DeliveriesOptionsError | undefined;

/**
 * Stores the report of a process, subscribes the handlers that miss events, and returns those of all applications. The
 * reference to `may_send` makes PostgreSQL store the report first.
 */
const reportSql = new NamedSql(
  ['report', 'processId', 'eventRetentionMs', 'retentions', 'hasShutdownHooks'],
  (schema) => `
SELECT ${schema}.stored_handlers() AS stored, ${mayReadProcesses(schema)} AS may_read,
       ${schema}.report_application($processId),
       ${schema}.report_event_retention($processId, $eventRetentionMs),
       ${schema}.report_retentions($processId, $retentions::text::jsonb),
       ${schema}.report_shutdown_hooks($processId, $hasShutdownHooks) AS has_hooks,
       ${schema}.note_backlogs(), ${schema}.next_event_ticks() AS event_ticks,
       set_config('jit', 'off', true), set_config('enable_seqscan', 'off', true),
       set_config('enable_bitmapscan', 'off', true)
  FROM ${schema}.report_process($report::text::jsonb) AS may_send,
       ${schema}.review_subscriptions(CASE WHEN may_send IS NOT NULL THEN $processId::uuid END)`,
);

/**
 * Sends this process's heartbeat to `delivery_processes`, with what it runs and records, and logs mismatches with other
 * applications. A missing right, production's mark or the refusal of a newcomer stops the start, but a failed report
 * doesn't.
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
  /** Whether a drain of this process has passed the comparison with other processes. */
  private hasDrained = false;
  /** The roles in which this process has been found to be no newcomer. */
  private readonly knownRoles = new Set<'recorder' | 'sender'>();
  /** Whether this process has found the report of another one. */
  private hasSeenOthers = false;
  /** The time between two regular reports, in ms. */
  private readonly intervalMs: number;
  /** When this process started, by `performance.now()`. */
  private readonly startedAt = performance.now();
  /** When the last report began, by `performance.now()`. */
  private reportedAt = -Infinity;
  /** When the next report must be sent even without a poll, by `performance.now()`. */
  private overdueAt = Infinity;
  private readonly recorded = new RecordedTypes();
  /** The reports that recording has waited for, by event type or by the destination of a handler. */
  private readonly awaitedReports = new Map<string, Promise<unknown>>();
  /** The read of the stored handlers, if a startup hook has recorded an event. */
  private earlyHandlersRead: Promise<unknown> | undefined;
  /** The channels that this process has drained. Reports list them as sent, even without workers. */
  private readonly drainedChannels = new Set<string>();
  /** The end of the chain of reports, which the next report waits for. */
  private lastReport: Promise<Refusal> = Promise.resolve(undefined);
  /** The keys of the current mismatches that have been logged, so that each is logged once. */
  private loggedMismatchKeys = new Set<string>();
  /** How many reports have shared a poll's transaction. Every second one looks for mismatches. */
  private pollReportCount = 0;
  /** Whether the last report failed. */
  private isFailing = false;
  /**
   * Whether this process had shutdown hooks at its last report. Null if it may still enable them, and so has to report
   * again.
   */
  private hadShutdownHooks: boolean | null = false;
  /** Whether timers may send reports; see {@link continueInBackground}. */
  private isInBackground = false;

  constructor(
    private readonly database: OwnDatabase,
    private readonly channels: ChannelRegistry,
    private readonly handlers: KnownHandlers,
    private readonly unwanted: UnwantedEvents,
    private readonly queue: Queue,
    private readonly retentions: Retentions,
    private readonly wakeUps: WakeUps,
  ) {
    this.intervalMs = Math.max(reportIntervalMs, queue.options.pollInterval);
    handlers.onChange = () => this.reportWithin(changeReportDelayMs);
    // A command doesn't report, unless it drains.
    if (queue.options.passive) return;
    // This comes first, so that a newcomer is refused before anything is written.
    queue.start.checks.unshift(() => this.admit('start', this.chosenChannels()));
    queue.start.beforeWork = () => this.reportStart();
  }

  /** Time since the start of this process, in ms. */
  get age(): number {
    return performance.now() - this.startedAt;
  }

  /** Whether this process has workers, or has drained. */
  get sends(): boolean {
    return this.sentChannels().length > 0;
  }

  /**
   * Checks that this process may begin to send these channels. The testing kit starts no workers by default, and has
   * its own error for production's tables.
   *
   * @throws DeliveriesOptionsError on production's tables, for a role that lacks a right, and for a newcomer that would
   *   share its work
   */
  private admit(entry: Entry | undefined, channels: readonly Channel[]): Promise<void> {
    const { environment, options } = this.queue;
    return this.database.read(async (run) => {
      await environment.read(run);
      if (channels.length > 0 && !(entry === 'start' && environment.inTests)) {
        this.refuseIfBarred(entry === 'start' ? 'workers' : 'request');
        await requireRights(run, options.schema, sendingRights(this.queue, channels, this.handlers.local));
      }
      if (!entry || (environment.isBarred && environment.inTests)) return;
      const added = entry === 'drain' ? channels.map(({ name }) => name) : [];
      await this.checkNewcomer(run, this.workload(added), entry === 'drain');
    });
  }

  /** Refuses a newcomer that would share its work. An application that is known in this role stays so. */
  private async checkNewcomer(run: SqlRunner, workload: Workload, drains: boolean): Promise<void> {
    const role = workload.channels.length > 0 ? 'sender' : 'recorder';
    if (this.knownRoles.has(role)) return;
    const isNewcomer = await refuseConflictingNewcomer(run, this.queue, workload, drains);
    if (!isNewcomer) this.knownRoles.add(role);
  }

  /**
   * Refuses to start workers, or to send on request, on production's tables. With `run: []`, a barred process also goes
   * without the workers of channels that were opened at run time, so that the cure in the error always works.
   *
   * @throws DeliveriesOptionsError
   */
  refuseIfBarred(work: 'workers' | 'request'): void {
    const { environment, options } = this.queue;
    if (environment.isBarred && (work === 'request' || options.run?.length !== 0)) throw environment.refusal(work);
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

  /**
   * Reports that this process drains these channels. It then counts as running them for an hour, even after it has
   * stopped.
   *
   * @throws DeliveriesOptionsError on production's tables, for a missing right, and for a newcomer that would share its
   *   work; the driver's error
   */
  async reportDrain(channels: readonly string[]): Promise<void> {
    const isFirstDrain = !this.hasDrained;
    // A report may fail without an error, but a drain must not begin without the comparison.
    const isNew = ({ name }: Channel): boolean => channels.includes(name) && !this.drainedChannels.has(name);
    const added = this.channels.all().filter(isNew);
    if (isFirstDrain || added.length > 0) await this.admit(isFirstDrain ? 'drain' : undefined, added);
    await this.reportSending(channels, isFirstDrain);
    this.hasDrained = true;
  }

  /**
   * Reports the first time that this process sends a single delivery of a channel on request.
   *
   * @throws DeliveriesOptionsError on production's tables
   */
  async reportSendByHand(channel: string): Promise<void> {
    if (!this.drainedChannels.has(channel) || this.queue.environment.isBarred) await this.reportSending([channel]);
  }

  /** Reports that this process sends these channels without permanent workers, and throws if it may not. */
  private async reportSending(channels: readonly string[], isFirstDrain = false): Promise<void> {
    for (const channel of channels) this.drainedChannels.add(channel);
    const refusal = await this.queueReport({ drains: true, isFirstDrain });
    if (refusal) {
      this.drainedChannels.clear();
      throw refusal;
    }
    // The report may have failed.
    this.refuseIfBarred('request');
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
    if (isDue && (!this.queue.options.passive || this.drainedChannels.size > 0)) {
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

  /**
   * Waits for a report if a handler of another application may need these recorded events. That report subscribes the
   * handler, and a job may exit before a timer sends it.
   */
  awaitReportForHandlers(events: readonly { readonly type: string }[]): Promise<unknown> | undefined {
    const awaitReport = (): Promise<unknown> | undefined =>
      this.awaitReportOnce(events.flatMap(({ type }) => this.handlers.unsubscribedElsewhere(type)));
    if (!this.isStarting || !this.queue.start.hasTables) return awaitReport();
    this.earlyHandlersRead ??= withTimeout(recordedTypeTimeoutMs, this.readStoredHandlers());
    return this.earlyHandlersRead.then(awaitReport);
  }

  /** Reads the handlers of all applications before the first report does. That report logs an error, so this doesn't. */
  private readStoredHandlers(): Promise<void> {
    return this.database
      .rows<{ stored: StoredHandler[] }>(`SELECT ${this.queue.schema}.stored_handlers() AS stored`)
      .then(([row]) => this.handlers.updateStored(row!.stored))
      .catch(() => undefined);
  }

  /**
   * Waits for a report of recorded types that caused no delivery, because their handler may be newer than the last
   * report. Don't call it in a transaction, which may hold the only connection of the database.
   */
  awaitReportOfUnwanted(types: readonly string[]): Promise<unknown> | undefined {
    return this.awaitReportOnce(types.filter((type) => this.recorded.has(type)));
  }

  /** Sends one report for the keys that are new, and waits for the reports of all keys. Never rejects. */
  private awaitReportOnce(keys: readonly string[]): Promise<unknown> | undefined {
    if (keys.length === 0 || this.loop.isStopped || !this.queue.start.hasTables) return undefined;
    const newKeys = keys.filter((key) => !this.awaitedReports.has(key));
    if (newKeys.length > 0) {
      const report = withTimeout(recordedTypeTimeoutMs, this.queueReport({ isUpdate: true }));
      for (const key of newKeys) this.awaitedReports.set(key, report);
    }
    return Promise.all(keys.map((key) => this.awaitedReports.get(key)!));
  }

  /** Makes the next report due in at most `ms`. */
  private reportWithin(ms: number): void {
    this.overdueAt = Math.min(this.overdueAt, performance.now() + ms);
    if (this.isInBackground) this.loop.wake(ms);
  }

  /** Sends a report if one is overdue or the shutdown hooks have changed, and otherwise sets the timer again. */
  private async reportIfOverdue(): Promise<void> {
    const remainingMs = this.overdueAt - performance.now();
    if (remainingMs <= 0 || this.hadShutdownHooks !== hasShutdownHooks()) await this.queueReport({ isUpdate: true });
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
    const recordingTimes = this.recorded.snapshot();
    try {
      await this.database.transaction(async (run) => {
        await this.queue.environment.report(run, this.sends);
        if (drains) this.refuseIfBarred('request');
        if (isStart && this.chosenChannels().length > 0) this.refuseIfBarred('workers');
        if (isFirstDrain || this.isStarting) {
          await this.checkNewcomer(run, this.workload(), isFirstDrain);
        }
        await this.storeReport(run, this.buildReport(recordingTimes, since, drains), {
          findsMismatches,
          isStart,
          isUpdate,
        });
        await extraWork?.(run);
      }, statementTimeoutMs);
      this.isFailing = false;
      this.hasReported = true;
      if (!this.loop.isStopped) this.recorded.reported = recordingTimes;
      const { backfills } = this.handlers;
      if (backfills.length > 0) this.wakeUps.committed(backfills);
      this.reportWithin(overdueFactor * this.intervalMs);
    } catch (error) {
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

  /** Runs the statements of a report, updates the known handlers, and warns of mismatches if asked to. */
  private async storeReport(
    run: SqlRunner,
    contents: object,
    { findsMismatches, isStart, isUpdate }: ReportOptions,
  ): Promise<void> {
    const { schema, options } = this.queue;
    // A command may run without the options of the application.
    const eventRetentionMs = options.passive ? null : options.eventRetention;
    const rows: {
      may_read: boolean;
      has_hooks: boolean | null;
      stored: StoredHandler[];
      event_ticks: NextEventTicks;
    }[] = await run(reportSql, {
      report: JSON.stringify(contents),
      processId: this.id,
      eventRetentionMs,
      retentions: options.passive ? null : this.retentions.toReport(),
      hasShutdownHooks: isStart && !this.hadShutdownHooks ? null : this.hadShutdownHooks,
    });
    const offSchedules = this.handlers.local.flatMap(({ channel, name, offBy }) =>
      offBy ? { channel, name, offBy } : [],
    );
    if (offSchedules.length > 0) {
      await run(`SELECT ${schema}.report_off_schedules($1, $2::text::jsonb)`, [this.id, JSON.stringify(offSchedules)]);
    }
    if (this.queue.hasEmailTransport && !this.queue.environment.inTests) {
      await run(`SELECT ${schema}.report_email_sender($1, $2)`, [this.id, this.emailSender()]);
    }
    const row = rows[0]!;
    this.hadShutdownHooks = row.has_hooks;
    this.handlers.updateStored(row.stored);
    this.scheduledTypes = Object.keys(row.event_ticks ?? {});
    // After a failure, the report skips the comparison, in case that read was the cause.
    if (!findsMismatches || !row.may_read || this.isFailing || this.loop.isStopped || options.passive) return;
    if ((isStart || isUpdate) && !this.hasSeenOthers) {
      const { hasOthers, hasDeliveries } = onlyRow<Occupancy>(await run(occupancySql(schema), [this.id]));
      this.hasSeenOthers = hasOthers;
      // Without another report, the only mismatch is a missing handler, which the regular reports look for too.
      if (!hasOthers && !(isStart && hasDeliveries)) return;
    }
    this.warnOfMismatches(await findMismatches(run, schema));
    if (isStart && this.hasSeenOthers) await this.warnOfInterruptedWork(run);
  }

  /** Logs a warning if an earlier process on this host ended in the middle of attempts. */
  private async warnOfInterruptedWork(run: SqlRunner): Promise<void> {
    const warning = await describeInterruptedWork(run, this.queue.schema, this.id, this.sentChannels());
    if (warning) this.logger.warn(warning);
  }

  /** Returns the channels for which this process has workers, or that it has drained. */
  private sentChannels(): Channel[] {
    return this.queue.environment.isBarred ? [] : this.chosenChannels();
  }

  /** Returns the channels that this process sends unless it is barred. */
  private chosenChannels(): Channel[] {
    const { options } = this.queue;
    return this.channels
      .all()
      .filter(
        ({ name, workers, opened }) =>
          this.drainedChannels.has(name) || (workers > 0 && (opened || (options.run?.includes(name) ?? true))),
      );
  }

  /** Returns the default sender of this process's queued emails, as it is stored. */
  private emailSender(): string | null {
    const sender = this.queue.environment.inTests ? undefined : this.queue.queuedEmails?.defaultSender;
    return sender === undefined ? null : Array.from(sender).slice(0, maxSenderLength).join('');
  }

  /** Returns what this process would run if it drained these channels too. */
  private workload(drained: readonly string[] = []): Workload {
    const channels = [...new Set([...this.sentChannels().map(({ name }) => name), ...drained])];
    return {
      application: this.application.name,
      schema: getApplicationSchema(this.queue),
      isProduction: this.queue.environment.isProduction,
      emailSender: this.emailSender(),
      channels,
      handlers: this.handlers.local.filter(({ channel, isOff }) => channels.includes(channel) && !isOff),
    };
  }

  /**
   * Builds the report of this process, which is the argument of the database function `report_process`.
   *
   * @param since the time up to which recorded events were reported
   */
  private buildReport(recordingTimes: RecordingTimes, since: number, drains: boolean): object {
    const { application } = this;
    const { environment, options } = this.queue;
    const now = performance.now();
    const { channels } = this.workload();
    const handlers = this.handlers.local.flatMap(({ channel, name, sources, ...handler }) => {
      const { transactional, latestOnly, timing, perSecond, globalConcurrency, lateAfter } = handler;
      const channelSettings = this.channels.get(channel)!;
      const { retention, maxAge, sendTimeout, maxAttempts, retry } =
        channelSettings.lanes?.get(name) ?? channelSettings;
      return sources.map(({ destination, type, isBuiltInEvent }) => ({
        channel,
        destination,
        name,
        type,
        // A laptop must leave no subscription on production's tables.
        subscribed: type !== null && options.handlers?.subscribe === true && !environment.isBarred,
        runs: channels.includes(channel) && this.handlers.mayRun(channel, name),
        settings: {
          retention,
          cleansUp: options.cleanUpInterval !== undefined,
          maxAge,
          sendTimeout,
          transactional,
          latestOnly,
          timing,
          perSecond,
          perSecondPerTenant: handler.perSecondPerTenant,
          globalConcurrency,
          lateAfter,
          shown: { ...handler.shown, concurrency: channelSettings.caps?.get(name), maxAttempts, retry },
          reactions: this.handlers.localReactionsTo(destination, 'gaveUp'),
          isBuiltInEvent,
          ...(type !== null && {
            subscribe: options.handlers?.subscribe ?? 'automatic',
            isProduction: environment.isProduction,
          }),
        },
      }));
    });
    return {
      id: this.id,
      application: application.name,
      version: application.version,
      libraryVersion,
      host: hostname(),
      pid: process.pid,
      schema: getApplicationSchema(this.queue),
      isProduction: environment.isProduction,
      channels,
      handlers,
      // Times are sent as ages, because the clocks of process and database may differ.
      recorded: Object.fromEntries(
        [...recordingTimes].filter(([, at]) => at >= since).map(([type, at]) => [type, now - at]),
      ),
      unwanted: this.unwanted.toReport(),
      age: now - this.startedAt,
      livesFor: 3 * this.intervalMs,
      drains,
      stops: this.loop.isStopped,
    };
  }

  /** Logs each mismatch that the previous comparison didn't find. */
  private warnOfMismatches(mismatches: readonly Mismatch[]): void {
    for (const { key, problem, action } of mismatches) {
      if (!this.loggedMismatchKeys.has(key)) this.logger.warn(`${problem} ${action}`);
    }
    this.loggedMismatchKeys = new Set(mismatches.map(({ key }) => key));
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

/**
 * Returns the schema of the application's own tables: TypeORM's option, or the parameter `schema` of the URL, which
 * Prisma uses.
 */
function getApplicationSchema({ dataSource, options }: Queue): string | null {
  if (dataSource) return dataSource.driver.schema ?? null;
  const url = options.connection?.connectionString ?? '';
  return URL.canParse(url) ? new URL(url).searchParams.get('schema') : null;
}
