import { Injectable } from '@nestjs/common';
import { type Channel, ChannelRegistry, type OperatorHooks } from '../channels/registry/channel-registry';
import type { DeliveryChannelOptions } from '../channels/registry/channel.decorator';
import type { CallerTransaction, Transaction } from '../database/transaction/caller-transaction';
import { CallerTransactions } from '../database/transaction/caller-transactions';
import type { FunctionCall } from '../database/transaction/entry-statements';
import { isPoolTimeoutError } from '../database/clients/errors';
import { OwnDatabase } from '../database/connections/own-database';
import { WorkerDatabase } from '../database/connections/worker-database';
import { BuiltInEvents } from '../recording/reactions/built-in-events';
import { Reactions } from '../recording/reactions/reactions';
import type { TransactionHandle } from '../database/clients/adapter';
import { callSite } from '../database/transaction/call-sites';
import { SurroundingTransaction } from '../database/transaction/surrounding-transaction';
import type { ScanPath } from '../core/delivery/row';
import { CommitWatch } from '../database/wake-up/commit-watch';
import { OwnTransaction } from '../database/transaction/own-transaction';
import { DeliveryRecorder } from '../recording/record/delivery-recorder';
import type { RecordedEvent } from '../recording/record/plan';
import type { EventWithRow, RowKind } from '../recording/rows/row-kind';
import { RowRecorder } from '../recording/rows/row-recorder';
import type { QueuedEmailAccess } from '../core/built-in-channels/email-rows';
import { Queue } from '../database/queue';
import type { ChannelRights } from '../database/rights/required-rights';
import { AttemptObserver } from '../workers/attempt/attempt-observer';
import { DeliveryWorkers } from '../workers/worker/delivery-workers';
import type { Sql, SqlValues } from '../database/connections/named-sql';
import { AttemptSeam } from './attempt-seam';
import { LeftChannels } from './left-channels';
import { RuntimeChannel, type RuntimeHandler, RuntimeHandlerAdapter } from './runtime-channel';

/** Replaces the timeout of the workers' pool, because handlers take the driver's error for one of the application's. */
class WorkerPoolTimeoutError extends Error {
  override readonly name = 'WorkerPoolTimeoutError';

  constructor() {
    super("The workers' pool had no free connection in time. Check whether PostgreSQL is slow, or raise poolSize.");
  }
}

/**
 * The internal API through which the package's other libraries reach the queue's tables, connections and channels. It
 * is not for applications.
 */
@Injectable()
export class QueueSeam {
  /** The schema of the queue's tables, quoted for SQL. */
  readonly schema: string;
  /**
   * Whether this process only runs a command. Its tables may not exist yet, so libraries should not read them at
   * startup.
   */
  readonly isCommandProcess: boolean;
  /** Stores the progress of attempts, and answers that come after their timeout. */
  readonly attempts: AttemptSeam;
  /** Lets a library leave a channel to other processes. */
  readonly leftChannels: LeftChannels;
  private readonly rowRecorders = new Map<RowKind, RowRecorder>();

  constructor(
    private readonly registry: ChannelRegistry,
    private readonly recorder: DeliveryRecorder,
    private readonly commits: CommitWatch,
    private readonly workers: DeliveryWorkers,
    private readonly transactions: CallerTransactions,
    private readonly workerDatabase: WorkerDatabase,
    /** The module's connection pool, for libraries with their own tables in the same schema. */
    readonly database: OwnDatabase,
    private readonly queue: Queue,
    private readonly observer: AttemptObserver,
    private readonly surrounding: SurroundingTransaction,
    reactions: Reactions,
    /** Records the events with which a library tells handlers what has happened. */
    readonly builtInEvents: BuiltInEvents,
  ) {
    this.schema = queue.schema;
    this.isCommandProcess = queue.options.passive;
    this.attempts = new AttemptSeam(queue.schema, reactions, this.queryForSend.bind(this));
    this.leftChannels = new LeftChannels(queue, registry, workers, workerDatabase);
  }

  /** Tells whether the tables are production's while this process is not. */
  get environment(): Queue['environment'] {
    return this.queue.environment;
  }

  /** Finds and decrypts queued emails. Undefined unless this process has the keys of `EmailQueue`. */
  get queuedEmails(): QueuedEmailAccess | undefined {
    return this.queue.queuedEmails;
  }

  /** Tells the queue what this process can do with emails, for its reports, operators and the testing kit. */
  registerEmails({ hasTransport, queued }: { hasTransport: boolean; queued: QueuedEmailAccess | undefined }): void {
    this.queue.hasEmailTransport = hasTransport;
    this.queue.queuedEmails = queued;
  }

  /** Records an event together with its row in a library's table; see {@link RowRecorder.record}. */
  recordWithRow(kind: RowKind, prepare: () => EventWithRow): Promise<RecordedEvent> {
    const { queue, recorder, transactions, surrounding, database } = this;
    const rows =
      this.rowRecorders.get(kind) ?? new RowRecorder(kind, queue, recorder, transactions, surrounding, database);
    this.rowRecorders.set(kind, rows);
    return rows.record(prepare);
  }

  /**
   * Creates a separate connection pool, for users of a library whose reads must not delay those of operators. It
   * connects on demand. Provide the result in a module, so that Nest closes it at shutdown.
   *
   * @param name shown in `pg_stat_activity`
   */
  connect(name: string, max: number): OwnDatabase {
    return new OwnDatabase(this.queue.connection, { name: `nest-deliveries ${name}`, max, schema: this.schema });
  }

  /**
   * Runs a statement that sends need, on the connections of the workers.
   *
   * @param name name of the prepared statement, different for each text
   */
  queryForSend<Row extends object, Name extends string = never>(
    name: string,
    sql: Sql<Name>,
    values: SqlValues<Name>,
  ): Promise<Row[]> {
    return this.workerDatabase.query<Row, Name>(name, sql, values).catch((error: unknown) => {
      throw isPoolTimeoutError(error) ? new WorkerPoolTimeoutError() : error;
    });
  }

  /**
   * Runs `work` in the caller's transaction, for rows that a library writes together with its deliveries. Pass the
   * transaction that `work` receives to `enqueue`, so that everything is written in the same savepoint.
   *
   * @throws TransactionRequiredError
   */
  joinTransaction<T>(tx: Transaction, work: (tx: CallerTransaction) => Promise<T>): Promise<T> {
    return this.transactions.join(tx, work);
  }

  /**
   * Runs `work` like {@link joinTransaction}, in the transaction that `recorder.transaction` would join, or else in a
   * new one that can't deadlock the application's pool. `work` must run only the module's statements.
   *
   * @throws TransactionRequiredError
   */
  joinSurrounding<T>(work: (tx: CallerTransaction) => Promise<T>): Promise<T> {
    const { surrounding } = this;
    if (surrounding.wouldJoin) return this.recorder.transaction((tx: Transaction) => this.transactions.join(tx, work));
    const call = { name: 'A call for webhooks', site: callSite() } as const;
    return surrounding.runSeparately(call, work);
  }

  /**
   * Runs `work` in a new transaction of the application's database client, in which channels can run. It has `READ
   * COMMITTED` whatever the application's default is, unless the application's own code opens it.
   */
  applicationTransaction<T>(work: (tx: TransactionHandle) => Promise<T>): Promise<T> {
    return this.surrounding.opener.run(work);
  }

  /**
   * Runs `work` in a new transaction like `database.transaction`, but with a handle that can enqueue deliveries.
   *
   * @param database a pool from {@link connect}
   */
  ownTransaction<T>(database: OwnDatabase, work: (tx: CallerTransaction) => Promise<T>, timeout: number): Promise<T> {
    return OwnTransaction.run(database, work, timeout);
  }

  /**
   * Calls a database function in the caller's transaction, and then runs `work` with its result. See
   * `CallerTransactions.joinWithWrite`.
   */
  callInTransaction<T>(
    tx: Transaction,
    first: FunctionCall,
    work: (answer: string, tx: CallerTransaction) => Promise<T>,
  ): Promise<T> {
    return this.transactions.joinWithWrite(tx, first, work);
  }

  /** Wakes workers after the commit, for deliveries with a lane that a library has inserted with its own SQL. */
  wakeAfterCommit(
    tx: CallerTransaction,
    channel: string,
    count: number,
    path: ScanPath = 'lane',
    event?: string,
  ): void {
    this.commits.note(tx, [{ channel, path, count, events: event === undefined ? undefined : [event] }]);
  }

  /**
   * Runs `check` as soon as the tables are up to date, except in commands. Its error stops the start. Call it in a
   * constructor.
   */
  checkAtStart(check: () => Promise<void>): void {
    this.queue.start.checks.push(check);
  }

  /** Refuses to start or to drain without these rights, if this process sends a channel that needs them. */
  requireRights(rights: ChannelRights): void {
    this.queue.channelRights.push(rights);
  }

  /** Returns the names of this process's channels that match. */
  channelNames(matches: (channel: Channel) => boolean): string[] {
    return this.registry.all().flatMap((channel) => (matches(channel) ? channel.name : []));
  }

  /** Whether this process has workers for the channel. */
  hasWorkers(channel: string): boolean {
    return (this.registry.get(channel)?.workers ?? 0) > 0;
  }

  /**
   * Starts background work after every `onApplicationBootstrap` of the application. The start waits for a promise that
   * `work` returns.
   */
  afterStart(work: () => unknown): void {
    this.queue.start.afterwards(work);
  }

  /** Writes the successes that are waiting for their batch. Call it before storing something that refers to them. */
  writeOutcomes(): Promise<void> {
    return this.workers.writeOutcomes();
  }

  /**
   * Registers `write`, which stores what a library has gathered about attempts. A drain resolves only after it has run.
   * It must not reject.
   */
  afterDrain(write: () => Promise<void>): void {
    this.observer.onFlush(write);
  }

  /** Stores the gathered logs and statistics of attempts now, as the end of a drain does. */
  writeAttemptLogs(): Promise<void> {
    return this.observer.flush();
  }

  /** Describes a library's channel to operators, in a process that doesn't have it. */
  describeAbsent(channel: string, hooks: OperatorHooks): void {
    this.registry.describeAbsent(channel, hooks);
  }

  /**
   * Adds a channel to this process at run time, and starts its workers. Processes that haven't opened the channel leave
   * its deliveries alone.
   *
   * @param options same as for `@DeliveryChannel`. If the module's `run` lists the channels of this process, the
   *   workers of this channel start only if `options.workers` is given.
   * @throws ChannelDefinitionError if the name is taken or malformed; DeliveriesOptionsError
   */
  open<Payload, Recipient>(
    options: DeliveryChannelOptions,
    handler: RuntimeHandler<Payload, Recipient>,
  ): RuntimeChannel {
    const adapter = new RuntimeHandlerAdapter(handler);
    const channel = this.registry.open(options, adapter, handler.constructor.name);
    this.workers.open(channel);
    return new RuntimeChannel(channel, this.registry, this.recorder, this.commits, this.workers);
  }
}
