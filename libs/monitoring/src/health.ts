import { Injectable, type OnApplicationShutdown } from '@nestjs/common';
import { currentVersion } from 'nest-deliveries/migrations';
import { healthResult } from '../../options/src';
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
} from '../../queue/src';
import { singleFlight, withTimeout } from '../../utils/src';
import { countInterval, QueueCounter } from './queue-counter';
import { missingHandlerAdvice } from './missing-handler';

/** Has the shape of a terminus health indicator result, but doesn't depend on terminus. */
export type DeliveriesHealth<Key extends string, Status extends string> = Record<
  Key,
  { status: Status } & Readonly<Record<string, unknown>>
>;

type ProbeAnswer = { reached: true; schemaVersion: number } | { reached: false; reason: string };

/** How long an answer is cached, in ms. */
const goodFor = 1_000;

/**
 * Checks whether PostgreSQL responds, and reads the schema version. Only one query runs at a time, so that a database
 * that doesn't respond blocks a single connection however often health is checked. That connection is used for nothing
 * else, so that slow reads of operators don't look like an outage.
 */
@Injectable()
export class DatabaseProbe implements OnApplicationShutdown {
  private readonly database: OwnDatabase;
  private readonly text: string;
  /** In ms. */
  private readonly limit: number;
  private readonly asking = singleFlight(() => this.question());
  private last: { readonly at: number; readonly answer: ProbeAnswer } | undefined;

  constructor({ connection, options, schema }: Queue) {
    this.database = new OwnDatabase(connection, { max: 1, name: 'nest-deliveries health' });
    this.text = `SELECT coalesce(max(version), 0)::integer AS version FROM ${schema}.schema_migrations`;
    this.limit = options.health.timeout;
  }

  async ask(): Promise<ProbeAnswer> {
    if (this.last && performance.now() - this.last.at < goodFor) return this.last.answer;
    return (await withTimeout(this.limit, this.asking())) ?? this.tooLate();
  }

  onApplicationShutdown(): Promise<void> {
    return this.database.onApplicationShutdown();
  }

  private async question(): Promise<ProbeAnswer> {
    const began = performance.now();
    const answer = await this.database.rows<{ version: number }>(this.text, [], this.limit).then(
      ([row]): ProbeAnswer => ({ reached: true, schemaVersion: row!.version }),
      (error: unknown): ProbeAnswer => this.explain(error),
    );
    // An answer after the time limit counts as a timeout.
    this.last = {
      at: performance.now(),
      answer: performance.now() - began > this.limit ? this.tooLate() : answer,
    };
    return this.last.answer;
  }

  private explain(error: unknown): ProbeAnswer {
    if (error instanceof RequestTimeoutError || error instanceof DatabaseUnreachableError) return this.tooLate();
    const code = codeOf(error);
    // 42P01 and 3F000: PostgreSQL responded, but the tables or the schema don't exist.
    return code === '42P01' || code === '3F000'
      ? { reached: true, schemaVersion: 0 }
      : { reached: false, reason: code };
  }

  private tooLate(): ProbeAnswer {
    return { reached: false, reason: `no answer within ${this.limit} ms` };
  }
}

/**
 * Extra time for a late poll, or for a claim that ran into all of its timeouts, before a worker counts as stalled; in
 * ms.
 */
const slack = 60_000;

/**
 * Health indicators for terminus. Use `() => deliveries.liveness()` in the liveness probe and `() =>
 * deliveries.readiness()` in the readiness probe.
 */
@Injectable()
export class DeliveriesHealthIndicator {
  constructor(
    private readonly queue: Queue,
    private readonly probe: DatabaseProbe,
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
    return result(
      key,
      stalled.length === 0 ? 'up' : 'down',
      stalled.length === 0 ? {} : { stuck: stalled.map(inWords) },
    );
  }

  /**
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
  /** @param options.degradedAs with `'up'`, the status is never `degraded` */
  readiness<Key extends string = 'deliveries', Degraded extends 'up' | 'degraded' = 'degraded'>(
    key?: Key,
    options?: { readonly degradedAs?: Degraded },
  ): Promise<DeliveriesHealth<Key, 'up' | 'down' | Degraded>>;
  // The first signature lets TypeScript infer the statuses that the installed Terminus knows.
  async readiness(
    key = 'deliveries',
    options: { readonly degradedAs?: 'up' | 'degraded' } = {},
  ): Promise<DeliveriesHealth<string, string>> {
    const answer = await this.probe.ask();
    const [notes, kept] = [true, false].map((isNote) =>
      this.obstacles.current.filter((each) => (each.isNote ?? false) === isNote).map(obstacleInWords),
    ) as [string[], string[]];
    const detail = { listen: this.wakeUps.state, ...(notes.length > 0 ? { notes } : {}) };
    if (!answer.reached) return result(key, 'down', { ...detail, database: answer.reason });
    if (answer.schemaVersion < currentVersion) {
      return result(key, 'down', {
        ...detail,
        database: 'up',
        schema: `version ${answer.schemaVersion}, needs ${currentVersion}`,
      });
    }
    const degraded = [...kept, ...(await this.waiting()), ...deafness(this.wakeUps.state), ...this.idleness()];
    const up = { ...detail, database: 'up', schema: `version ${answer.schemaVersion}` };
    return degraded.length === 0
      ? result(key, 'up', up)
      : result(key, options.degradedAs ?? 'degraded', { ...up, degraded });
  }

  private isAlive({ sincePoll, claiming }: WorkerPulse): boolean {
    const longestLease = Math.max(0, ...this.channels.all().map(({ lease }) => lease));
    return sincePoll < 3 * this.queue.options.pollInterval + slack && claiming < longestLease + slack;
  }

  private async waiting(): Promise<string[]> {
    const { timeout, maxPendingAge } = this.queue.options.health;
    // If metrics are on, the counts are usually recent enough.
    await withTimeout(timeout, this.counter.atMost(countInterval + 5_000));
    const tooOld = [...this.counter.latest].filter(
      ([, { overdue, paused }]) => !paused && overdue * 1_000 > maxPendingAge,
    );
    const missing = (this.counter.troubles?.missing ?? []).map(
      ({ lane, destination }) =>
        `handler "${destination ?? lane}": its deliveries are due, and no process runs it. ${missingHandlerAdvice}`,
    );
    const late = tooOld.flatMap(([channel, { overdue }]) =>
      channel === handlersChannel && missing.length > 0
        ? missing
        : `${channelInWords(channel)}: a delivery has been due for ${Math.round(overdue)} s, and no worker has ${channel === handlersChannel ? 'run' : 'claimed'} it; the limit is ${maxPendingAge / 1_000} s`,
    );
    return this.counter.isComplete ? late : [...late, 'pending deliveries could not be counted'];
  }

  private idleness(): string[] {
    const { cleanUpInterval } = this.queue.options;
    const { idleFor } = this.cleaner.lastRun;
    if (cleanUpInterval === undefined || idleFor < 3 * cleanUpInterval) return [];
    return [`no clean-up has run for ${Math.round(idleFor / 1_000)} s`];
  }
}

function deafness(state: WakeUps['state']): string[] {
  if (state === 'deaf') {
    return ['notifications do not arrive (a pooler in transaction mode?), so workers rely on polling'];
  }
  return state === 'connecting' ? ['the connection for notifications is down, so workers rely on polling'] : [];
}

const inWords = ({ channel, sincePoll, claiming }: WorkerPulse): string =>
  `${channelInWords(channel)}: last poll ${Math.round(sincePoll / 1_000)} s ago, current claim running for ${Math.round(claiming / 1_000)} s`;

const result = <Key extends string, Status extends string>(
  key: Key,
  status: Status,
  detail: object,
): DeliveriesHealth<Key, Status> => healthResult(key, { ...detail, status });
