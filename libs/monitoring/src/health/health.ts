import { Injectable, type OnApplicationShutdown } from '@nestjs/common';
import { currentVersion } from '../../../../migrations';
import { healthResult } from '../../../options/src';
import {
  channelInWords,
  ChannelRegistry,
  codeOf,
  DatabaseUnreachableError,
  DeliveryCleaner,
  DeliveryWorkers,
  handlersChannel,
  obstacleInWords,
  Obstacles,
  OwnDatabase,
  Queue,
  RequestTimeoutError,
  WakeUps,
  type WorkerPulse,
} from '../../../queue/src';
import { singleFlight, withTimeout } from '../../../utils/src';
import { countIntervalMs, QueueCounter } from '../counter/queue-counter';
import { missingHandlerAdvice } from './missing-handler';

/** The result of a health check. It has the shape of a Terminus indicator's result, but doesn't depend on Terminus. */
export type DeliveriesHealth<Key extends string, Status extends string> = Record<
  Key,
  { status: Status } & Readonly<Record<string, unknown>>
>;

/** The result of the health check's query: the schema version, or why PostgreSQL could not be reached. */
type CheckResult = { reached: true; schemaVersion: number } | { reached: false; reason: string };

/** How long the result of the health check's query is cached. */
const checkCacheMs = 1_000;

/**
 * Checks whether PostgreSQL responds, and reads the schema version. Only one query runs at a time, so that a database
 * that doesn't respond blocks a single connection however often health is checked. That connection is used for nothing
 * else, so that slow reads of operators don't look like an outage.
 */
@Injectable()
export class DatabaseCheck implements OnApplicationShutdown {
  private readonly database: OwnDatabase;
  private readonly versionSql: string;
  /** The time limit of the health check's query, from the option `health.timeout`. */
  private readonly timeoutMs: number;
  /** Runs the health check's query, or joins the one that is running. */
  private readonly sharedQuery = singleFlight(() => this.queryVersion());
  /** The latest result of the query, with its `performance.now()`. */
  private cached: { readonly at: number; readonly answer: CheckResult } | undefined;

  constructor({ connection, options, schema }: Queue) {
    this.database = new OwnDatabase(connection, { max: 1, name: 'nest-deliveries health', schema });
    this.versionSql = `SELECT coalesce(max(version), 0)::integer AS version FROM ${schema}.schema_migrations`;
    this.timeoutMs = options.health.timeout;
  }

  /**
   * Returns whether PostgreSQL responds within the time limit, and its schema version. The result is cached for a
   * second.
   */
  async check(): Promise<CheckResult> {
    if (this.cached && performance.now() - this.cached.at < checkCacheMs) return this.cached.answer;
    return (await withTimeout(this.timeoutMs, this.sharedQuery())) ?? this.timeoutResult();
  }

  /** Closes the health check's connection. */
  onApplicationShutdown(): Promise<void> {
    return this.database.onApplicationShutdown();
  }

  /** Queries the schema version, and caches the result. It never rejects. */
  private async queryVersion(): Promise<CheckResult> {
    const began = performance.now();
    const answer = await this.database.rows<{ version: number }>(this.versionSql, [], this.timeoutMs).then(
      ([row]): CheckResult => ({ reached: true, schemaVersion: row!.version }),
      (error: unknown): CheckResult => this.resultForError(error),
    );
    // An answer after the time limit counts as a timeout.
    this.cached = {
      at: performance.now(),
      answer: performance.now() - began > this.timeoutMs ? this.timeoutResult() : answer,
    };
    return this.cached.answer;
  }

  /** Turns an error of the health check's query into its result. A missing schema counts as reachable, at version 0. */
  private resultForError(error: unknown): CheckResult {
    if (error instanceof RequestTimeoutError || error instanceof DatabaseUnreachableError) return this.timeoutResult();
    const code = codeOf(error);
    // 42P01 and 3F000: PostgreSQL responded, but the tables or the schema don't exist.
    return code === '42P01' || code === '3F000'
      ? { reached: true, schemaVersion: 0 }
      : { reached: false, reason: code };
  }

  /** Returns the result for a database that has not responded within the time limit. */
  private timeoutResult(): CheckResult {
    return { reached: false, reason: `no answer within ${this.timeoutMs} ms` };
  }
}

/**
 * The extra time that liveness allows for a late poll, or for a claim that ran into all of its timeouts, before a
 * worker counts as stalled.
 */
const stallGraceMs = 60_000;

/** Health indicators for Terminus. Call `liveness()` and `readiness()` in the health endpoints of the same names. */
@Injectable()
export class DeliveriesHealthIndicator {
  constructor(
    private readonly queue: Queue,
    private readonly databaseCheck: DatabaseCheck,
    private readonly counter: QueueCounter,
    private readonly channels: ChannelRegistry,
    private readonly workers: DeliveryWorkers,
    private readonly cleaner: DeliveryCleaner,
    private readonly wakeUps: WakeUps,
    private readonly obstacles: Obstacles,
  ) {}

  /**
   * Whether the polling loops of this process's workers are alive. It doesn't check the database, receivers or mail
   * relays: a restart would not fix them, and would interrupt the attempts in flight. Makes no queries.
   */
  liveness<Key extends string = 'deliveries'>(key: Key = 'deliveries' as Key): DeliveriesHealth<Key, 'up' | 'down'> {
    const stalled = this.workers.pulses().filter((pulse) => !this.isAlive(pulse));
    if (stalled.length === 0) return indicatorResult(key, 'up', {});
    return indicatorResult(key, 'down', { stuck: stalled.map(describeStalledWorker) });
  }

  /**
   * Whether this process can store and send deliveries. The status is `up`, or one of these:
   *
   * - `down`: PostgreSQL doesn't respond in time, or the schema is older than this version needs
   * - `degraded`: deliveries can't be sent or wait too long, notifications don't arrive, or clean-up doesn't run. The
   *   field `degraded` lists the problems and what to do. Terminus responds with 200.
   *
   * `notes` lists less urgent problems. Terminus 11 has no `degraded`, so its response says `up`, with the same
   * details.
   */
  readiness<Key extends string = 'deliveries', Degraded extends 'up' | 'degraded' | 'down' = 'degraded'>(
    key?: Key,
  ): Promise<DeliveriesHealth<Key, 'up' | 'down' | Degraded>>;
  /**
   * Whether this process can store and send deliveries.
   *
   * @param options.degradedAs with `'up'`, the status is never `degraded`
   */
  readiness<Key extends string = 'deliveries', Degraded extends 'up' | 'degraded' = 'degraded'>(
    key?: Key,
    options?: { readonly degradedAs?: Degraded },
  ): Promise<DeliveriesHealth<Key, 'up' | 'down' | Degraded>>;
  // The first signature lets TypeScript infer the statuses that the installed Terminus knows.
  async readiness(
    key = 'deliveries',
    options: { readonly degradedAs?: 'up' | 'degraded' } = {},
  ): Promise<DeliveriesHealth<string, string>> {
    const answer = await this.databaseCheck.check();
    const notes = this.obstacles.current.filter(({ isNote }) => isNote).map(obstacleInWords);
    const problems = this.obstacles.current.filter(({ isNote }) => !isNote).map(obstacleInWords);
    const detail = { listen: this.wakeUps.state, ...(notes.length > 0 ? { notes } : {}) };
    if (!answer.reached) return indicatorResult(key, 'down', { ...detail, database: answer.reason });
    if (answer.schemaVersion < currentVersion) {
      return indicatorResult(key, 'down', {
        ...detail,
        database: 'up',
        schema: `version ${answer.schemaVersion}, needs ${currentVersion}`,
      });
    }
    const degraded = [
      ...problems,
      ...(await this.overdueProblems()),
      ...notificationProblems(this.wakeUps.state),
      ...this.cleanUpProblems(),
    ];
    const up = { ...detail, database: 'up', schema: `version ${answer.schemaVersion}` };
    return degraded.length === 0
      ? indicatorResult(key, 'up', up)
      : indicatorResult(key, options.degradedAs ?? 'degraded', { ...up, degraded });
  }

  /** Whether a worker has polled recently, and its current claim has not run for longer than any lease. */
  private isAlive({ sincePoll, claiming }: WorkerPulse): boolean {
    const maxLeaseMs = Math.max(0, ...this.channels.all().map(({ lease }) => lease));
    return sincePoll < 3 * this.queue.options.pollInterval + stallGraceMs && claiming < maxLeaseMs + stallGraceMs;
  }

  /** Describes the channels whose deliveries have been due for longer than `health.maxPendingAge`, for readiness. */
  private async overdueProblems(): Promise<string[]> {
    const { timeout, maxPendingAge } = this.queue.options.health;
    // If metrics are on, the counts are usually recent enough.
    await withTimeout(timeout, this.counter.atMost(countIntervalMs + 5_000));
    const tooOld = [...this.counter.latest].filter(
      ([, { overdue, paused }]) => !paused && overdue * 1_000 > maxPendingAge,
    );
    const missing = (this.counter.troubles?.missing ?? []).map(
      ({ lane, destination }) =>
        `handler "${destination ?? lane}": its deliveries are due, and no process runs it. ${missingHandlerAdvice}`,
    );
    const late = tooOld.flatMap(([channel, { overdue }]) => {
      if (channel === handlersChannel && missing.length > 0) return missing;
      const verb = channel === handlersChannel ? 'run' : 'claimed';
      return `${channelInWords(channel)}: a delivery has been due for ${Math.round(overdue)} s, and no worker has ${verb} it; the limit is ${maxPendingAge / 1_000} s`;
    });
    return this.counter.isComplete ? late : [...late, 'pending deliveries could not be counted'];
  }

  /** Returns a line for readiness if no clean-up has run for three of its intervals. */
  private cleanUpProblems(): string[] {
    const { cleanUpInterval } = this.queue.options;
    const { idleFor } = this.cleaner.lastRun;
    if (cleanUpInterval === undefined || idleFor < 3 * cleanUpInterval) return [];
    return [`no clean-up has run for ${Math.round(idleFor / 1_000)} s`];
  }
}

/** Returns a line for readiness if PostgreSQL's notifications don't reach this process. */
function notificationProblems(state: WakeUps['state']): string[] {
  if (state === 'deaf') {
    return ['notifications do not arrive (a pooler in transaction mode?), so workers rely on polling'];
  }
  return state === 'connecting' ? ['the connection for notifications is down, so workers rely on polling'] : [];
}

/** Describes a stalled worker for the liveness response. */
const describeStalledWorker = ({ channel, sincePoll, claiming }: WorkerPulse): string =>
  `${channelInWords(channel)}: last poll ${Math.round(sincePoll / 1_000)} s ago, current claim running for ${Math.round(claiming / 1_000)} s`;

/** Builds a health indicator's result from its key, status and details. */
const indicatorResult = <Key extends string, Status extends string>(
  key: Key,
  status: Status,
  detail: object,
): DeliveriesHealth<Key, Status> => healthResult(key, { ...detail, status });
