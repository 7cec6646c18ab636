import {
  type ClientBase,
  Pool,
  type PoolClient,
  type PoolConfig,
  type QueryConfig,
  type QueryResult,
  type QueryResultRow,
} from 'pg';
import { DeliveriesLogger } from '../../../../options/src';
import { withTimeout } from '../../../../utils/src';
import { inOwnContext } from '../../core/process/own-context';
import { propertyOf } from '../../core/thrown/thrown';
import { withoutNewTraces } from '../../core/process/tracing';
import { codeOf, isConnectionLost } from './connection-errors';
import { guardConnections } from './error-listeners';
import { destroySocket, OwnClient } from './own-client';

/** How long a shutdown waits for connections to close. A frozen connection never closes. */
const closeTimeoutMs = 1_000;
/**
 * How long a connection that has been idle may take to answer `BEGIN` before it is replaced. If it was only slow, that
 * costs a new connection.
 */
const idleConnectionTimeoutMs = 2_000;

/** The options for beginning a transaction on a {@link ConnectionPool}. */
interface BeginOptions {
  /** The isolation level, or null for the session's default. Default: `READ COMMITTED`. */
  readonly isolation?: string | null;
  /** Returns the columns of a `SELECT` that is sent together with `BEGIN`, for example to apply settings. */
  readonly select?: (client: PoolClient) => string;
  /** How long a new connection may take to answer, in ms. Default: the pool's `query_timeout`. */
  readonly timeout?: number | undefined;
  /** Aborts the wait for the answer to `BEGIN`, and closes the connection. */
  readonly signal?: AbortSignal | undefined;
}

/** What `pg` returns for the statements that begin a transaction: one result for each. */
type BeginResults = [begin: unknown, show: { rows: [{ transaction_read_only: string }] }];

/**
 * Wraps the `pg` pool behind each of the module's own pools. A failover or a firewall affects all connections at once.
 * So if one turns out to be dead, unresponsive or read-only, the pool replaces all that are open, and runs the
 * statement once more if that is safe.
 */
export class ConnectionPool {
  private readonly logger = new DeliveriesLogger();
  private readonly pool: Pool;
  /** The connections that were opened since the last fault. All others are replaced before their next use. */
  private trustedConnections = new WeakSet<ClientBase>();
  /** The connections that were handed out before, and so may have died while they were idle. */
  private readonly usedConnections = new WeakSet<ClientBase>();
  /** All connections that have opened and have not been removed from the pool. */
  private readonly connections = new Set<ClientBase>();
  /** Set by the first call of {@link end}. Resolves when the pool has closed, or the wait for that has timed out. */
  private ended: Promise<void> | undefined;

  constructor(config: PoolConfig, onConnect?: () => void) {
    // By default, the operating system waits two hours before it checks a connection on which a statement hangs.
    this.pool = new Pool({ Client: OwnClient, keepAlive: true, keepAliveInitialDelayMillis: 10_000, ...config });
    guardConnections(this.pool);
    this.pool.on('connect', (client) => this.trustedConnections.add(client));
    this.pool.on('connect', (client) => this.connections.add(client));
    if (onConnect) this.pool.on('connect', onConnect);
    this.pool.on('remove', (client) => this.connections.delete(client));
    // Without this listener, an error on an idle connection would end the process.
    this.pool.on('error', (error) =>
      this.logger.debug(`An idle connection of "${config.application_name}" was lost: ${codeOf(error)}.`),
    );
  }

  /**
   * Begins a transaction and returns its connection. The caller ends the transaction, and releases the connection. If
   * an idle connection is dead or read-only, this tries a new one, and returns that even if it is read-only too.
   *
   * @throws the driver's error
   */
  async begin(options: BeginOptions = {}, mayRepeat = true): Promise<PoolClient> {
    const { isolation = 'READ COMMITTED', select, timeout, signal } = options;
    const { client, wasIdle } = await this.checkOutConnection();
    const canRetry = mayRepeat && wasIdle;
    const selectStatement = select ? `; SELECT ${select(client)}` : '';
    // Unlike SELECT, SHOW takes no snapshot.
    const text = `BEGIN${isolation ? ` ISOLATION LEVEL ${isolation}` : ''}; SHOW transaction_read_only${selectStatement}`;
    const onAbort = (): void => destroySocket(client);
    signal?.addEventListener('abort', onAbort, { once: true });
    try {
      signal?.throwIfAborted();
      const statement = { text, query_timeout: canRetry ? idleConnectionTimeoutMs : timeout } as QueryConfig;
      const [, showResult] = (await client.query(statement)) as unknown as BeginResults;
      if (showResult.rows[0].transaction_read_only === 'off') return client;
      this.distrust(client);
      if (!canRetry) return client;
      client.release(true);
    } catch (error) {
      const mayWorkOnAnother = this.discard(client, error);
      if (!mayWorkOnAnother || !canRetry || signal?.aborted) throw error;
    } finally {
      signal?.removeEventListener('abort', onAbort);
    }
    return this.begin(options, false);
  }

  /**
   * Runs one statement. If it fails, the connection is closed, because the statement may still be running.
   *
   * @param mayRepeat whether it is harmless to run it twice: a lost connection doesn't tell whether it has run
   * @throws the driver's error
   */
  query<Row extends QueryResultRow>(statement: QueryConfig, mayRepeat: boolean): Promise<QueryResult<Row>> {
    return this.use((client) => client.query<Row>(statement), mayRepeat);
  }

  /** Calls `run` with a connection, for a statement that depends on it. Failures are handled as in {@link query}. */
  async use<T>(run: (client: PoolClient) => Promise<T>, mayRepeat: boolean): Promise<T> {
    const { client, wasIdle } = await this.checkOutConnection();
    try {
      const result = await run(client);
      client.release();
      return result;
    } catch (error) {
      const mayWorkOnAnother = this.discard(client, error);
      if (mayWorkOnAnother && mayRepeat && wasIdle) return this.use(run, false);
      throw error;
    }
  }

  get hasConnection(): boolean {
    // The count includes connections that are still opening, and the set those that are closing.
    return this.pool.totalCount > 0 && this.connections.size > 0;
  }

  /**
   * Writes a statement to a socket in this tick, for a process that is exiting. PostgreSQL runs it although the client
   * is gone. It may get lost, for example if no connection is open.
   */
  sendAtExit(text: string): void {
    const clients = [...this.connections];
    const client = clients.find((candidate) => propertyOf(candidate, 'readyForQuery')) ?? clients[0];
    const connection = propertyOf(client, 'connection') as { query(text: string): void } | undefined;
    connection?.query(text);
  }

  /** Marks this connection as faulty, and with it all that are open. The pool replaces each before its next use. */
  distrust(client: ClientBase): void {
    if (this.trustedConnections.has(client)) this.trustedConnections = new WeakSet();
  }

  /** Closes all connections, and waits for that for a second at most. Further calls return the same promise. */
  end(): Promise<void> {
    this.ended ??= withTimeout(closeTimeoutMs, this.pool.end());
    return this.ended;
  }

  /** Takes a connection from the pool, and closes any idle ones that it meets from before the last fault. */
  private async checkOutConnection(): Promise<{ client: PoolClient; wasIdle: boolean }> {
    for (;;) {
      // A connection keeps the async context in which it was opened.
      const client = await inOwnContext(() => withoutNewTraces(() => this.pool.connect()));
      const wasIdle = this.usedConnections.has(client);
      this.usedConnections.add(client);
      if (!wasIdle || this.trustedConnections.has(client)) return { client, wasIdle };
      client.release(true);
      destroySocket(client);
    }
  }

  /**
   * Closes a connection after an error.
   *
   * @returns whether another connection might have succeeded
   */
  private discard(client: PoolClient, error: unknown): boolean {
    // 25006: read_only_sql_transaction
    const isFault = isConnectionLost(error) || codeOf(error) === '25006';
    if (isFault) this.distrust(client);
    client.release(true);
    return isFault && !this.ended;
  }
}
