import {
  type ClientBase,
  Pool,
  type PoolClient,
  type PoolConfig,
  type QueryConfig,
  type QueryResult,
  type QueryResultRow,
} from 'pg';
import { withTimeout } from '../../../utils/src';
import { DeliveriesLogger } from '../process/deliveries-logger';
import { inOwnContext } from '../process/own-context';
import { propertyOf } from '../process/thrown';
import { withoutNewTraces } from '../process/tracing';
import { codeOf, guardConnections, isConnectionLost } from './connection-errors';
import { OwnClient } from './own-client';

/** How long a shutdown waits for connections to close, in ms. A frozen connection never closes. */
const closePatience = 1_000;
/**
 * How long a connection that has been idle may take to answer `BEGIN`, in ms. If it was only slow, that costs a new
 * connection.
 */
const idlePatience = 2_000;

/** How a transaction begins. */
interface Opening {
  /** Default: `READ COMMITTED`. */
  readonly isolation?: string;
  /** The columns of a `SELECT` that is sent together with `BEGIN`. */
  readonly select?: (client: PoolClient) => string;
  /** How long a new connection may take to answer, in ms. Default: the pool's `query_timeout`. */
  readonly timeout?: number | undefined;
  /** Ends the wait for the answer. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Every pool of the module. A failover or a firewall affects all connections at once. So if one turns out to be dead,
 * silent or read-only, the pool replaces all that are open, and runs the statement once more if that is safe.
 */
export class ConnectionPool {
  private readonly logger = new DeliveriesLogger();
  private readonly pool: Pool;
  /** The connections that were opened since the last fault. */
  private trusted = new WeakSet<ClientBase>();
  private readonly used = new WeakSet<ClientBase>();
  private readonly connections = new Set<ClientBase>();
  private ended: Promise<void> | undefined;

  constructor(config: PoolConfig, onConnect?: () => void) {
    // By default, the operating system waits two hours before it probes a connection on which a statement hangs.
    this.pool = new Pool({ Client: OwnClient, keepAlive: true, keepAliveInitialDelayMillis: 10_000, ...config });
    guardConnections(this.pool);
    this.pool.on('connect', (client) => this.trusted.add(client));
    this.pool.on('connect', (client) => this.connections.add(client));
    if (onConnect) this.pool.on('connect', onConnect);
    this.pool.on('remove', (client) => this.connections.delete(client));
    // Without this listener, an error on an idle connection would end the process.
    this.pool.on('error', (error) =>
      this.logger.debug(`An idle connection of "${config.application_name}" was lost: ${codeOf(error)}.`),
    );
  }

  /**
   * Begins a transaction. The caller ends it, and releases the connection. If new connections are read-only too, it
   * gets one of them.
   *
   * @throws the driver's error
   */
  async begin(opening: Opening = {}, mayRepeat = true): Promise<PoolClient> {
    const { isolation = 'READ COMMITTED', select, timeout, signal } = opening;
    const { client, wasIdle } = await this.take();
    const repeats = mayRepeat && wasIdle;
    // Unlike SELECT, SHOW takes no snapshot.
    const text = `BEGIN ISOLATION LEVEL ${isolation}; SHOW transaction_read_only${select ? `; SELECT ${select(client)}` : ''}`;
    const cutOff = (): void => cut(client);
    signal?.addEventListener('abort', cutOff, { once: true });
    try {
      signal?.throwIfAborted();
      const statement = { text, query_timeout: repeats ? idlePatience : timeout } as QueryConfig;
      const [, shown] = (await client.query(statement)) as unknown as QueryResult<Record<string, string>>[];
      if (shown!.rows[0]!.transaction_read_only === 'off') return client;
      this.distrust(client);
      if (!repeats) return client;
      client.release(true);
    } catch (error) {
      if (!this.discard(client, error) || !repeats || signal?.aborted) throw error;
    } finally {
      signal?.removeEventListener('abort', cutOff);
    }
    return this.begin(opening, false);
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

  /** Like {@link query}, for a statement that depends on the connection. */
  async use<T>(run: (client: PoolClient) => Promise<T>, mayRepeat: boolean): Promise<T> {
    const { client, wasIdle } = await this.take();
    try {
      const result = await run(client);
      client.release();
      return result;
    } catch (error) {
      if (this.discard(client, error) && mayRepeat && wasIdle) return this.use(run, false);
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
    const all = [...this.connections];
    const client = all.find((each) => propertyOf(each, 'readyForQuery')) ?? all[0];
    (propertyOf(client, 'connection') as { query(text: string): void } | undefined)?.query(text);
  }

  /** Replaces this connection before its next use, and with it all that are open. */
  distrust(client: ClientBase): void {
    if (this.trusted.has(client)) this.trusted = new WeakSet();
  }

  end(): Promise<void> {
    return (this.ended ??= withTimeout(closePatience, this.pool.end()));
  }

  private async take(): Promise<{ client: PoolClient; wasIdle: boolean }> {
    for (;;) {
      // A connection keeps the async context in which it was opened.
      const client = await inOwnContext(() => withoutNewTraces(() => this.pool.connect()));
      const wasIdle = this.used.has(client);
      this.used.add(client);
      if (!wasIdle || this.trusted.has(client)) return { client, wasIdle };
      client.release(true);
      cut(client);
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

/** Closes the socket. The driver would wait for the server to close it, which a silent one never does. */
function cut(client: PoolClient): void {
  (propertyOf(propertyOf(client, 'connection'), 'stream') as { destroy(): void } | undefined)?.destroy();
}
