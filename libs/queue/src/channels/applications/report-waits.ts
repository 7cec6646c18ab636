import { withTimeout } from '../../../../utils/src';
import type { OwnDatabase } from '../../database/connections/own-database';
import type { Queue } from '../../database/queue';
import type { KnownHandlers, StoredHandler } from '../registry/known-handlers';
import type { RecordedTypes } from './recorded-types';

/** How long recording waits for the report of an event type that another application may need, in ms. */
const recordedTypeTimeoutMs = 2_000;

/** The part of `ProcessReports` that the waits need. */
interface Reporter {
  /** Whether the process is still starting, and has stored no report. */
  isStarting(): boolean;
  /** Whether the shutdown has begun. */
  isStopped(): boolean;
  /** Sends a report between the regular ones. Never rejects. */
  queueUpdate(): Promise<unknown>;
}

/** Makes recording wait for a report if a handler in another process may need a subscription to its events. */
export class ReportWaits {
  /** The reports that recording has waited for, by event type or by the destination of a handler. */
  private readonly awaitedReports = new Map<string, Promise<unknown>>();
  /** The read of the stored handlers, if a startup hook has recorded an event. */
  private earlyHandlersRead: Promise<unknown> | undefined;

  constructor(
    private readonly database: OwnDatabase,
    private readonly queue: Queue,
    private readonly handlers: KnownHandlers,
    private readonly recorded: RecordedTypes,
    private readonly reporter: Reporter,
  ) {}

  /**
   * Waits for a report if a handler of another application may need these recorded events. That report subscribes the
   * handler, and a job may exit before a timer sends it.
   */
  awaitReportForHandlers(events: readonly { readonly type: string }[]): Promise<unknown> | undefined {
    const awaitReport = (): Promise<unknown> | undefined =>
      this.awaitReportOnce(events.flatMap(({ type }) => this.handlers.unsubscribedElsewhere(type)));
    if (!this.reporter.isStarting() || !this.queue.start.hasTables) return awaitReport();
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
    if (keys.length === 0 || this.reporter.isStopped() || !this.queue.start.hasTables) return undefined;
    const newKeys = keys.filter((key) => !this.awaitedReports.has(key));
    if (newKeys.length > 0) {
      const report = withTimeout(recordedTypeTimeoutMs, this.reporter.queueUpdate());
      for (const key of newKeys) this.awaitedReports.set(key, report);
    }
    return Promise.all(keys.map((key) => this.awaitedReports.get(key)!));
  }
}
