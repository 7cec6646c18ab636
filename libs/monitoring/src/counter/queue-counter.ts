import { type BeforeApplicationShutdown, Injectable } from '@nestjs/common';
import { DeliveriesLogger } from '../../../options/src';
import {
  ChannelRegistry,
  codeOf,
  everyChannel,
  handlersChannel,
  isPauseInForce,
  isOutage,
  Loop,
  OwnDatabase,
  Queue,
  readMismatches,
  RequestTimeoutError,
  type SqlRunner,
} from '../../../queue/src';
import { type Backlog, Backlogs } from '../backlog/backlog';
import { backlogSql } from '../backlog/backlog.sql';
import { latestOnlyWorkloadSql } from '../backlog/due.sql';
import { gaugesSql } from './gauges.sql';
import { type HandlerCount, readHandlerCounts } from './handler-counts';
import { overdueSql } from '../backlog/overdue.sql';
import { type QueueIdentity, readQueueIdentity } from './queue-identity';
import { type Part, readInBulk, readInSteps } from './reading';
import { mayReadSenders, type SenderTrouble } from '../receivers/senders.sql';
import { type StuckCount, type StuckRow, stuckSql } from '../backlog/stuck.sql';

/** A query for the {@link CountRow} of a channel, which is an SQL expression. */
const channelCountSql = (schema: string, channel: string): string => `
WITH total AS MATERIALIZED (${backlogSql(schema, channel)})
SELECT total.backlog,
       (${overdueSql(schema, channel)}) AS overdue,
       (SELECT count(*)::float8 FROM (${latestOnlyWorkloadSql(schema, channel)}) d
         WHERE (total.backlog->>'hasLatestOnly')::boolean) AS "dueLatestOnly",
       (SELECT count(*)::float8 FROM ${schema}.delivery_pauses p
         WHERE p.channel IN (${channel}, '${everyChannel}') AND p.lane = '' AND ${isPauseInForce}) AS pauses,
       (SELECT count(*)::float8
          FROM (SELECT p.lane FROM ${schema}.delivery_pauses p
                 WHERE p.channel = ${channel} AND p.lane <> '' AND ${isPauseInForce}
                 UNION
                SELECT l.lane FROM ${schema}.delivery_lanes l
                 WHERE l.channel = ${channel} AND l.held_until > now() AND l.reason <> 'postponed') paused) AS lanes
  FROM total`;

/** A query for the {@link CountRow} of each of several channels. $1 channels */
const channelCountsSql = (schema: string): string => `
SELECT counts.*
  FROM unnest($1::text[]) AS given (name)
 CROSS JOIN LATERAL (${channelCountSql(schema, 'given.name')}) counts`;

/**
 * A query for the age of the oldest transaction in this database that may hold back vacuum, including prepared
 * transactions. Without the role `pg_read_all_stats`, only transactions of the same role are visible. It also returns
 * whether the inbox's senders may be read, and whether the queue has handlers. $1 the name of the table of senders
 */
const oldestTransactionSql = (schema: string): string => `
SELECT coalesce(extract(epoch FROM clock_timestamp() - least(
         (SELECT min(xact_start) FROM pg_stat_activity
           WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()
             AND (backend_xid IS NOT NULL OR backend_xmin IS NOT NULL)),
         (SELECT min(prepared) FROM pg_prepared_xacts WHERE database = current_database()))), 0)::float8 AS age,
       ${mayReadSenders('$1')} AS "hasSenders",
       ${schema}.stored_handlers() <> '[]' AS "hasHandlers"`;

/** How often each replica counts the pending deliveries, in ms. */
export const countIntervalMs = 30_000;
/** The timeout of each statement that counts deliveries. Counting a million rows takes far less. */
const countTimeoutMs = 5_000;
/**
 * How often the queue's identity is read again. A database can move while processes run, and they must agree on the new
 * identity before an alert fires.
 */
const identityRefreshMs = 50_000;

/**
 * Counts of the pending deliveries of a channel, across all processes.
 *
 * @internal
 */
export interface PendingCount {
  readonly pending: number;
  /** Seconds since the oldest pending delivery was created or last retried by an operator; 0 if none is pending. */
  readonly oldest: number;
  /** Seconds for which a delivery has been due without being claimed by a worker, or 0. */
  readonly overdue: number;
  /** Whether the whole channel is paused. */
  readonly paused: boolean;
  /** Number of paused lanes. */
  readonly pausedLanes: number;
  /** Deliveries whose time has come, also running and paused ones, without blocked ones and those of lanes on hold. */
  readonly due: number;
}

/** The gauges of a channel's receivers, without paused ones and those that have failed for more than a day. */
export interface ReceiverCount {
  /** Receivers that accept nothing. */
  readonly failing: number;
  /** Receivers with an attempt in the last hour. */
  readonly active: number;
  /** The longest time for which one of the receivers has been failing, in seconds, or 0. */
  readonly longest: number;
  /** Deliveries that wait for failing receivers. */
  readonly waiting: number;
  /** Deliveries that keep failing. It includes those of receivers that have failed for more than a day. */
  readonly stuck: number;
  /** Deliveries that wait behind the stuck ones. */
  readonly blocked: number;
  /** Whether the channel has paused itself. */
  readonly cannotSend: boolean;
}

/**
 * The problems that belong to no channel of this process: failing inbox senders, and missing handlers.
 *
 * @internal
 */
export interface Troubles {
  readonly senders: readonly Pick<SenderTrouble, 'source' | 'reason'>[];
  /** Whether no sender is even suspected of failing. */
  readonly areSendersFine?: boolean;
  /** The handlers that no process has. `destination` is set if this process has the handler, but for other events. */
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
  private readonly loop = new Loop(() => this.countAll());
  /** The query for one channel's pending, overdue and due deliveries. */
  private readonly channelCountSql: string;
  /** The result of the last count, by channel. */
  private readonly counts = new Map<string, PendingCount>();
  /** The gauges of each channel's receivers. The map is empty if the query failed. */
  receivers: ReadonlyMap<string, ReceiverCount> = new Map();
  /** The age of the database's oldest transaction in seconds, or `undefined` if the query failed. */
  oldestTransaction: number | undefined;
  /** The failing inbox senders and missing handlers of the last count, or `undefined` if the query failed. */
  troubles: Troubles | undefined;
  /**
   * The stuck deliveries of the last count. Without its `rows`, `stuck` and `blocked` of the receivers are unknown.
   *
   * @internal
   */
  stuck: StuckCount = { channels: [], rows: undefined };
  /**
   * The backlogs of the last count, from which the gauge of the first line takes its numbers too.
   *
   * @internal
   */
  backlogs: Backlogs = new Backlogs();
  /**
   * The gauges of each handler from the last count. The list is empty if the query failed.
   *
   * @internal
   */
  handlers: readonly HandlerCount[] = [];
  /**
   * The queue's database name and id, for `deliveries_queue_info`. A failed read keeps the last value, so that alerts
   * about the database name their queue.
   *
   * @internal
   */
  identity: QueueIdentity | undefined;
  /**
   * A background task that runs after each count. Readiness doesn't wait for it.
   *
   * @internal
   */
  follower: Pick<Loop, 'runOnce' | 'isStopped'> | undefined;
  /**
   * Stores the backlogs of each count for the charts. Readiness doesn't wait for it.
   *
   * @internal
   */
  storeBacklogs: ((backlogs: readonly Backlog[]) => Promise<void>) | undefined;
  /** The last call of `storeBacklogs`. */
  private storing: Promise<void> | undefined;
  /** The `performance.now()` at which the last count ended. */
  private countedAt = -Infinity;
  /** The `performance.now()` at which the queue's identity was last read. */
  private identityReadAt = -Infinity;
  /** Whether the last count failed for at least one channel. */
  private lastCountFailed = false;
  /** Whether the counts were read since the last scheduled count was due. If not, an idle process may skip the next. */
  private wasRead = false;
  /** Whether metrics are on. Without them, only readiness triggers counts, and it needs fewer queries. */
  private hasMetrics = false;

  constructor(
    private readonly database: OwnDatabase,
    private readonly channels: ChannelRegistry,
    private readonly queue: Queue,
  ) {
    this.channelCountSql = channelCountSql(queue.schema, '$1');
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
      return wasRead || this.queue.options.pollInterval <= countIntervalMs;
    };
    this.loop.start(this.queue, 'count', countIntervalMs, { onlyIf });
    if (this.countedAt === -Infinity) void this.runOnce();
  }

  /** Stops the periodic count, and waits for one that is running. */
  async beforeApplicationShutdown(): Promise<void> {
    await this.loop.stop();
  }

  /** The last counts of pending deliveries by channel, without channels whose count failed. */
  get latest(): ReadonlyMap<string, PendingCount> {
    this.wasRead = true;
    const known = new Set(this.channels.names());
    // Remove channels that were closed.
    for (const channel of this.counts.keys()) if (!known.has(channel)) this.counts.delete(channel);
    return this.counts;
  }

  /** Whether the last pass counted every channel. */
  get isComplete(): boolean {
    return !this.lastCountFailed && this.countedAt > -Infinity;
  }

  /** Returns the counts by channel, after counting again if the last count is older than `maxAge` ms. */
  async atMost(maxAge: number): Promise<ReadonlyMap<string, PendingCount>> {
    if (this.loop.runOnce.running || performance.now() - this.countedAt > maxAge) await this.loop.runOnce();
    return this.latest;
  }

  /** Counts all channels. A call during a pass waits for that pass. */
  async runOnce(): Promise<void> {
    await this.loop.runOnce();
    await this.follower?.runOnce.running;
    await this.storing;
  }

  /** Counts once, and replaces the values that metrics and readiness read. */
  private async countAll(): Promise<void> {
    if (this.loop.isStopped) return;
    const known = this.channels.names();
    const found: CountResults = { counts: new Map(), backlogs: new Backlogs() };
    await readInSteps(this.database, this.countSteps(known, found), countTimeoutMs).catch((error: unknown) => {
      found.failed = error;
    });
    if (this.loop.isStopped) return;
    const { counts, backlogs, server, gauges, stuck, handlers = [], failed } = found;
    this.counts.clear();
    for (const channel of known) if (counts.has(channel)) this.counts.set(channel, counts.get(channel)!);
    this.oldestTransaction = server?.age;
    this.backlogs = backlogs;
    this.handlers = handlers;
    this.stuck = { channels: channelsWithPending(counts), rows: stuck };
    this.receivers = new Map(
      gauges?.channels.map(({ channel, failingLanes, ...count }) => {
        const waiting = failingLanes.reduce((sum, lane) => sum + (backlogs.ofLane(channel, lane)?.waiting ?? 0), 0);
        return [channel, { ...count, waiting, ...sumStuck(channel, stuck ?? []) }];
      }),
    );
    this.troubles = gauges && {
      senders: gauges.senders,
      areSendersFine: gauges.areSendersFine,
      missing: await this.missingHandlers(),
    };
    this.countedAt = performance.now();
    this.recordFailure(failed);
    if (this.hasMetrics) this.storing = this.storeBacklogs?.(backlogs.all());
    if (this.follower?.isStopped === false) void this.follower.runOnce();
  }

  /**
   * Returns the steps of one count, which write their results to `found`. Details are skipped once a channel has
   * failed.
   */
  private countSteps(channels: readonly string[], found: CountResults): Part[] {
    const { schema } = this.queue;
    const channelStep = (channel: string): Part => ({
      read: async (run) => {
        if (this.loop.isStopped || found.counts.has(channel)) return;
        addCounts(found, await run<CountRow>(this.channelCountSql, [channel]));
      },
      onError: (error) => {
        // After an outage, don't try the remaining channels.
        if (isDatabaseDown(error)) throw error;
        found.failed = error;
      },
    });
    const detailStep = (read: Part['read']): Part => ({
      read: async (run) => this.loop.isStopped || found.failed !== undefined || read(run),
      onError: (error) => {
        if (isDatabaseDown(error)) throw error;
      },
    });
    const forMetrics = (read: Part['read']): Part[] => (this.hasMetrics ? [detailStep(read)] : []);
    return [
      ...forMetrics((run) => this.refreshIdentity(run)),
      // Channels that were empty share a statement. The others get one each, so that a timeout leaves out only one.
      detailStep(async (run) => {
        const empty = channels.filter((channel) => this.counts.get(channel)?.pending === 0);
        if (empty.length > 1) addCounts(found, await run<CountRow>(channelCountsSql(schema), [empty]));
      }),
      ...channels.map(channelStep),
      detailStep(async (run) => {
        const [server] = await run<ServerRow>(oldestTransactionSql(schema), [`${schema}.webhook_senders`]);
        found.server = server;
        [found.gauges] = await run<GaugesRow>(gaugesSql(schema, server!.hasSenders), [channels]);
      }),
      detailStep(async (run) => {
        const busyChannels = channelsWithPending(found.counts);
        found.stuck =
          busyChannels.length === 0 ? [] : await readInBulk<StuckRow>(run, stuckSql(schema), [busyChannels]);
      }),
      ...forMetrics(async (run) => {
        if (found.server?.hasHandlers) found.handlers = await readHandlerCounts(run, schema, found.backlogs);
      }),
    ];
  }

  /** Reads the queue's database name and id for `deliveries_queue_info`, unless they were read recently. */
  private async refreshIdentity(run: SqlRunner): Promise<void> {
    if (performance.now() - this.identityReadAt < identityRefreshMs) return;
    this.identity = await readQueueIdentity(run, this.queue.schema);
    this.identityReadAt = performance.now();
  }

  /**
   * Finds the handlers that no process has, for readiness to name. It only looks if a handler's delivery is a minute
   * overdue.
   */
  private async missingHandlers(): Promise<Troubles['missing']> {
    if ((this.counts.get(handlersChannel)?.overdue ?? 0) <= 60) return [];
    const all = await this.database.read((run) => readMismatches(run, this.queue.schema)).catch(() => []);
    const known = this.channels.get(handlersChannel)?.lanes;
    return all
      .filter(({ kind, channel }) => kind === 'missing_handler' && channel === handlersChannel)
      .map(({ handler, destination, waiting }) => {
        const lane = handler!;
        return { lane, destination: known?.has(lane) ? destination! : null, waiting: waiting! };
      });
  }

  /** Records whether a count failed, and logs a warning for the first failure in a row. */
  private recordFailure(failed: unknown): void {
    if (failed !== undefined && !this.lastCountFailed) {
      this.logger.warn(`Pending deliveries could not be counted (${codeOf(failed)}), so their gauges are missing.`);
    }
    this.lastCountFailed = failed !== undefined;
  }
}

/** Adds the counts of some channels to the results. */
function addCounts(found: CountResults, rows: readonly CountRow[]): void {
  for (const { backlog, overdue, pauses, lanes, dueLatestOnly } of rows) {
    const overdueSeconds = Math.max(0, overdue ?? 0);
    found.backlogs.add([{ ...backlog, overdueSeconds }]);
    found.counts.set(backlog.channel, {
      pending: backlog.pending,
      oldest: backlog.ageSeconds,
      overdue: overdueSeconds,
      paused: pauses > 0,
      pausedLanes: lanes,
      due: Math.max(0, backlog.dueWithoutLatestOnly + dueLatestOnly),
    });
  }
}

/** Returns the names of the channels that have pending deliveries. */
const channelsWithPending = (counts: CountResults['counts']): string[] =>
  [...counts].filter(([, { pending }]) => pending > 0).map(([channel]) => channel);

/** Whether the gauges count these stuck deliveries. */
export const needsAttention = ({ isLeftover, isPaused }: StuckRow): boolean => !isLeftover && !isPaused;

/** Adds up a channel's stuck deliveries and those that they block, for the gauges. */
function sumStuck(channel: string, all: readonly StuckRow[]): Pick<ReceiverCount, 'stuck' | 'blocked'> {
  const rows = all.filter((row) => row.channel === channel && needsAttention(row));
  return {
    stuck: rows.reduce((sum, row) => sum + row.waiting + row.blocking, 0),
    blocked: rows.reduce((sum, row) => sum + row.blocked, 0),
  };
}

/** The results that the steps of one count have read so far. */
interface CountResults {
  readonly counts: Map<string, PendingCount>;
  readonly backlogs: Backlogs;
  server?: ServerRow | undefined;
  gauges?: GaugesRow | undefined;
  stuck?: readonly StuckRow[];
  handlers?: readonly HandlerCount[];
  failed?: unknown;
}

/** The row of {@link oldestTransactionSql}. `age` is that of the oldest transaction, in seconds. */
interface ServerRow {
  readonly age: number;
  readonly hasSenders: boolean;
  readonly hasHandlers: boolean;
}

/** The row of {@link gaugesSql}: the receivers of each channel, and the failing inbox senders. */
interface GaugesRow extends Required<Pick<Troubles, 'senders' | 'areSendersFine'>> {
  readonly channels: readonly (Omit<ReceiverCount, 'waiting' | 'stuck' | 'blocked'> & {
    readonly channel: string;
    readonly failingLanes: readonly string[];
  })[];
}

/** The row with one channel's counts. `overdue` is in seconds, and `lanes` counts paused lanes. */
interface CountRow {
  readonly backlog: Backlog;
  readonly overdue: number | null;
  readonly pauses: number;
  readonly lanes: number;
  readonly dueLatestOnly: number;
}

/** Whether an error shows that the database is down. A timeout doesn't, since other channels may still be countable. */
const isDatabaseDown = (error: unknown): boolean => isOutage(error) && !(error instanceof RequestTimeoutError);
