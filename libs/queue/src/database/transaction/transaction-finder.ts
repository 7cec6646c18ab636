import { Injectable, type OnApplicationShutdown, type OnModuleInit } from '@nestjs/common';
import { DiscoveryService } from '@nestjs/core';
import type { TransactionHandle } from '../clients/adapter';
import { createTransactionPackages } from '../clients/packages/registry';
import { Queue } from '../queue';
import { AdoptedTransaction } from './adopted-transaction';
import { CallerTransactions } from './caller-transactions';
import { MisuseWarnings } from './misuse-warnings';
import { Scope } from './scope';
import type { TransactionPackage } from './transaction-package';

/** The innermost transaction around a call, by who has opened it. */
export type Surrounding =
  /** This module has, for `recorder.transaction` or a handler. The scope may have ended. */
  | { readonly kind: 'scope'; readonly scope: Scope }
  /** A package has, for a `@Transactional()` method. */
  | { readonly kind: 'package'; readonly tx: TransactionHandle }
  /** The application has, with `dataSource.transaction`. */
  | { readonly kind: 'adopted' }
  | { readonly kind: 'none' };

/** Reads from the async context which transaction is around the calling code. It identifies the module's scopes. */
@Injectable()
export class TransactionFinder implements OnModuleInit, OnApplicationShutdown {
  readonly warnings = new MisuseWarnings();
  /** Whether other calls and the packages join the transactions that the module opens. */
  readonly joins: boolean;
  /** The adapters for the packages that provide `@Transactional()`. */
  readonly packages: readonly TransactionPackage[];

  constructor(
    private readonly queue: Queue,
    transactions: CallerTransactions,
    discovery: DiscoveryService,
  ) {
    this.joins = queue.options.nestedTransactions === 'join';
    const module = { queue, joins: this.joins, scope: () => this.scope };
    this.packages = createTransactionPackages(module, discovery, transactions);
    const source = queue.transactionSource;
    queue.applicationPool?.interceptTransactions((open, outerTx) => AdoptedTransaction.adopt(source, open, outerTx));
  }

  onModuleInit(): void {
    for (const adapter of this.packages) adapter.isolateMethods();
  }

  /** Removes the module's hooks from the packages, which may outlive the module. */
  onApplicationShutdown(): void {
    for (const adapter of this.packages) adapter.close?.();
  }

  /** The module's innermost scope in which the calling code has begun. */
  get scope(): Scope | undefined {
    return Scope.of(this);
  }

  /** Finds the transaction that `emit` and `sendMail` join. */
  find(): Surrounding {
    return this.findInnermost(this.findAdopted());
  }

  /** Finds the transaction that a nested `recorder.transaction` joins, according to `nestedTransactions`. */
  findForNested(): Surrounding {
    if (this.joins) return this.findInnermost(this.findAdoptedForNested());
    const tx = this.packageTransaction(true);
    return tx ? { kind: 'package', tx } : { kind: 'none' };
  }

  /** Whether the calling code is still in `scope`, and hasn't left it through a package's propagation. */
  isIn(scope: Scope): boolean {
    const found = this.findInnermost(undefined);
    return found.kind === 'scope' && found.scope === scope;
  }

  /**
   * Finds the `dataSource.transaction` around the calling code, until it has resolved or rejected. The packages use
   * that method too, so this also finds their transaction while it commits or rolls back.
   */
  findAdopted(): AdoptedTransaction | undefined {
    const ending = AdoptedTransaction.nearestEnding();
    if (ending && ending.tx === (this.packageTransaction() ?? this.withdrawnTransaction())) return ending;
    return AdoptedTransaction.around(this.queue.transactionSource);
  }

  /**
   * Finds the adopted transaction in which `recorder.transaction` takes a savepoint. With the option `transaction`
   * there is none, because the callback expects the client, role and tenant of that option.
   */
  findAdoptedForNested(): AdoptedTransaction | undefined {
    const { applicationPool, options } = this.queue;
    return this.joins && applicationPool && !options.transaction ? this.findAdopted() : undefined;
  }

  /** Calls `work` in an async context without any transaction. */
  leaveAll<T>(work: () => T): T {
    const withoutPackages = this.packages.reduceRight((inner, adapter) => () => adapter.leave(inner), work);
    return AdoptedTransaction.leave(() => Scope.leave(withoutPackages));
  }

  /** Calls `work` without the committed transaction `tx`, which a package may still hand out. */
  leaveEnded<T>(tx: TransactionHandle, work: () => T): T {
    return this.packages.reduceRight((inner, adapter) => () => adapter.leaveEnded?.(tx, inner) ?? inner(), work)();
  }

  /** Chooses between an adopted transaction, that of a package, and the module's scope. */
  private findInnermost(adopted: AdoptedTransaction | undefined): Surrounding {
    const { scope } = this;
    const packageTx = this.packageTransaction();
    // While a package's own transaction is open, the package's rules apply, although it is an adopted one too.
    const isOfPackage = adopted?.isOpen && adopted.tx === packageTx;
    if (adopted?.isInnermost && !isOfPackage) return { kind: 'adopted' };
    if (packageTx && packageTx !== scope?.tx) return { kind: 'package', tx: packageTx };
    // If the packages share an open scope but don't hand it out, the code has left it, as with `NOT_SUPPORTED`.
    const hasLeft = !packageTx && scope?.statements.state === 'open' && scope.statements.isShared;
    if (scope && !hasLeft) return { kind: 'scope', scope };
    return { kind: adopted ? 'adopted' : 'none' };
  }

  /** Returns the transaction that is current for `@Transactional()`, if there is one. */
  private packageTransaction(isSeparate = false): TransactionHandle | undefined {
    return this.askPackages((adapter) => adapter.current(isSeparate));
  }

  /** Returns the transaction that the calling method had joined before its package withdrew it. */
  private withdrawnTransaction(): TransactionHandle | undefined {
    return this.askPackages((adapter) => adapter.withdrawn?.());
  }

  /** Returns the first answer of a package. */
  private askPackages(
    ask: (adapter: TransactionPackage) => TransactionHandle | undefined,
  ): TransactionHandle | undefined {
    return this.packages.reduce<TransactionHandle | undefined>((found, adapter) => found ?? ask(adapter), undefined);
  }
}
