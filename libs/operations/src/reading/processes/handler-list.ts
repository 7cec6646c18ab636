import { Injectable } from '@nestjs/common';
import { matchChoice, didYouMean } from '../../../../options/src';
import {
  type HandlerTiming,
  KnownHandlers,
  type LocalHandler,
  OwnDatabase,
  ProcessReports,
  Queue,
  type StoredHandler,
  Ticker,
} from '../../../../queue/src';
import { read } from '../../core/read';

/** A handler that a process has reported, now or in the past. */
export interface ListedHandler {
  readonly channel: string;
  readonly name: string;
  readonly application: string;
  /** The destination of its deliveries for each event type. Empty for a handler of the inbox. */
  readonly destinations: Readonly<Record<string, string>>;
  /** The destinations of its deliveries that come from the inbox or from a schedule. */
  readonly otherDestinations: readonly string[];
  /** The event types that it subscribes to. */
  readonly subscriptions: readonly string[];
  /** The application for whose events it has subscribed automatically. */
  readonly subscribedFor: string | null;
  /** Whether a live process runs it. */
  readonly isRun: boolean;
  readonly latestOnly: boolean;
  readonly timing: HandlerTiming | null;
  readonly settings: StoredHandler['settings'];
}

/**
 * Selects the handlers of all applications, as `ListedHandler`. A subscription outlives the code for its event type, so
 * if a handler runs, its current types and settings decide.
 */
export const handlersSql = (schema: string): string => `
SELECT h.channel, h.name, min(h.application) AS application, bool_or(h."isRun") AS "isRun",
       coalesce(jsonb_object_agg(h.type, h.destination)
                  FILTER (WHERE h.type IS NOT NULL AND h.is_current), '{}') AS destinations,
       coalesce(jsonb_agg(h.destination ORDER BY h.destination)
                  FILTER (WHERE h.type IS NULL AND h.is_current), '[]') AS "otherDestinations",
       jsonb_agg(h.settings) FILTER (WHERE h.is_current) -> 0 AS settings,
       coalesce(jsonb_agg(h.type ORDER BY h.type) FILTER (WHERE h.subscribed), '[]') AS subscriptions,
       min(h.recorded_by) FILTER (WHERE h.subscribed) AS "subscribedFor",
       bool_or(h.is_current AND h.settings @> '{"latestOnly": true}') AS "latestOnly",
       jsonb_agg(h.settings->'timing') FILTER (WHERE h.is_current AND h.settings ? 'timing') -> 0 AS timing
  FROM (SELECT *, "isRun" = bool_or("isRun") OVER (PARTITION BY channel, name) AS is_current
          FROM jsonb_to_recordset(${schema}.stored_handlers())
            AS h (channel text, name text, type text, destination text, application text, subscribed boolean,
                  recorded_by text, settings jsonb, "isRun" boolean)) h
 GROUP BY h.channel, h.name
 ORDER BY h.name, h.channel`;

/** The maximum number of known handlers that the error about an unknown handler lists. */
const maxNamesInError = 30;

/** The handlers of all applications on this database. */
@Injectable()
export class HandlerList {
  constructor(
    private readonly database: OwnDatabase,
    private readonly queue: Queue,
    private readonly known: KnownHandlers,
    private readonly reports: ProcessReports,
    private readonly ticker: Ticker,
  ) {}

  /**
   * Stores the handlers and schedules of this process now, for a startup hook that needs them. A process otherwise does
   * that as the last step of its start.
   *
   * @param isNeeded must be true for at least one handler of this process, or nothing is stored
   */
  async reportLocalHandlers(isNeeded: (handler: LocalHandler) => boolean): Promise<void> {
    const { start, options } = this.queue;
    if (start.isComplete || !start.hasTables || options.passive || !this.known.local.some(isNeeded)) return;
    await this.reports.report();
    await this.ticker.declare();
  }

  /** Reads every handler that a process has reported, sorted by name. */
  all(): Promise<ListedHandler[]> {
    return this.database.rows<ListedHandler>(handlersSql(this.queue.schema));
  }

  /** Finds the handler with exactly this channel and name. */
  async one(channel: string, name: string): Promise<ListedHandler | undefined> {
    await this.reportLocalHandlers((handler) => handler.name === name);
    return (await this.all()).find((handler) => handler.channel === channel && handler.name === name);
  }

  /**
   * Finds the handlers with a name that an operator has typed, one for each channel that has it.
   *
   * @throws InvalidRequestError that lists the known handlers
   */
  async named(requestedName: unknown): Promise<ListedHandler[]> {
    await this.reportLocalHandlers(({ name }) => matchChoice(requestedName, [name]) !== undefined);
    const all = await this.all();
    const names = [...new Set(all.map(({ name }) => name))];
    const found = matchChoice(requestedName, names);
    if (found !== undefined) return all.filter(({ name }) => name === found);
    const listed = names.slice(0, maxNamesInError).join(', ') + (names.length > maxNamesInError ? ', …' : '');
    const known = names.length > 0 ? `one of ${listed}${didYouMean(requestedName, names)}` : 'known, and none is yet';
    return read.refuse('handler', `must be ${known}. A handler is known once its application has started`);
  }
}
