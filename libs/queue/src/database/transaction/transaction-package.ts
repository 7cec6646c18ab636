import type { TransactionHandle } from '../clients/adapter';
import type { Queue } from '../queue';
import type { AdoptedTransaction } from './adopted-transaction';
import type { TransactionOptions } from './application-transactions';
import type { Scope } from './scope';

/** Runs `work` in another async context. */
export type InContext = <T>(work: () => T) => T;

/**
 * Connects one module with a package for `@Transactional()`. It also exists, and does nothing, if the application
 * doesn't use that package.
 */
export interface TransactionPackage {
  /**
   * Returns the transaction that is current for the package.
   *
   * @param isSeparate whether the caller is `recorder.transaction` in the mode `separate`
   */
  current(isSeparate: boolean): TransactionHandle | undefined;
  /**
   * Returns the transaction that the calling method has joined, for a package that stops handing it out before the
   * commit or rollback.
   */
  withdrawn?(): TransactionHandle | undefined;
  /**
   * Makes each `@Transactional()` method leave the adopted transaction around it, so that its propagation alone decides
   * what its calls join. It is called at the start.
   */
  isolateMethods(): void;
  /** Installs the module's hooks in the package. It is called before each transaction that the package may join. */
  prepare?(): void;
  /**
   * Opens a transaction for the module.
   *
   * @returns the result of `work` after the commit; undefined if this package opens none
   */
  open<T>(work: (tx: TransactionHandle) => Promise<T>, options: TransactionOptions): Promise<T> | undefined;
  /** Whether {@link open} takes its connections from a pool that the module can't see. */
  readonly hasPool?: boolean;
  /**
   * Returns the context in which the package hands out the scope's transaction, or undefined if it doesn't.
   *
   * @param adopted set if the scope is a savepoint in that transaction
   */
  share(scope: Scope, adopted?: AdoptedTransaction): InContext | undefined;
  /** Runs `work` without any transaction of the package. */
  leave<T>(work: () => T): T;
  /** Runs `work` without `tx`, for a package that may still hand it out after its commit. */
  leaveEnded?<T>(tx: TransactionHandle, work: () => T): T;
  /** Whether the package gives late work the application's pool when a transaction ends, even after a rollback. */
  readonly fallsBackToPool?: boolean;
  /** Undoes the patches that would outlive the application. */
  close?(): void;
}

/** What a package's adapter knows of its module. */
export interface PackageModule {
  readonly queue: Queue;
  /** Whether the package may join the transactions that the module opens. */
  readonly joins: boolean;
  /** Returns the module's innermost scope around the calling code. */
  readonly scope: () => Scope | undefined;
}
