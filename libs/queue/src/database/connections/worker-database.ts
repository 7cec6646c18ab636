import type { OnApplicationShutdown } from '@nestjs/common';
import type { ClientBase, PoolConfig, QueryConfig } from 'pg';
import { defaultSchema } from '../../../../../migrations/deliveries/apply';
import { DeliveriesLogger } from '../../../../options/src';
import { Obstacles } from './obstacles';
import { inOwnContext } from '../../core/process/own-context';
import { isOutage } from './connection-errors';
import { connectTimeoutMsOf } from './connect-timeout';
import { ConnectionPool } from './connection-pool';
import { extractUrlOptions } from './connection-url';
import { directSessionConfig, isFromPooler } from './direct-sessions';
import { type OutageCause, outageCauseOf } from './outage-causes';
import { PooledStatements } from './pooled-statements';
import { connectStatementName, Shortages } from './shortages';
import { type Sql, type SqlQuery, type SqlRunner, type SqlValues, toQuery } from './named-sql';
import { textResults } from './type-parsers';
import { transactionSettingsSql } from './worker-settings';

/**
 * How long a worker waits for a statement by default. This is longer than any statement of a healthy worker takes, and
 * far shorter than the lease, so that a frozen connection is dropped in time.
 */
const queryTimeoutMs = 10_000;

/** How long PostgreSQL may work on a statement, in ms: a little less than the worker waits for it. */
const serverTimeoutMs = ({ query_timeout = queryTimeoutMs }: PoolConfig): number => Math.ceil(query_timeout * 0.9);

/**
 * How long after the start of an outage successful statements don't end it. A server that stops or crashes ends its
 * processes one after the other, so some may still answer.
 */
const outageSettleTimeMs = 100;

/**
 * A small connection pool for the workers, so that claims and outcomes don't wait when the application has used up its
 * own pool, and workers don't take connections from it.
 *
 * Each statement is its own transaction, and is prepared once per connection. After a failed statement the connection
 * is closed, because a statement that timed out may still be running on it.
 */
export class WorkerDatabase implements OnApplicationShutdown {
  /** Tracks whether PostgreSQL refuses the workers' statements for lack of a resource, such as disk space. */
  readonly shortages: Shortages;
  private readonly logger = new DeliveriesLogger();
  private pool: ConnectionPool;
  /** Runs the statements once a pooler has been detected. Undefined on direct connections. */
  private pooled: PooledStatements | undefined;
  /** The pool from before the pooler was detected, while statements are still running on it. */
  private previousPool: ConnectionPool | undefined;
  /** The number of running statements that were sent before a pooler was detected. Their pool must stay open. */
  private runningDirectStatements = 0;
  /** The current outage: why PostgreSQL can't be reached. Undefined if it can. */
  private outage: OutageCause | undefined;
  /** When the last outage began, changed its cause or ended, by `performance.now()`. */
  private outageChangedAt = -Infinity;
  /** Set by the first call of {@link close}. Resolves when the pool has closed. */
  private ended: Promise<void> | undefined;

  constructor(
    private readonly config: PoolConfig,
    readonly obstacles = new Obstacles(),
    /** The schema of statements with named parameters, quoted for SQL. */
    private readonly schema: string = defaultSchema,
  ) {
    this.shortages = new Shortages(obstacles);
    const onReadOnly = (client: ClientBase): void => this.pool.distrust(client);
    this.pool = this.createPool(directSessionConfig(extractUrlOptions(config), serverTimeoutMs(config), onReadOnly));
  }

  /** Whether a connection is open, and there is no outage or shortage. Idle connections close between rare polls. */
  get isConnected(): boolean {
    return this.outage === undefined && this.shortages.isEmpty && this.pool.hasConnection;
  }

  /** Whether the pool is large enough that one statement can hang without stopping the claims. */
  get hasSeveralConnections(): boolean {
    return this.config.max !== 1;
  }

  /** Whether a statement has revealed a pooler, in any mode. */
  get isPooled(): boolean {
    return this.pooled !== undefined;
  }

  /** A sentence on what would make statements behind the pooler as cheap as direct ones. Undefined if they are. */
  get poolerAdvice(): string | undefined {
    return this.pooled?.advice;
  }

  /**
   * Runs one statement and returns its rows. It also reports the start and the end of an outage or a shortage.
   *
   * @param name name of the prepared statement, different for each text
   * @param options.mayRepeat whether it is harmless to run twice. It then gets another connection if an idle one has
   *   died
   * @throws the driver's error
   */
  async query<Row extends object, Name extends string = never>(
    name: string,
    sql: Sql<Name>,
    values: SqlValues<Name>,
    { mayRepeat = false } = {},
  ): Promise<Row[]> {
    // A wrong name throws here, where it is not taken for an outage.
    const query = toQuery(this.schema, sql, values);
    return this.withOutageReporting(name, () => this.run<Row>(name, query, mayRepeat));
  }

  /** Runs a read that is not part of sending. Unlike with {@link query}, a failure is not reported as an outage. */
  readQuietly<Row extends object, Name extends string = never>(
    name: string,
    sql: Sql<Name>,
    values: SqlValues<Name>,
  ): Promise<Row[]> {
    return inOwnContext(() => this.run<Row>(name, toQuery(this.schema, sql, values), true));
  }

  /**
   * Runs several statements in one READ COMMITTED transaction on one connection, each planned with its values.
   *
   * @param options.deadline timeout of each statement, in ms
   * @param options.signal closes the connection when it aborts, which rolls the transaction back
   * @throws any error thrown by `work`, after the rollback
   */
  async transaction<T>(
    work: (run: SqlRunner) => Promise<T>,
    { deadline, signal }: { deadline: number; signal: AbortSignal },
  ): Promise<T> {
    signal.throwIfAborted();
    return this.withOutageReporting(
      'transaction',
      async () => {
        const client = await this.withPoolerFallback(() =>
          this.pool.begin({ select: () => transactionSettingsSql, signal }),
        );
        let released = false;
        const release = (broken: boolean): void => {
          if (released) return;
          released = true;
          client.release(broken);
        };
        const onAbort = (): void => release(true);
        signal.addEventListener('abort', onAbort, { once: true });
        const run: SqlRunner = async (sql, given) => {
          const { text, values } = toQuery(this.schema, sql, given);
          const statement: QueryConfig & { query_timeout: number } = { text, values, query_timeout: deadline };
          return (await client.query(statement)).rows;
        };
        try {
          const result = await work(run);
          await run('COMMIT');
          release(false);
          return result;
        } catch (error) {
          release(true);
          throw error;
        } finally {
          signal.removeEventListener('abort', onAbort);
        }
      },
      signal,
    );
  }

  /** Sends a statement without waiting, for a process that is exiting; see {@link ConnectionPool.sendAtExit}. */
  sendAtExit(text: string): void {
    this.pool.sendAtExit(text);
  }

  /** Runs one statement, directly or through the pooler, and returns its rows. It reports no outage. */
  private run<Row extends object>(name: string, { text, values }: SqlQuery, mayRepeat: boolean): Promise<Row[]> {
    return this.withPoolerFallback(async () =>
      (this.pooled ?? this.pool).query<Row & Record<string, unknown>>({ name, text, values }, mayRepeat),
    ).then(takeRows);
  }

  /** Creates a connection pool from the workers' defaults, the configured options and these overrides. */
  private createPool(config: PoolConfig): ConnectionPool {
    const poolConfig: PoolConfig = {
      connectionTimeoutMillis: connectTimeoutMsOf(this.config),
      // A new connection has to plan the claims again, which costs as much as dozens of deliveries.
      idleTimeoutMillis: 60_000,
      query_timeout: queryTimeoutMs,
      application_name: 'nest-deliveries',
      ...this.config,
      ...config,
      ...textResults,
      allowExitOnIdle: false,
    };
    return new ConnectionPool(poolConfig, () => this.shortages.succeeded(connectStatementName, performance.now()));
  }

  /** Runs `work`. If its error reveals a pooler, switches to statements that work behind one, and runs it again. */
  private async withPoolerFallback<T>(work: () => Promise<T>): Promise<T> {
    if (this.pooled) return work();
    this.runningDirectStatements += 1;
    const first = work().finally(() => {
      this.runningDirectStatements -= 1;
      this.closePreviousPoolIfIdle();
    });
    try {
      return await first;
    } catch (error) {
      if (this.ended || !isFromPooler(error)) throw error;
      // Only the first of several concurrent statements switches.
      if (!this.pooled) this.switchToPooler();
      return work();
    }
  }

  /**
   * Closes the pool from before the pooler was detected, once its last statement has ended. If it closed earlier, a
   * statement that was still waiting for a connection would wait forever.
   */
  private closePreviousPoolIfIdle(): void {
    if (!this.previousPool || this.runningDirectStatements > 0) return;
    void this.previousPool.end();
    this.previousPool = undefined;
  }

  /** Switches to a new pool without session settings, and to statements that work behind a pooler. */
  private switchToPooler(): void {
    this.previousPool = this.pool;
    // With this option, `pg` would send a query before the previous one is answered, which makes some poolers hang.
    this.pool = this.createPool({ pipeline: false });
    this.pooled = new PooledStatements(this.pool, serverTimeoutMs(this.config));
    this.closePreviousPoolIfIdle();
    this.logger.log('PostgreSQL is behind a pooler, so workers send their settings with each statement.');
  }

  /** Closes the pool. Nest calls this after the hooks in which workers write their last outcomes and clean-up ends. */
  onApplicationShutdown(): Promise<void> {
    return this.close();
  }

  /** Closes the workers' connections. Further calls return the same promise. */
  close(): Promise<void> {
    this.ended ??= this.pool.end();
    return this.ended;
  }

  /**
   * Runs `work`, and reports the start and the end of an outage or a shortage, once each. The result of a statement
   * that was sent before the last change is ignored, because it says nothing about the current state.
   */
  private async withOutageReporting<T>(statement: string, work: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    const sentAt = performance.now();
    try {
      const result = await inOwnContext(work);
      this.endOutage(sentAt);
      this.shortages.succeeded(statement, sentAt);
      return result;
    } catch (error) {
      if (this.shortages.refused(statement, error)) throw error;
      // If PostgreSQL refuses a statement, it is available.
      if (!isOutage(error)) this.endOutage(sentAt);
      else if (sentAt > this.outageChangedAt && !signal?.aborted) this.reportOutage(error);
      throw error;
    }
  }

  /** Ends the current outage because PostgreSQL has answered, unless the statement was sent too early to prove that. */
  private endOutage(sentAt: number): void {
    if (!this.outage || sentAt <= this.outageChangedAt + outageSettleTimeMs) return;
    this.setOutage(undefined);
    this.obstacles.clear('database');
  }

  /** Reports that PostgreSQL can't be reached, unless an outage with the same cause is already reported. */
  private reportOutage(error: unknown): void {
    const { cause, obstacle } = outageCauseOf(error);
    // Report an outage once, although its error codes change while a server stops and starts.
    if (cause === this.outage) return;
    this.setOutage(cause);
    this.obstacles.report('database', { ...obstacle, solved: 'PostgreSQL responds again. Workers continue.' });
  }

  /** Records the cause of the current outage, or undefined at its end, and the time of this change. */
  private setOutage(cause: OutageCause | undefined): void {
    this.outage = cause;
    this.outageChangedAt = performance.now();
  }
}

/** A {@link SqlRunner} that takes only text. Applications see this type in `CleanUpBatch`, so it must not change. */
export type WorkerStatement = <Row extends object>(text: string, values?: unknown[]) => Promise<Row[]>;

/** Moves the rows out of a result, because `pg` keeps the result in memory until the next full garbage collection. */
const takeRows = <Row>({ rows }: { rows: Row[] }): Row[] => rows.splice(0);
