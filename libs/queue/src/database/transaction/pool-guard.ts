import type { ApplicationPool } from '../clients/application-pool';
import { isCacheWrite, isScopeAwaiting } from './awaiting-callers';
import { afterCommit } from './late-work';
import { callSite } from './misuse-warnings';
import { otherConnectionError, rolledBackError } from './refusals';
import type { Scope } from './scope';
import type { TransactionFinder } from './transaction-finder';
import { isWrite } from './writes';

/** How many frames lead from the check of a statement, through the database client, to the application's code. */
const statementFrames = 80;

/**
 * Checks the statements that code in one of the module's transactions sends through the application's pool. It refuses
 * a write that misses the transaction, and work that outlives a rollback.
 */
export class PoolGuard {
  /** The outermost scopes of the transactions in which a write on another connection has been refused. */
  private readonly withRefusedWrite = new WeakSet<Scope>();

  constructor(
    private readonly pool: ApplicationPool,
    private readonly finder: TransactionFinder,
  ) {}

  /** Installs the check. Call this before each transaction, because the pool may have been initialized again. */
  install(): void {
    this.pool.checkStatements((connection, sql) => this.check(connection, sql));
  }

  /**
   * Checks a statement, and returns what it has to wait for.
   *
   * @throws TransactionRequiredError if it must not run
   */
  private check(connection: object, sql: string): Promise<void> | undefined {
    const { scope } = this.finder;
    if (!scope) return undefined;
    const { statements } = scope;
    const isRolledBack = scope.isRolledBack || statements.hasFailedToEnd;
    if (connection === statements.client.connection) {
      // The client would send the statement after the ROLLBACK, where it would commit by itself.
      if (statements.isClosed && isRolledBack) throw rolledBackError();
      return undefined;
    }
    this.refuseStrayWrite(scope, sql);
    if (!statements.isClosed || !this.isLateWork(connection)) return undefined;
    if (isRolledBack) throw rolledBackError();
    return statements.isEnding ? afterCommit(scope) : undefined;
  }

  /**
   * Refuses a write on another connection if the scope's callback awaits it. All later ones of that transaction are
   * refused too, because the error ends the callback, which then no longer awaits the other items of a `Promise.all`.
   */
  private refuseStrayWrite(scope: Scope, sql: string): void {
    const hasRefused = this.withRefusedWrite.has(scope.root);
    if (!scope.isOpen && !hasRefused) return;
    if (!this.finder.joins || scope.statements.client.client !== this.pool.client) return;
    if (!isWrite(sql) || !this.finder.isIn(scope)) return;
    if (!(hasRefused || isScopeAwaiting()) || isCacheWrite()) return;
    this.withRefusedWrite.add(scope.root);
    throw otherConnectionError(callSite(statementFrames));
  }

  /** Whether a package has sent this statement to the pool, because the scope's transaction takes no more work. */
  private isLateWork(connection: object): boolean {
    const { joins, packages } = this.finder;
    if (!joins || !packages.some(({ fallsBackToPool }) => fallsBackToPool)) return false;
    // Another transaction that is under way must reach its end, or its connection would return to the pool inside it.
    return !this.pool.followed(connection)?.isInTransaction;
  }
}
