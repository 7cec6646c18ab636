import { randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import { type BeforeApplicationShutdown, Injectable, type OnApplicationBootstrap } from '@nestjs/common';
import { withTimeout } from '../../../utils/src';
import { ChannelRegistry } from '../channel/channel-registry';
import { KnownHandlers, type StoredHandler } from '../channel/known-handlers';
import { UnwantedEvents } from '../channel/unwanted-events';
import { codeOf, isOutage } from '../database/connection-errors';
import { OwnDatabase } from '../database/own-database';
import type { WorkerStatement } from '../database/worker-database';
import type { DueWork } from '../delivery/due-work';
import { emailHandlersChannel } from '../delivery/handler-rows';
import { libraryVersion, thisApplication } from '../process/application';
import { DeliveriesLogger } from '../process/deliveries-logger';
import { Loop } from '../process/loop';
import { hasShutdownHooks } from '../process/shutdown-hooks';
import { Queue } from '../queue';
import { describeInterruptedWork } from './interrupted-work';
import { findMismatches, mayReadProcesses, type Mismatch } from './mismatches';

/** Time between two reports in ms, unless `pollInterval` is longer. A process counts as live for three of them. */
const reportEvery = 60_000;
/** After this many intervals, a report no longer waits for a poll. */
const overdueFactor = 1.5;
/** Time until a failed report is repeated, in ms. */
const retryAfter = 5_000;
/** Timeout of a statement, in ms. */
const timeout = 3_000;
/** How long shutdown waits for the last report, in ms. */
const stopPatience = 1_000;
/**
 * How long after its start a process checks again for shutdown hooks, in ms. An application context can only enable
 * them then.
 */
const hooksAfter = 250;
/** Time until a changed setting is reported, in ms. Changes in quick succession share a report. */
const afterChange = 1_000;
/** Limits memory and the row if an application makes up its event types. */
const mostTypes = 500;

interface Occasion {
  readonly isStart?: boolean;
  readonly drains?: boolean;
  /** Whether to look for mismatches too, which a process at rest does at every second report. */
  readonly compares?: boolean;
  /** Further work for the report's transaction. */
  readonly also?: (run: WorkerStatement) => Promise<unknown>;
}

/**
 * Tells the database what this process runs and records, and logs where it doesn't fit the others. A failed report
 * stops nothing.
 */
@Injectable()
export class ProcessReports implements OnApplicationBootstrap, BeforeApplicationShutdown {
  private readonly logger = new DeliveriesLogger();
  /**
   * For the reports that no poll takes along: after recording, during a long operation, and with a role that can't
   * poll.
   */
  private readonly loop = new Loop(() => this.catchUp());
  readonly application = thisApplication();
  readonly id = randomUUID();
  private readonly interval: number;
  /** Times are by `performance.now()`. */
  private readonly startedAt = performance.now();
  private reportedAt = -Infinity;
  private overdueAt = Infinity;
  /** When each event type was last recorded. */
  private readonly recorded = new Map<string, number>();
  private readonly drained = new Set<string>();
  private last: Promise<unknown> = Promise.resolve();
  private warned = new Set<string>();
  private polled = 0;
  private isFailing = false;
  /** As last reported. Null if the process may still enable them, and so has to report again. */
  private hadHooks: boolean | null = false;
  private isInBackground = false;

  constructor(
    private readonly database: OwnDatabase,
    private readonly channels: ChannelRegistry,
    private readonly handlers: KnownHandlers,
    private readonly unwanted: UnwantedEvents,
    private readonly queue: Queue,
  ) {
    this.interval = Math.max(reportEvery, queue.options.pollInterval);
    handlers.onChange = () => this.reportWithin(afterChange);
  }

  /** Time since the start of this process, in ms. */
  get age(): number {
    return performance.now() - this.startedAt;
  }

  onApplicationBootstrap(): void {
    if (this.queue.options.passive) return;
    this.queue.start.afterwards(async () => {
      const sends = this.sentChannels().length > 0;
      await this.send({ compares: sends, isStart: true });
      if (sends && this.isInBackground) this.loop.wake(hooksAfter);
    });
  }

  async beforeApplicationShutdown(): Promise<void> {
    if (this.loop.isStopped) return;
    void this.loop.stop();
    if (this.reportedAt > -Infinity || this.recorded.size > 0) await withTimeout(stopPatience, this.send());
  }

  /** Lets the process report between its start and its shutdown. Called by the poll that uses {@link alongWith}. */
  continueInBackground(): void {
    this.isInBackground = true;
  }

  /** Reports now. Never rejects. */
  async report(): Promise<void> {
    await this.send();
  }

  /** A process that drains counts as running these channels for an hour, even after it has stopped. */
  async reportDrain(channels: readonly string[]): Promise<void> {
    for (const channel of channels) this.drained.add(channel);
    await this.send({ drains: true });
  }

  /**
   * Runs a read of a regular poll. A report that is due shares its transaction, and so doesn't wake an idle database by
   * itself.
   */
  async alongWith<T>(read: (run: WorkerStatement) => Promise<T>): Promise<T> {
    let result: [T] | undefined;
    const age = performance.now() - this.reportedAt;
    const isDue = age >= reportEvery || age + this.queue.options.pollInterval >= overdueFactor * this.interval;
    if (isDue) {
      await this.send({ compares: (this.polled += 1) % 2 === 0, also: async (run) => (result = [await read(run)]) });
    }
    return result ? result[0] : this.database.read(read);
  }

  /** @returns the deliveries that subscriptions will add for these events, as far as this process knows */
  noteRecorded(events: readonly { readonly type: string }[]): DueWork[] {
    const now = performance.now();
    for (const { type } of events) {
      const isNew = !this.recorded.has(type);
      if (isNew && this.recorded.size >= mostTypes) continue;
      this.recorded.set(type, now);
      if (isNew || now - this.reportedAt > overdueFactor * reportEvery) this.reportWithin(0);
    }
    return events.flatMap(({ type }) => this.handlers.incomingFor(type));
  }

  private reportWithin(ms: number): void {
    this.overdueAt = Math.min(this.overdueAt, performance.now() + ms);
    if (this.isInBackground) this.loop.wake(ms);
  }

  private async catchUp(): Promise<void> {
    const left = this.overdueAt - performance.now();
    if (left <= 0 || this.hadHooks !== hasShutdownHooks()) await this.send();
    else this.loop.wake(Math.min(left, this.interval));
  }

  /** Reports run one after the other, so that a late one can't overwrite that of the shutdown. */
  private send(occasion: Occasion = {}): Promise<unknown> {
    return (this.last = this.last.then(() => this.unwanted.logAfter(() => this.sendNow(occasion))));
  }

  private async sendNow({ isStart = false, drains = false, compares = true, also }: Occasion): Promise<void> {
    const since = this.isFailing ? -Infinity : this.reportedAt;
    this.reportedAt = performance.now();
    this.overdueAt = Infinity;
    this.hadHooks = hasShutdownHooks();
    try {
      await this.database.transaction(async (run) => {
        await this.store(run, this.contents(since, drains), { compares, isStart });
        await also?.(run);
      }, timeout);
      this.isFailing = false;
      this.reportWithin(overdueFactor * this.interval);
    } catch (error) {
      // Claims report an outage.
      if (!this.isFailing && !isOutage(error) && !this.loop.isStopped) this.warnOfFailure(error);
      this.reportWithin(this.isFailing ? this.interval : retryAfter);
      this.isFailing = true;
    }
  }

  private async store(run: WorkerStatement, contents: object, { compares, isStart }: Occasion): Promise<void> {
    const { schema, options } = this.queue;
    const [row] = await run<{ may_read: boolean; has_hooks: boolean | null; stored: StoredHandler[] }>(
      `SELECT ${schema}.stored_handlers() AS stored, ${mayReadProcesses(schema)} AS may_read, ${schema}.report_event_retention($2, $3),
              ${schema}.report_shutdown_hooks($2, $4) AS has_hooks, ${schema}.note_backlogs(),
              set_config('jit', 'off', true), set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true)
         FROM ${schema}.report_process($1::text::jsonb)`,
      // A command may run without the options of the application.
      [
        JSON.stringify(contents),
        this.id,
        options.passive ? null : options.eventRetention,
        isStart && !this.hadHooks ? null : this.hadHooks,
      ],
    );
    const off = this.handlers.local.flatMap(({ channel, name, offBy }) => (offBy ? { channel, name, offBy } : []));
    if (off.length > 0) {
      await run(`SELECT ${schema}.report_off_schedules($1, $2::text::jsonb)`, [this.id, JSON.stringify(off)]);
    }
    this.hadHooks = row!.has_hooks;
    this.handlers.learn(row!.stored);
    // After a failure, the report goes alone, in case this read was the cause.
    if (compares && row!.may_read && !this.isFailing && !this.loop.isStopped && !options.passive) {
      this.warnOf(await findMismatches(run, schema));
      if (isStart) await this.warnOfInterrupted(run);
    }
  }

  private async warnOfInterrupted(run: WorkerStatement): Promise<void> {
    const channels = this.sentChannels().map((name) => this.channels.get(name)!);
    const warning = await describeInterruptedWork(run, this.queue.schema, this.id, channels);
    if (warning) this.logger.warn(warning);
  }

  private sentChannels(): string[] {
    const { options } = this.queue;
    return this.channels
      .all()
      .filter(
        ({ name, workers, opened }) =>
          this.drained.has(name) || (workers > 0 && (opened || (options.run?.includes(name) ?? true))),
      )
      .map(({ name }) => name);
  }

  /**
   * The argument of `report_process`.
   *
   * @param since the time up to which recorded events were reported
   */
  private contents(since: number, drains: boolean): object {
    const { application } = this;
    const { options } = this.queue;
    const now = performance.now();
    const channels = this.sentChannels();
    const handlers = this.handlers.local.flatMap(({ channel, name, sources, ...handler }) => {
      const { transactional, latestOnly, timing, perSecond, globalConcurrency, lateAfter } = handler;
      const ofChannel = this.channels.get(channel)!;
      const { retention, maxAge, sendTimeout, maxAttempts, retry } = ofChannel.lanes?.get(name) ?? ofChannel;
      return sources.map(({ destination, type }) => ({
        channel,
        destination,
        name,
        type,
        subscribed: type !== null && options.handlers?.subscribe === true,
        runs: channels.includes(channel) && !handler.isOff,
        settings: {
          retention,
          cleansUp: options.cleanUpInterval !== undefined,
          maxAge,
          sendTimeout,
          transactional,
          latestOnly,
          timing,
          perSecond,
          globalConcurrency,
          lateAfter,
          ...(channel === emailHandlersChannel && { storesLane: true }),
          shown: { ...handler.shown, concurrency: ofChannel.caps?.get(name), maxAttempts, retry },
          reactions: this.handlers.localReactionsTo(destination),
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
      schema: applicationSchemaOf(this.queue),
      isProduction: process.env.NODE_ENV === 'production',
      channels,
      handlers,
      // Times are sent as ages, because the clocks of process and database may differ.
      recorded: Object.fromEntries(
        [...this.recorded].filter(([, at]) => at >= since).map(([type, at]) => [type, now - at]),
      ),
      age: now - this.startedAt,
      livesFor: 3 * this.interval,
      drains,
      stops: this.loop.isStopped,
    };
  }

  private warnOf(mismatches: readonly Mismatch[]): void {
    for (const { key, problem, action } of mismatches) {
      if (!this.warned.has(key)) this.logger.warn(`${problem} ${action}`);
    }
    this.warned = new Set(mismatches.map(({ key }) => key));
  }

  private warnOfFailure(error: unknown): void {
    // Without subscriptions, no delivery depends on it.
    if (!this.queue.options.handlers?.subscribe) {
      return this.logger.debug(`This process could not report itself (${codeOf(error)}).`);
    }
    this.logger.warn(
      `This process could not report its handlers (${codeOf(error)}), and keeps trying. New subscriptions begin only when it succeeds.`,
    );
  }
}

/** TypeORM's schema, or the parameter `schema` of a URL, as Prisma has it. */
function applicationSchemaOf({ dataSource, options }: Queue): string | null {
  if (dataSource) return dataSource.driver.schema ?? null;
  const url = options.connection?.connectionString ?? '';
  return URL.canParse(url) ? new URL(url).searchParams.get('schema') : null;
}
