import type { PoolClient } from 'pg';
import type { Client, TransactionHandle } from './adapter';

/** The isolation levels of PostgreSQL, as TypeORM spells them. */
export type Isolation = 'READ COMMITTED' | 'REPEATABLE READ' | 'SERIALIZABLE';

/** The application's own pool, if the module is configured with one. Today, that is always a `DataSource` of TypeORM. */
export interface ApplicationPool {
  readonly client: Client;
  /**
   * @param onConnection called before the transaction begins
   * @returns the result of `work`, after the commit
   */
  transaction<T>(
    work: (tx: TransactionHandle) => Promise<T>,
    isolation: Isolation,
    onConnection?: (client: PoolClient) => void,
  ): Promise<T>;
  /** Lends a connection outside any transaction. */
  withConnection<T>(work: (client: PoolClient) => Promise<T>): Promise<T>;
  /**
   * Undefined for a handle of another client or pool, and for a transaction that began before the module was
   * initialized.
   */
  followed(tx: unknown): FollowedConnection | undefined;
  /**
   * Calls `listener` when code asks for a connection to the primary, even if none is free.
   *
   * @returns the function that ends this
   */
  onCheckout(listener: () => void): () => void;
  /**
   * Call before each transaction, with the same `check`, because the application may have initialized the pool again.
   *
   * @param check runs before each statement on a `connection`, and rejects if that must not run
   */
  checkStatements(check: (connection: object) => Promise<void> | undefined): void;
}

/**
 * A connection whose client reports each BEGIN, SAVEPOINT and COMMIT. Calls on it need no token, which saves a
 * statement.
 */
export interface FollowedConnection {
  readonly isInTransaction: boolean;
  /** @throws TransactionRequiredError if no transaction is open */
  beginCall(): FollowedCall;
  /** Sets or removes what runs before each COMMIT, which isn't sent if that rejects. */
  beforeCommit(work: (() => Promise<void>) | undefined): void;
}

/** A call such as `record`, in the transaction and savepoint that were open when it began. */
export interface FollowedCall {
  /** As in `OpenTransaction`. */
  readonly connection: object;
  /** What channels get. */
  readonly handle: TransactionHandle;
  /** Its transaction or savepoint is the innermost one, and is not about to end. */
  readonly isCurrent: boolean;
  /** Set it with the first statement. A new savepoint then waits for the call. */
  hasBegun: boolean;
  connect(): Promise<PoolClient>;
  /** Makes a commit wait until `running` has succeeded or failed. */
  delayCommit(running: Promise<unknown>): void;
}
