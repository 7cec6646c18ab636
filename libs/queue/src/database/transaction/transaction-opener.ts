import { Injectable } from '@nestjs/common';
import type { TransactionHandle } from '../clients/adapter';
import type { Isolation } from '../clients/application-pool';
import { Queue } from '../queue';
import { AdoptedTransaction } from './adopted-transaction';
import type { TransactionOptions } from './application-transactions';
import type { CallSite } from './call-sites';
import { PoolGuard } from './pool-guard';
import { nestedStillOpenError } from './refusals';
import { Scope } from './scope';
import { StatementTracker } from './statements';
import { TransactionFinder } from './transaction-finder';

/** A callback that runs in a transaction. */
export type Work<T> = (tx: TransactionHandle) => Promise<T>;

/** Opens the module's transactions with the application's database client, and gives each a {@link Scope}. */
@Injectable()
export class TransactionOpener {
  private readonly poolGuard: PoolGuard | undefined;

  constructor(
    private readonly queue: Queue,
    private readonly finder: TransactionFinder,
  ) {
    this.poolGuard = queue.applicationPool && new PoolGuard(queue.applicationPool, finder);
  }

  /** Runs `work` in a new transaction that its calls can join, and returns its result after the commit. */
  run<T>(work: Work<T>, options: TransactionOptions = {}): Promise<T> {
    return this.open((_, scope) => this.surroundAndCheck(scope, work), options);
  }

  /**
   * Opens a new transaction, and returns the result of `work` after the commit. Calls join the transaction only inside
   * {@link surround}, so `work` can run the module's own statements before and after that.
   */
  async open<T>(work: (tx: TransactionHandle, scope: Scope) => Promise<T>, options: TransactionOptions): Promise<T> {
    let latestScope: Scope | undefined;
    const endLatestScope = (isKept: boolean): void => {
      latestScope?.end(isKept);
      latestScope?.statements.stop();
    };
    const inTransaction = async (tx: TransactionHandle): Promise<T> => {
      // The option `transaction` may run this again.
      endLatestScope(false);
      const scope = new Scope(this.finder, await StatementTracker.start(tx, this.finder.warnings));
      latestScope = scope;
      return await this.runOutermost(scope, () => work(tx, scope));
    };
    try {
      const result = await Scope.leave(() => this.begin(inTransaction, options), this.finder);
      endLatestScope(true);
      return result;
    } catch (error) {
      endLatestScope(false);
      throw error;
    }
  }

  /** Runs code of the application with a new transaction as its surrounding one. */
  surround<T>(scope: Scope, work: Work<T>): Promise<T> {
    return scope.runTransactionCallback(() => this.shareWithPackages(scope, work));
  }

  /** Like {@link surround}, but rejects if the code has caught a statement's error, which prevents the commit. */
  async surroundAndCheck<T>(scope: Scope, work: Work<T>): Promise<T> {
    const result = await this.surround(scope, work);
    await scope.statements.requireIntact();
    return result;
  }

  /** Runs `work` in a savepoint of an adopted transaction, whose statements are tracked only for that time. */
  async runInAdopted<T>(
    adopted: AdoptedTransaction,
    work: Work<T>,
    isolation: Isolation | undefined,
    site: CallSite,
  ): Promise<T> {
    this.installHooks();
    const statements = await StatementTracker.start(adopted.tx, this.finder.warnings);
    const hasLeftNestedOpen = statements.client.nesting?.();
    // This scope stands in for the adopted transaction. It is closed, because work that outlives the savepoint has to
    // join `adopted` again, and wait for its turn there.
    const standIn = new Scope(this.finder, statements);
    standIn.isOpen = false;
    const inSavepoint = (): Promise<T> =>
      this.shareWithPackages(this.finder.scope!, work, AdoptedTransaction.of(this.queue.transactionSource));
    try {
      return await standIn.join(inSavepoint, isolation, site);
    } finally {
      adopted.fatalError ??= hasLeftNestedOpen?.() ? nestedStillOpenError() : standIn.fatalError;
      standIn.end(true);
      statements.stop();
    }
  }

  /** Runs `work` in a new transaction, which a package for `@Transactional()` opens if it can. */
  private async begin<T>(work: Work<T>, options: TransactionOptions): Promise<T> {
    const { queue, finder } = this;
    this.installHooks();
    // A package would wait for the full pool, and can't be given the reserve.
    const needsReserve = options.mayUseReserve && queue.applicationPool?.isFull;
    const mayUsePackage = finder.joins && !queue.options.transaction && !needsReserve;
    for (const adapter of mayUsePackage ? finder.packages : []) {
      const opened = adapter.open(work, options);
      if (opened) return await opened;
    }
    return await queue.transaction(work, options);
  }

  /** Runs everything between BEGIN and COMMIT. A failure ends the scope at once, before the client rolls back. */
  private async runOutermost<T>(scope: Scope, work: () => Promise<T>): Promise<T> {
    const hasLeftNestedOpen = scope.statements.client.nesting?.();
    try {
      // A package or the option `transaction` may have used `dataSource.transaction`, whose rules don't apply here.
      const result = await AdoptedTransaction.leave(work, this.queue.transactionSource);
      if (hasLeftNestedOpen?.()) throw nestedStillOpenError();
      return result;
    } catch (error) {
      scope.end(false);
      // This also makes the client roll back the whole transaction, and not only the nested one.
      hasLeftNestedOpen?.();
      throw error;
    }
  }

  /** Runs `work` in the contexts in which the packages hand out the scope's transaction. */
  private shareWithPackages<T>(scope: Scope, work: Work<T>, adopted?: AdoptedTransaction): Promise<T> {
    const contexts = this.finder.packages.flatMap((adapter) => adapter.share(scope, adopted) ?? []);
    scope.statements.isShared = contexts.length > 0;
    if (contexts.length === 0) return work(scope.tx);
    return contexts.reduceRight(
      (inner, inContext) => () => inContext(inner),
      async () => await work(scope.tx),
    )();
  }

  /** Lets the module check the statements of the application's pool, and prepares the packages. */
  private installHooks(): void {
    this.poolGuard?.install();
    if (this.finder.joins) for (const adapter of this.finder.packages) adapter.prepare?.();
  }
}
