import type { PoolClient } from 'pg';
import type { PreparedStatement } from '../database/host-connection';
import type { LateWork } from './waiting';
import type { Gate, Watch } from './watch';

export type Client =
  | 'typeorm'
  | 'prisma'
  | 'drizzle'
  | 'kysely'
  | 'knex'
  | 'mikroorm'
  | 'sequelize'
  | 'postgres.js'
  | 'pg'
  | 'other';

/**
 * All that the module knows about a database client. `Handle` lists the members that the adapter uses. A parameter
 * `given` may be an object of any client, and methods only read its properties: `in` and `instanceof` fail for proxies,
 * and if the application has two copies of a client.
 */
export interface ClientAdapter<Handle = any> {
  readonly name: Client;
  /** For errors: what was passed if it is not in a transaction, and what to pass instead. */
  readonly advice: { readonly passed: string; readonly instead: string };
  readonly errors?: ClientErrors;
  /** Whether it belongs to this client, as a transaction, a pool or a root client. */
  recognizes(given: Partial<Handle>): boolean;
  /** @returns undefined for a pool or a root client */
  open(tx: Handle, opening: Opening<Handle>): ClientTransaction | undefined;
  /** For a client with several handles for one transaction: the `connection` that they share, even after its end. */
  connectionBehind?(given: Partial<Handle>): object | undefined;
  /** The properties that `connectionBehind` reads. A handle that refuses all use after a rollback still allows these. */
  readonly probed?: readonly (string | symbol)[];
  /**
   * What a root client shares with its transactions, and with no other one. A `TransactionHost` borrows only
   * transactions with its marks.
   */
  marksOf?(given: Partial<Handle>): readonly unknown[] | undefined;
  /**
   * The options with which a `TransactionHost` of this client opens the module's transactions; undefined if it
   * shouldn't.
   *
   * @param timeout in ms
   */
  hostOptions?(given: Partial<Handle>, timeout: number): object | undefined;
  /** Whether the application can commit this `connection` of a transaction with its method `commit`. */
  hasCommitMethod?(given: Partial<Handle>): boolean;
  /**
   * Whether the call that opened this transaction resolves as soon as the callback commits or rolls back, while the
   * callback still runs.
   */
  resolvesEarly?(given: Partial<Handle>): boolean;
}

/** An error doesn't say which client has thrown it, so it is compared with those of all. */
export interface ClientErrors {
  /** The client has refused a statement, because the transaction has ended. */
  readonly ended?: ErrorSigns;
  /** Its pool had no connection in time. */
  readonly poolTimeout?: ErrorSigns;
  /** For an error that has the SQLSTATE of PostgreSQL neither as its `code` nor as that of its `cause`. */
  readonly hasSqlState?: (error: unknown, state: string) => boolean;
}

/** One of these is enough. Most errors of clients have no code, or share it with others. */
export interface ErrorSigns {
  readonly code?: string;
  readonly name?: RegExp;
  readonly message?: RegExp;
}

export interface Opening<Handle> {
  /** The same transaction behind the proxy of its {@link Watch}, if it has one. */
  readonly watched: Handle;
  /** For a client that wraps another one. */
  readonly clientOf: (inner: TransactionHandle) => ClientTransaction;
}

export const has = <Handle>(given: Handle, method: keyof Handle): boolean => typeof given[method] === 'function';

/**
 * The caller's open transaction, whichever client opened it.
 *
 * @internal
 */
export interface OpenTransaction {
  readonly client: Client;
  /** The same object for all calls in this transaction. */
  readonly connection: object;
  /**
   * The same object for many transactions, all of one database, such as a part of their pool. Anything else if none is
   * known.
   */
  readonly origin?: unknown;
  /**
   * Runs a statement in the transaction.
   *
   * @param values as text. Cast each one in the statement (`$1::text::uuid`), because clients encode other types
   *   differently
   * @param name prepares the statement, with clients that can
   */
  query<Row extends object>(text: string, values: readonly (string | null)[], name?: string): Promise<Row[]>;
  /** The connection of `pg` that it runs on, if the client shows it. */
  pgClient?(): Promise<PoolClient | undefined>;
  /** Its connection of `pg`, if it has no `pgClient`. Statements can be sent on it, but only the client may close it. */
  lentConnection?(): Promise<PoolClient>;
  /**
   * Like `query` with a name, but sends the statement in the tick of the call.
   *
   * @param statement a SELECT of one row that ends with its columns
   */
  atOnce?<Row extends object>(statement: PreparedStatement, values: readonly (string | null)[]): Promise<Row[]>;
}

/**
 * What one transaction of a client can do. The rules in `transaction/` ask for these abilities instead of the client's
 * name.
 */
export interface ClientTransaction extends OpenTransaction {
  /**
   * Shows its statements to the gate.
   *
   * @param handle what the application would get
   */
  watch(gate: Gate, handle: object): Watch | Promise<Watch>;
  /**
   * Its handle refuses statements after the transaction. Others would send them on a connection that is back in the
   * pool.
   */
  readonly refusesLate?: boolean;
  /** Whether the application has ended the transaction itself. */
  hasEnded?(): boolean;
  /**
   * For a client that keeps changes in memory. The returned function restores it after a rollback, and tells whether it
   * could.
   */
  markMemory?(depth: number): (mayHaveWritten: boolean) => Promise<boolean>;
  /**
   * For a client whose commit and rollback end only the innermost nested transaction. The returned function makes it
   * forget those that were opened since, and tells whether there were any.
   */
  nesting?(): () => boolean;
  /** The client copes if the server closes its connection. A `pgClient` implies that. */
  readonly survivesTermination?: boolean;
  /**
   * For a client whose `query` doesn't tell how many rows a statement without `RETURNING` has changed.
   *
   * @returns that number
   */
  execute?(text: string, values: readonly unknown[]): Promise<number>;
  /**
   * For a client whose transactions a `TransactionHost` can borrow. It copies the host's root client, so that it waits
   * before it takes a connection. The copy opens transactions as the original does, so an operation with several
   * statements stays atomic.
   */
  waitingCopy?: ((root: any, late: LateWork) => object) | undefined;
}

// A union of shapes, not of the clients' own types, because most applications have only one of these packages. The
// members that must be missing are those of pools and root clients. A method with `never` parameters accepts any
// method.
type Method = (...given: never[]) => unknown;

/**
 * A transaction of the application: the object that its database client provides for it. Supported are TypeORM, Prisma,
 * Drizzle, Kysely, Knex, MikroORM, Sequelize, `pg` and Postgres.js. For other clients, pass an object with `query(text,
 * values)`, which resolves to `{ rows }`.
 */
export type TransactionHandle =
  | { readonly getRepository: Method; readonly transaction: Method; readonly createQueryRunner?: never } // TypeORM's EntityManager
  | { readonly startTransaction: Method; readonly isTransactionActive: boolean } // TypeORM's QueryRunner
  | { readonly $queryRawUnsafe: Method; readonly $connect?: never } // Prisma
  | { readonly execute: Method; readonly rollback: Method; readonly transaction: Method } // Drizzle
  | { readonly executeQuery: Method; readonly isTransaction: true } // Kysely
  | { readonly raw: unknown; readonly isCompleted: Method } // Knex
  | { readonly getTransactionContext: Method; readonly isInTransaction: Method } // MikroORM
  | { readonly afterCommit: Method; readonly LOCK: unknown } // Sequelize
  | { readonly unsafe: Method; readonly savepoint: Method } // Postgres.js
  | {
      query(text: string, values: never[]): Promise<{ readonly rows: readonly object[] }>;
      readonly totalCount?: never;
      readonly createQueryRunner?: never;
    }; // pg and others
