import type { ApplicationPool } from '../clients/application-pool';
import { isCacheWrite, isScopeAwaiting } from './awaiting-callers';
import { afterCommit } from './late-work';
import { callSite } from './call-sites';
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
    if (connection === scope.statements.client.connection) {
      // The client would send the statement after the ROLLBACK, where it would commit by itself.
      if (scope.statements.isClosed && isRolledBack(scope)) throw rolledBackError();
      return undefined;
    }
    if (this.isStrayWrite(scope, sql)) {
      this.withRefusedWrite.add(scope.root);
      throw otherConnectionError(callSite(statementFrames));
    }
    return this.isLateWork(scope, connection) ? admitLateWork(scope) : undefined;
  }

  /**
   * Whether a statement on another connection is a write that belongs in the scope's transaction. The checks that read
   * the call stack come last, because they cost the most.
   */
  private isStrayWrite(scope: Scope, sql: string): boolean {
    // A refusal ends the callback, which then no longer awaits the other items of a `Promise.all`. Those are refused too.
    const followsRefusal = this.withRefusedWrite.has(scope.root);
    if (!scope.isOpen && !followsRefusal) return false;
    if (!this.expectsWritesIn(scope) || !isWrite(sql)) return false;

    const hasLeftScope = !this.finder.isIn(scope);
    if (hasLeftScope) return false;

    // A write that the callback doesn't await may be independent work, such as a listener.
    const isPartOfCallback = followsRefusal || isScopeAwaiting();
    // The client fills its query cache during a read, which is no mistake of the application.
    return isPartOfCallback && !isCacheWrite();
  }

  /** Whether `nestedTransactions` is `join`, and the scope's transaction belongs to the same client as the pool. */
  private expectsWritesIn(scope: Scope): boolean {
    return this.finder.joins && scope.statements.client.client === this.pool.client;
  }

  /** Whether a package has sent this statement to the pool, because the scope's transaction takes no more work. */
  private isLateWork(scope: Scope, connection: object): boolean {
    if (!scope.statements.isClosed) return false;
    const { joins, packages } = this.finder;
    if (!joins || !packages.some(({ fallsBackToPool }) => fallsBackToPool)) return false;
    // Another transaction that is under way must reach its end, or its connection would return to the pool inside it.
    return !this.pool.followed(connection)?.isInTransaction;
  }
}

/** Whether the scope's writes count as undone. A failed COMMIT counts as a rollback. */
const isRolledBack = (scope: Scope): boolean => scope.isRolledBack || scope.statements.hasFailedToEnd;

/**
 * Lets late work run only after a commit, and returns what it has to wait for.
 *
 * @throws TransactionRequiredError after a rollback
 */
function admitLateWork(scope: Scope): Promise<void> | undefined {
  if (isRolledBack(scope)) throw rolledBackError();
  return scope.statements.isEnding ? afterCommit(scope) : undefined;
}
