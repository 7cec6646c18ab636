import { hostname } from 'node:os';
import { libraryVersion } from '../../../../options/src';
import type { NextEventTicks } from '../../core/calendar/recurrence';
import { NamedSql, type SqlRunner } from '../../database/connections/named-sql';
import type { Queue } from '../../database/queue';
import type { ChannelRegistry } from '../registry/channel-registry';
import type { KnownHandlers, StoredHandler } from '../registry/known-handlers';
import type { UnwantedEvents } from '../registry/unwanted-events';
import type { LocalWork } from './local-work';
import { mayReadProcesses } from './mismatches';
import type { RecordingTimes } from './recorded-types';
import type { Retentions } from './retentions';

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

/** The row that {@link reportSql} returns. */
interface ReportAnswer {
  /** Whether this role may read the reports, which the search for mismatches needs. */
  readonly may_read: boolean;
  /** Whether the process has shutdown hooks, as stored. Null if only its next report can tell. */
  readonly has_hooks: boolean | null;
  /** The handlers of all applications. */
  readonly stored: StoredHandler[];
  readonly event_ticks: NextEventTicks;
}

/** What a report says about the life of its process. Times are by `performance.now()`. */
export interface ProcessState {
  readonly startedAt: number;
  readonly recordingTimes: RecordingTimes;
  /** The time up to which recorded events were reported. */
  readonly since: number;
  /** For how long after this report the process counts as live. */
  readonly livesForMs: number;
  /** Whether the process is draining its channels. */
  readonly drains: boolean;
  /** Whether the process is shutting down. */
  readonly stops: boolean;
}

/** Builds the report of this process, and runs the statements that store it. */
export class ReportWriter {
  constructor(
    private readonly processId: string,
    private readonly queue: Queue,
    private readonly channels: ChannelRegistry,
    private readonly handlers: KnownHandlers,
    private readonly unwanted: UnwantedEvents,
    private readonly retentions: Retentions,
    private readonly work: LocalWork,
  ) {}

  /**
   * Stores one report.
   *
   * @param hasShutdownHooks null if the process has none yet, but may still enable them
   */
  async write(run: SqlRunner, state: ProcessState, hasShutdownHooks: boolean | null): Promise<ReportAnswer> {
    const { schema, options } = this.queue;
    // A command may run without the options of the application.
    const eventRetentionMs = options.passive ? null : options.eventRetention;
    const rows: ReportAnswer[] = await run(reportSql, {
      report: JSON.stringify(this.buildReport(state)),
      processId: this.processId,
      eventRetentionMs,
      retentions: options.passive ? null : this.retentions.toReport(),
      hasShutdownHooks,
    });
    const offSchedules = this.handlers.local.flatMap(({ channel, name, offBy }) =>
      offBy ? { channel, name, offBy } : [],
    );
    if (offSchedules.length > 0) {
      await run(`SELECT ${schema}.report_off_schedules($1, $2::text::jsonb)`, [
        this.processId,
        JSON.stringify(offSchedules),
      ]);
    }
    if (this.queue.hasEmailTransport && !this.queue.environment.inTests) {
      await run(`SELECT ${schema}.report_email_sender($1, $2)`, [this.processId, this.work.emailSender()]);
    }
    return rows[0]!;
  }

  /** Builds the argument of the database function `report_process`. */
  private buildReport({ startedAt, recordingTimes, since, livesForMs, drains, stops }: ProcessState): object {
    const { application, schema } = this.work;
    const { environment } = this.queue;
    const now = performance.now();
    const { channels } = this.work.workload();
    return {
      id: this.processId,
      application: application.name,
      version: application.version,
      libraryVersion,
      host: hostname(),
      pid: process.pid,
      schema,
      isProduction: environment.isProduction,
      channels,
      handlers: this.describeHandlers(channels),
      // Times are sent as ages, because the clocks of process and database may differ.
      recorded: Object.fromEntries(
        [...recordingTimes].filter(([, at]) => at >= since).map(([type, at]) => [type, now - at]),
      ),
      unwanted: this.unwanted.toReport(),
      age: now - startedAt,
      livesFor: livesForMs,
      drains,
      stops,
    };
  }

  /** Returns an entry for each destination of each local handler, given the channels that this process sends. */
  private describeHandlers(channels: readonly string[]): object[] {
    const { environment, options } = this.queue;
    return this.handlers.local.flatMap(({ channel, name, sources, ...handler }) => {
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
  }
}
