import type { OnApplicationShutdown } from '@nestjs/common';
import type { PoolClient, PoolConfig, QueryConfig } from 'pg';
import { DatabaseUnreachableError, RequestTimeoutError } from '../errors';
import { isError, propertyOf } from '../process/thrown';
import { passwordProblemOf } from './missing-password';
import { obstacleInWords } from './obstacles';
import { localSettings, type Settings } from './session-settings';
import { tlsProblemOf } from './tls-errors';
import { textResults } from './type-parsers';
import { codeOf, isOutage } from './connection-errors';
import { ConnectionPool } from './connection-pool';
import type { WorkerStatement } from './worker-database';

/** Timeout of a read on the server, in ms. */
const readTimeout = 3_000;
/** How much later than the server's timeout the client gives up, in ms. A frozen connection never reports that timeout. */
const silence = 2_000;
/** How long a transaction with a timeout may at least pause between two statements, in ms. */
const shortestIdle = 5_000;
/** Timeout for a free connection, in ms. */
const connectTimeout = 5_000;

/**
 * Reads follow the order of an index and stop early. With poor statistics, the planner may prefer a sequential or
 * bitmap scan, whose cost grows with the table. Parallel workers and JIT compilation take longer to start than these
 * reads take.
 */
const readOnly: Settings = {
  transaction_read_only: 'on',
  enable_seqscan: 'off',
  enable_bitmapscan: 'off',
  enable_indexscan: 'on',
  max_parallel_workers_per_gather: '0',
  jit: 'off',
};

/**
 * A column that keeps the server from ending the idle connection, which would fail a statement that is sent at that
 * moment. A pooler makes up process ids, so its shared sessions are left alone.
 */
export const stayConnected = (client: object): string =>
  `CASE WHEN pg_backend_pid() = ${Number(propertyOf(client, 'processID')) || 0} THEN set_config('idle_session_timeout', '0', false) END`;

/**
 * The connections for everything that the module reads and writes apart from sending: operations, metrics, health
 * checks, migrations, and the tables of other libraries. They are opened when needed, so that these neither wait for
 * the pools of the application and the workers, nor take connections from them.
 */
export class OwnDatabase implements OnApplicationShutdown {
  private readonly pool: ConnectionPool;

  /** @param options.name shown in `pg_stat_activity` */
  constructor(connection: PoolConfig, { max, name }: { readonly max: number; readonly name: string }) {
    this.pool = new ConnectionPool({
      application_name: name,
      idleTimeoutMillis: 60_000,
      ...connection,
      max,
      connectionTimeoutMillis: connectTimeout,
      ...textResults,
      allowExitOnIdle: true,
    });
  }

  /** Reads rows with one statement; see {@link read}. */
  rows<Row extends object>(text: string, values: unknown[] = [], timeout = readTimeout): Promise<Row[]> {
    return this.read((run) => run<Row>(text, values), timeout);
  }

  /**
   * Runs statements in a read-only transaction, with settings for reads that follow an index.
   *
   * @param timeout of each statement, in ms
   * @throws RequestTimeoutError; DatabaseUnreachableError if there is no response at all
   */
  read<T>(work: (run: WorkerStatement) => Promise<T>, timeout = readTimeout): Promise<T> {
    return this.run(readOnly, timeout, work);
  }

  /**
   * Runs statements in a READ COMMITTED transaction.
   *
   * @param timeout of each statement and of the pauses between them, in ms; 0 for none
   * @throws RequestTimeoutError; DatabaseUnreachableError if there is no response at all
   */
  transaction<T>(work: (run: WorkerStatement) => Promise<T>, timeout = 0): Promise<T> {
    // If this process is frozen or cut off, others wait for its locks, such as those of ordering keys.
    const idle = { idle_in_transaction_session_timeout: String(Math.max(timeout, shortestIdle)) };
    return this.run(timeout > 0 ? idle : {}, timeout, work);
  }

  /** Runs after the hooks that stop the users of this pool. */
  onApplicationShutdown(): Promise<void> {
    return this.pool.end();
  }

  private async run<T>(settings: Settings, timeout: number, work: (run: WorkerStatement) => Promise<T>): Promise<T> {
    const limit = timeout > 0 ? timeout + silence : undefined;
    const select = (client: PoolClient): string =>
      `${localSettings({ ...settings, statement_timeout: String(timeout) })}, ${stayConnected(client)}`;
    const client = await this.pool.begin({ select, timeout: limit }).catch((error: unknown) => {
      const password = passwordProblemOf(error);
      if (password) throw new Error(obstacleInWords(password), { cause: error });
      const tls = tlsProblemOf(error);
      // The driver's message names no setting. The error keeps its class and its code.
      if (tls && isError(error)) error.message = `${error.message}. ${obstacleInWords(tls)}`;
      throw explained(error, timeout);
    });
    let usable = true;
    const run: WorkerStatement = async <Row extends object>(text: string, values: unknown[] = []): Promise<Row[]> => {
      try {
        return (
          await client.query<Row & Record<string, unknown>>({ text, values, query_timeout: limit } as QueryConfig)
        ).rows;
      } catch (error) {
        // After a timeout, the statement may still be running.
        usable &&= !isOutage(error);
        throw explained(error, timeout);
      }
    };
    try {
      const result = await work(run);
      await run('COMMIT');
      return result;
    } catch (error) {
      if (usable) await run('ROLLBACK').catch(() => undefined);
      throw error;
    } finally {
      client.release(!usable);
    }
  }
}

/** Replaces timeouts by an error that says what to do. Those of the driver have no code. */
function explained(error: unknown, timeout: number): unknown {
  // 57014: query_canceled
  if (codeOf(error) === '57014') return new RequestTimeoutError(timeout, { cause: error });
  const isSilence = isError(error) && propertyOf(error, 'code') === undefined && error.message.includes('timeout');
  if (!isSilence) return error;
  const limit = error.message.startsWith('Query') ? timeout + silence : connectTimeout;
  const message = `PostgreSQL did not respond within ${limit / 1_000} s. Try again when it does.`;
  return new DatabaseUnreachableError(message, { cause: error });
}
