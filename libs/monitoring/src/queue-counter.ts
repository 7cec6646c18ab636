import { type BeforeApplicationShutdown, Injectable } from '@nestjs/common';
import {
  ChannelRegistry,
  codeOf,
  DeliveriesLogger,
  everyChannel,
  handlersChannel,
  inEachIndex,
  inForce,
  isOutage,
  Loop,
  OwnDatabase,
  Queue,
  readMismatches,
  RequestTimeoutError,
  type WorkerStatement,
} from '../../queue/src';
import { workloadSql } from './due.sql';
import { gaugesSql } from './gauges.sql';
import { type HandlerCount, handlerGaugesSql } from './handler-gauges.sql';
import { overdueSql } from './overdue.sql';
import { type QueueIdentity, readQueueIdentity } from './queue-identity';
import { type Part, readInBulk, readInParts } from './reading';
import { mayReadSenders, type SenderTrouble } from './senders.sql';
import { type StuckCount, type StuckRow, stuckSql } from './stuck.sql';

/**
 * Counts the pending deliveries of a channel, the age of the oldest one in seconds, and the pauses. The age is negative
 * if all deliveries are scheduled for later.
 *
 * It uses index-only scans of the indexes on pending rows: about 200 ms for a million rows, and twice that before a
 * vacuum. A scan of the table takes 800 ms.
 *
 * $1 channel
 */
export const pendingSql = (schema: string): string => `
SELECT count(*)::float8 AS pending, extract(epoch FROM clock_timestamp() - min(waiting_since))::float8 AS oldest,
       (SELECT count(*)::float8 FROM ${schema}.delivery_pauses p
         WHERE p.channel IN ($1, '${everyChannel}') AND p.lane = '' AND ${inForce}) AS pauses,
       (SELECT count(*)::float8
          FROM (SELECT p.lane FROM ${schema}.delivery_pauses p
                 WHERE p.channel = $1 AND p.lane <> '' AND ${inForce}
                 UNION
                SELECT l.lane FROM ${schema}.delivery_lanes l WHERE l.channel = $1 AND l.held_until > now() AND l.reason <> 'postponed') paused) AS lanes
  FROM (${inEachIndex(({ where }) => `SELECT d.waiting_since FROM ${schema}.deliveries d WHERE ${where} AND d.channel = $1`)}) waiting`;

/**
 * Age of the oldest transaction in this database that may hold back vacuum, including prepared transactions. Without
 * the role `pg_read_all_stats`, only transactions of the same role are visible. It also says whether the senders may be
 * read, and whether there are handlers.
 *
 * $1 their table
 */
const oldestTransactionSql = (schema: string): string => `
SELECT coalesce(extract(epoch FROM clock_timestamp() - least(
         (SELECT min(xact_start) FROM pg_stat_activity
           WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()
             AND (backend_xid IS NOT NULL OR backend_xmin IS NOT NULL)),
         (SELECT min(prepared) FROM pg_prepared_xacts WHERE database = current_database()))), 0)::float8 AS age,
       ${mayReadSenders('$1')} AS "hasSenders",
       ${schema}.stored_handlers() <> '[]' AS "hasHandlers"`;

/** How often each replica counts, in ms. */
export const countInterval = 30_000;
/** Timeout of a count, in ms. Counting a million rows takes far less. */
const countDeadline = 5_000;
/**
 * How soon the identity is read again, in ms. A database can move while processes run, and they must agree before an
 * alert fires.
 */
const identityInterval = 50_000;

/**
 * Counts of the pending deliveries of a channel, across all processes.
 *
 * @internal
 */
export interface PendingCount {
  readonly pending: number;
  /** Seconds since the oldest pending delivery was created or last retried by an operator; 0 if none is pending. */
  readonly oldest: number;
  /**
   * Seconds for which a delivery has been due without being claimed by a worker, or 0. Always a `number`. Optional and
   * `any`, so that objects built without it compile.
   */
  readonly overdue?: any;
  /** Whether the whole channel is paused. */
  readonly paused: boolean;
  /** Number of paused lanes. */
  readonly pausedLanes: number;
  /**
   * Deliveries whose time has come, also running and paused ones, without blocked ones and those of lanes on hold.
   * Always a `number`. Optional and `any`, so that objects built without it compile.
   */
  readonly due?: any;
}

/** The receivers of a channel, without paused ones and those that have failed for more than a day. */
export interface ReceiverCount {
  /** Receivers that accept nothing. */
  readonly failing: number;
  /** Receivers with an attempt in the last hour. */
  readonly active: number;
  /** Seconds for which one has failed, or 0. */
  readonly longest: number;
  /** Deliveries that wait for failing receivers. */
  readonly waiting: number;
  /**
   * Deliveries that keep failing, and those that wait behind them. Also of receivers that have failed for more than a
   * day.
   */
  readonly stuck: number;
  readonly blocked: number;
  /** Whether the channel has paused itself. */
  readonly cannotSend: boolean;
}

/**
 * The troubles that belong to no channel of this process.
 *
 * @internal
 */
export interface Troubles {
  readonly senders: readonly Pick<SenderTrouble, 'source' | 'reason'>[];
  /** None is even suspected of failing. */
  readonly areSendersFine?: boolean;
  /** The handlers that no process has. `destination` is set if this one has the handler, but for other events. */
  readonly missing: readonly { readonly lane: string; readonly destination: string | null; readonly waiting: number }[];
}

/**
 * Counts the pending deliveries of each channel, across all processes. If a count fails, the channel is left out
 * instead of reporting an old value.
 *
 * @internal
 */
@Injectable()
export class QueueCounter implements BeforeApplicationShutdown {
  private readonly logger = new DeliveriesLogger();
  private readonly loop = new Loop(() => this.pass());
  private readonly pendingText: string;
  private readonly counts = new Map<string, PendingCount>();
  /** By channel; empty if the query failed. */
  receivers: ReadonlyMap<string, ReceiverCount> = new Map();
  /** In seconds; `undefined` if the query failed. */
  oldestTransaction: number | undefined;
  /** `undefined` if the query failed. */
  troubles: Troubles | undefined;
  /** Without its `rows`, `stuck` and `blocked` of the receivers are unknown. @internal */
  stuck: StuckCount = { channels: [], rows: undefined };
  /** Empty if the query failed. @internal */
  handlers: readonly HandlerCount[] = [];
  /** Called after each count that has found handlers. @internal */
  onHandlers: (() => void) | undefined;
  /** The last one that could be read, so that alerts about the database name their queue. @internal */
  identity: QueueIdentity | undefined;
  /** Runs after each count. Readiness doesn't wait for it. @internal */
  follower: Pick<Loop, 'runOnce' | 'isStopped'> | undefined;
  private countedAt = -Infinity;
  private identifiedAt = -Infinity;
  private failing = false;
  private wasRead = false;
  /** Readiness also counts, and needs less. */
  private hasMetrics = false;

  constructor(
    private readonly database: OwnDatabase,
    private readonly channels: ChannelRegistry,
    private readonly queue: Queue,
  ) {
    const { schema } = queue;
    this.pendingText = `SELECT * FROM (${pendingSql(schema)}) counted CROSS JOIN (${overdueSql(schema)}) late
 CROSS JOIN (SELECT (${workloadSql(schema, '$1')})::float8 AS due) due`;
  }

  /**
   * Counts now and then every 30 seconds. With a longer `pollInterval`, only while the counts are read, so that an idle
   * database can sleep.
   */
  start(): void {
    this.hasMetrics = true;
    const onlyIf = (): boolean => {
      const { wasRead } = this;
      this.wasRead = false;
      return wasRead || this.queue.options.pollInterval <= countInterval;
    };
    this.loop.start(this.queue, 'count', countInterval, { onlyIf });
    if (this.countedAt === -Infinity) void this.runOnce();
  }

  async beforeApplicationShutdown(): Promise<void> {
    await this.loop.stop();
  }

  /** Counts by channel, without channels whose last count failed. */
  get latest(): ReadonlyMap<string, PendingCount> {
    this.wasRead = true;
    const known = new Set(this.channels.names());
    // Remove channels that were closed.
    for (const channel of this.counts.keys()) if (!known.has(channel)) this.counts.delete(channel);
    return this.counts;
  }

  /** Whether the last pass counted every channel. */
  get isComplete(): boolean {
    return !this.failing && this.countedAt > -Infinity;
  }

  /** Counts again if the last count is older than `maxAge` ms. */
  async atMost(maxAge: number): Promise<ReadonlyMap<string, PendingCount>> {
    if (this.loop.runOnce.running || performance.now() - this.countedAt > maxAge) await this.loop.runOnce();
    return this.latest;
  }

  /** Counts all channels. A call during a pass waits for that pass. */
  async runOnce(): Promise<void> {
    await this.loop.runOnce();
    await this.follower?.runOnce.running;
  }

  private async pass(): Promise<void> {
    if (this.loop.isStopped) return;
    const known = this.channels.names();
    const found: Found = { counts: new Map() };
    await readInParts(this.database, this.parts(known, found), countDeadline).catch((error: unknown) => {
      found.failed = error;
    });
    if (this.loop.isStopped) return;
    const { counts, server, gauges, stuck, handlers = [], failed } = found;
    this.counts.clear();
    for (const [channel, count] of counts) this.counts.set(channel, count);
    this.oldestTransaction = server?.age;
    this.handlers = handlers;
    if (handlers.length > 0) this.onHandlers?.();
    this.stuck = { channels: withPending(counts), rows: stuck };
    this.receivers = new Map(
      gauges?.channels.map(({ channel, ...count }) => [channel, { ...count, ...stuckIn(channel, stuck ?? []) }]),
    );
    this.troubles = gauges && {
      senders: gauges.senders,
      areSendersFine: gauges.areSendersFine,
      missing: await this.missingHandlers(),
    };
    this.countedAt = performance.now();
    this.report(failed);
    if (this.follower?.isStopped === false) void this.follower.runOnce();
  }

  private parts(channels: readonly string[], found: Found): Part[] {
    const { schema } = this.queue;
    const countOf = (channel: string): Part => ({
      read: async (run) => this.loop.isStopped || found.counts.set(channel, await this.count(run, channel)),
      onError: (error) => {
        // After an outage, don't try the remaining channels.
        if (isAway(error)) throw error;
        found.failed = error;
      },
    });
    const detail = (read: Part['read']): Part => ({
      read: async (run) => this.loop.isStopped || found.failed !== undefined || read(run),
      onError: (error) => {
        if (isAway(error)) throw error;
      },
    });
    const forMetrics = (read: Part['read']): Part[] => (this.hasMetrics ? [detail(read)] : []);
    return [
      ...forMetrics((run) => this.identify(run)),
      ...channels.map(countOf),
      detail(async (run) => {
        [found.server] = await run<ServerRow>(oldestTransactionSql(schema), [`${schema}.webhook_senders`]);
        [found.gauges] = await run<GaugesRow>(gaugesSql(schema, found.server!.hasSenders), [channels]);
      }),
      detail(async (run) => {
        const some = withPending(found.counts);
        found.stuck = some.length === 0 ? [] : await readInBulk<StuckRow>(run, stuckSql(schema), [some]);
      }),
      ...forMetrics(async (run) => {
        if (found.server?.hasHandlers) found.handlers = await run<HandlerCount>(handlerGaugesSql(schema));
      }),
    ];
  }

  private async identify(run: WorkerStatement): Promise<void> {
    if (performance.now() - this.identifiedAt < identityInterval) return;
    this.identity = await readQueueIdentity(run, this.queue.schema);
    this.identifiedAt = performance.now();
  }

  private async count(run: WorkerStatement, channel: string): Promise<PendingCount> {
    const [row] = await run<CountRow>(this.pendingText, [channel]);
    const { pending, oldest, overdue, pauses, lanes, due } = row!;
    return {
      pending,
      oldest: Math.max(0, oldest ?? 0),
      overdue: Math.max(0, overdue ?? 0),
      paused: pauses > 0,
      pausedLanes: lanes,
      due,
    };
  }

  /** Readiness names them if deliveries of handlers are overdue. */
  private async missingHandlers(): Promise<Troubles['missing']> {
    if (!(this.counts.get(handlersChannel)?.overdue > 60)) return [];
    const all = await this.database.read((run) => readMismatches(run, this.queue.schema)).catch(() => []);
    const known = this.channels.get(handlersChannel)?.lanes;
    return all
      .filter(({ kind, channel }) => kind === 'missing_handler' && channel === handlersChannel)
      .map(({ handler, destination, waiting }) => ({
        lane: handler!,
        destination: known?.has(handler!) ? destination! : null,
        waiting: waiting!,
      }));
  }

  /** Logs only the first of several failed passes. */
  private report(failed: unknown): void {
    if (failed !== undefined && !this.failing) {
      this.logger.warn(`Pending deliveries could not be counted (${codeOf(failed)}), so their gauges are missing.`);
    }
    this.failing = failed !== undefined;
  }
}

const withPending = (counts: Found['counts']): string[] =>
  [...counts].filter(([, { pending }]) => pending > 0).map(([channel]) => channel);

/** Whether the gauges count these stuck deliveries. */
export const needsAttention = ({ isLeftover, isPaused }: StuckRow): boolean => !isLeftover && !isPaused;

function stuckIn(channel: string, all: readonly StuckRow[]): Pick<ReceiverCount, 'stuck' | 'blocked'> {
  const rows = all.filter((row) => row.channel === channel && needsAttention(row));
  return {
    stuck: rows.reduce((sum, row) => sum + row.waiting + row.blocking, 0),
    blocked: rows.reduce((sum, row) => sum + row.blocked, 0),
  };
}

/** What a pass has read so far. */
interface Found {
  readonly counts: Map<string, PendingCount>;
  server?: ServerRow | undefined;
  gauges?: GaugesRow | undefined;
  stuck?: readonly StuckRow[];
  handlers?: readonly HandlerCount[];
  failed?: unknown;
}

interface ServerRow {
  readonly age: number;
  readonly hasSenders: boolean;
  readonly hasHandlers: boolean;
}

interface GaugesRow extends Required<Pick<Troubles, 'senders' | 'areSendersFine'>> {
  readonly channels: readonly (Omit<ReceiverCount, 'stuck' | 'blocked'> & { readonly channel: string })[];
}

interface CountRow {
  readonly pending: number;
  readonly oldest: number | null;
  readonly overdue: number | null;
  readonly pauses: number;
  readonly lanes: number;
  readonly due: number;
}

// After a timeout, other channels may still be countable.
const isAway = (error: unknown): boolean => isOutage(error) && !(error instanceof RequestTimeoutError);
