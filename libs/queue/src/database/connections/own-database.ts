import type { OnApplicationShutdown } from '@nestjs/common';
import type { PoolClient, PoolConfig, QueryConfig, QueryResult } from 'pg';
import { defaultSchema } from '../../../../../migrations/deliveries/apply';
import { propertyOf } from '../../core/thrown/thrown';
import { type Sql, type SqlRunner, type SqlValues, toQuery } from './named-sql';
import { localSettings, type Settings } from './session-settings';
import { textResults } from './type-parsers';
import { isOutage } from './connection-errors';
import { connectTimeoutMsOf, wakeUpTimeMsOf } from './connect-timeout';
import { ConnectionPool } from './connection-pool';
import { clientTimeoutMarginMs, explainFirstError, explainTimeout } from './explain-errors';

/** The default `statement_timeout` of a read. */
const readTimeoutMs = 3_000;
/** The lower bound of `idle_in_transaction_session_timeout`, the allowed pause between a transaction's statements. */
const minIdleTimeoutMs = 5_000;

/**
 * The settings of statements that look rows up in an index, or follow its order and stop early. With poor statistics,
 * the planner may prefer a sequential or bitmap scan, whose cost grows with the table. Parallel workers and JIT
 * compilation take longer to start than these statements take.
 */
const indexSettings: Settings = {
  enable_seqscan: 'off',
  enable_bitmapscan: 'off',
  enable_indexscan: 'on',
  max_parallel_workers_per_gather: '0',
  jit: 'off',
};

/** The settings of read-only transactions. */
const readSettings: Settings = { transaction_read_only: 'on', ...indexSettings };

/**
 * Returns the setting that limits the pauses of a transaction with a timeout. If this process is frozen or cut off,
 * others wait for its locks, such as those of ordering keys.
 */
const idleSettings = (timeoutMs: number): Settings =>
  timeoutMs > 0 ? { idle_in_transaction_session_timeout: String(Math.max(timeoutMs, minIdleTimeoutMs)) } : {};

/**
 * An SQL column that turns off `idle_session_timeout`. The server would otherwise end the idle connection, and fail a
 * statement that is sent at that moment. A pooler makes up process ids, so its shared sessions are left alone.
 */
export const disableIdleTimeoutSql = (client: object): string =>
  `CASE WHEN pg_backend_pid() = ${Number(propertyOf(client, 'processID')) || 0}
        THEN set_config('idle_session_timeout', '0', false) END`;

/** Returns the SQL columns that apply these settings and a statement timeout to a transaction. */
const settingsSql = (client: PoolClient, settings: Settings, timeoutMs: number): string =>
  `${localSettings({ ...settings, statement_timeout: String(timeoutMs) })}, ${disableIdleTimeoutSql(client)}`;

/**
 * The connection pool for everything that the module reads and writes apart from sending: operations, metrics, health
 * checks, migrations, and the tables of other libraries. Its connections are opened when needed. So this work neither
 * waits for the pools of the application and the workers, nor takes connections from them.
 */
export class OwnDatabase implements OnApplicationShutdown {
  /** How much longer than by default the user lets a connection take, in ms. */
  readonly wakeUpTimeMs: number;
  /** How long a caller waits for a free or new connection. */
  private readonly connectTimeoutMs: number;
  private readonly pool: ConnectionPool;
  private readonly schema: string;

  /**
   * @param options.name shown in `pg_stat_activity`
   * @param options.schema the schema of statements with named parameters, quoted for SQL
   */
  constructor(
    connection: PoolConfig,
    { max, name, schema = defaultSchema }: { readonly max: number; readonly name: string; readonly schema?: string },
  ) {
    this.schema = schema;
    this.wakeUpTimeMs = wakeUpTimeMsOf(connection);
    this.connectTimeoutMs = connectTimeoutMsOf(connection);
    this.pool = new ConnectionPool({
      application_name: name,
      idleTimeoutMillis: 60_000,
      ...connection,
      max,
      connectionTimeoutMillis: this.connectTimeoutMs,
      ...textResults,
      allowExitOnIdle: true,
    });
  }

  /** Runs one statement in a read-only transaction and returns its rows; see {@link read}. */
  rows<Row extends object, Name extends string = never>(
    sql: Sql<Name>,
    values?: SqlValues<Name>,
    timeout = readTimeoutMs,
  ): Promise<Row[]> {
    return this.read((run) => run<Row, Name>(sql, values), timeout);
  }

  /**
   * Like {@link rows}, but in one round trip instead of three, for polls. The whole transaction is sent as one text, so
   * the statement can't have parameters.
   */
  async poll<Row extends object>(statement: string): Promise<Row[]> {
    const queryMs = readTimeoutMs + clientTimeoutMarginMs + this.wakeUpTimeMs;
    const send = async (client: PoolClient): Promise<Row[]> => {
      const settings = settingsSql(client, readSettings, readTimeoutMs);
      const text = `BEGIN ISOLATION LEVEL READ COMMITTED; SELECT ${settings}; ${statement}; COMMIT`;
      const results = (await client.query({ text, query_timeout: queryMs } as QueryConfig)) as unknown as QueryResult[];
      return results.at(-2)!.rows as Row[];
    };
    return this.pool.use(send, true).catch((error: unknown) => {
      throw explainFirstError(error, { serverMs: readTimeoutMs, queryMs, connectMs: this.connectTimeoutMs });
    });
  }

  /**
   * Runs statements in a read-only transaction, with settings for reads that follow an index.
   *
   * @param timeout of each statement, in ms
   * @throws RequestTimeoutError; DatabaseUnreachableError if there is no response at all
   */
  read<T>(work: (run: SqlRunner) => Promise<T>, timeout = readTimeoutMs): Promise<T> {
    return this.run(readSettings, timeout, work);
  }

  /**
   * Runs statements in a READ COMMITTED transaction.
   *
   * @param timeout of each statement and of the pauses between them, in ms; 0 for none
   * @throws RequestTimeoutError; DatabaseUnreachableError if there is no response at all
   */
  transaction<T>(work: (run: SqlRunner) => Promise<T>, timeout = 0): Promise<T> {
    return this.run(idleSettings(timeout), timeout, work);
  }

  /**
   * Like {@link transaction}, for statements that find all their rows through indexes, such as changes to a batch of
   * deliveries. If the statistics call the table empty, the planner would otherwise compare each of its rows with each
   * id of the batch.
   */
  indexedTransaction<T>(work: (run: SqlRunner) => Promise<T>, timeout: number): Promise<T> {
    return this.run({ ...idleSettings(timeout), ...indexSettings }, timeout, work);
  }

  /** Closes the pool. Nest calls this after the hooks that stop the pool's users. */
  onApplicationShutdown(): Promise<void> {
    return this.pool.end();
  }

  /** Runs `work` in a transaction with these settings and a statement timeout in ms, and commits or rolls back. */
  private async run<T>(settings: Settings, timeout: number, work: (run: SqlRunner) => Promise<T>): Promise<T> {
    const clientTimeoutMs = timeout > 0 ? timeout + clientTimeoutMarginMs : undefined;
    const select = (client: PoolClient): string => settingsSql(client, settings, timeout);
    // A pooler accepts a connection at once, and lets its first statement wait for the server.
    const beginTimeoutMs = clientTimeoutMs && clientTimeoutMs + this.wakeUpTimeMs;
    const client = await this.pool.begin({ select, timeout: beginTimeoutMs }).catch((error: unknown) => {
      throw explainFirstError(error, { serverMs: timeout, queryMs: beginTimeoutMs, connectMs: this.connectTimeoutMs });
    });
    let isReusable = true;
    const run: SqlRunner = async (sql, given) => {
      const { text, values } = toQuery(this.schema, sql, given);
      try {
        const statement = { text, values, query_timeout: clientTimeoutMs } as QueryConfig;
        const result = await client.query(statement);
        return result.rows;
      } catch (error) {
        // After a timeout, the statement may still be running.
        isReusable &&= !isOutage(error);
        throw explainTimeout(error, { serverMs: timeout, queryMs: clientTimeoutMs, connectMs: this.connectTimeoutMs });
      }
    };
    try {
      const result = await work(run);
      await run('COMMIT');
      return result;
    } catch (error) {
      if (isReusable) await run('ROLLBACK').catch(() => undefined);
      throw error;
    } finally {
      client.release(!isReusable);
    }
  }
}
