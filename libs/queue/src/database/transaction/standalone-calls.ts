import { Injectable } from '@nestjs/common';
import type { TransactionHandle } from '../clients/adapter';
import { isPoolTimeoutError } from '../clients/errors';
import { codeOf } from '../connections/connection-errors';
import { Queue } from '../queue';
import { findAwaitingTransaction } from './awaiting-callers';
import type { CallerTransaction } from './caller-transaction';
import { CallerTransactions } from './caller-transactions';
import type { NamedCall } from './call-sites';
import { clientTransactionError, otherModuleError } from './refusals';
import { Scope } from './scope';
import { SingleStatement } from './single-statement';
import { TransactionFinder } from './transaction-finder';
import { TransactionOpener } from './transaction-opener';

const resolved = Promise.resolve();

/**
 * Matches the SQLSTATEs of a statement that has written nothing, and may succeed with the isolation level, role or
 * settings that the application's transactions have, or on one of its open connections.
 */
const needsTransactionPattern = /^(?:(?:22|23|25|42|P0)...|40001|53300)$/;

/**
 * Runs the calls that commit by themselves. {@link run} surrounds the whole call. Inside it, the call takes a connection
 * with one of the other methods.
 */
@Injectable()
export class StandaloneCalls {
  constructor(
    private readonly queue: Queue,
    private readonly transactions: CallerTransactions,
    private readonly finder: TransactionFinder,
    private readonly opener: TransactionOpener,
  ) {}

  /**
   * Runs a call outside any transaction. It warns if the call hangs, and makes a shutdown wait.
   *
   * @param options.refusesIfAwaited runs {@link refuseIfAwaited} first
   */
  async run<T>(call: NamedCall, work: () => Promise<T>, { refusesIfAwaited = false } = {}): Promise<T> {
    const { warnings } = this.finder;
    const endCall = this.queue.runningCalls.begin();
    const cancelWarning = warnings.watchCall(call);
    try {
      if (refusesIfAwaited) await this.refuseIfAwaited(call);
      return await this.finder.leaveAll(work);
    } catch (error) {
      if (isPoolTimeoutError(error)) warnings.warnOfPoolTimeout(call);
      throw error;
    } finally {
      cancelWarning();
      endCall();
    }
  }

  /**
   * Refuses a call that would commit by itself, if the call stack shows that a transaction awaits it. A call that
   * nothing awaits passes, because its error would lose an email or end the process.
   *
   * @throws TransactionRequiredError
   */
  async refuseIfAwaited(call: NamedCall): Promise<void> {
    if (this.needsOption) return;
    // Until the first tick, the stack also has the callers that won't await the call. Those that return its promise are
    // linked to it only by the second.
    await resolved;
    await resolved;
    const awaiting = findAwaitingTransaction();
    if (awaiting === 'client') throw clientTransactionError(call);
    // In an open scope of this module, the call has left its transaction through a package.
    if (awaiting === 'module' && !this.finder.scope?.isOpen && Scope.all().some(({ isOpen }) => isOpen)) {
      throw otherModuleError(call);
    }
  }

  /** Writes with one statement on a borrowed connection, where that statement commits by itself. */
  runSingleStatement<T>(work: (tx: CallerTransaction) => Promise<T>): Promise<T> {
    return this.queue.withConnection((client) => work(new SingleStatement(client)), this.hasPackagePool);
  }

  /**
   * Like {@link runBriefTransaction} for a call with one statement, but first tries without BEGIN and COMMIT on the
   * application's pool. The module's own pools keep BEGIN, with which they notice and replace a dead connection.
   */
  async runStatementOrTransaction<T>(work: (tx: CallerTransaction) => Promise<T>): Promise<T> {
    const { applicationPool } = this.queue;
    if (applicationPool && !this.needsOption && !applicationPool.hasTransactionHooks) {
      try {
        return await applicationPool.withConnection((client) => work(new SingleStatement(client)));
      } catch (error) {
        if (!needsTransactionPattern.test(codeOf(error))) throw error;
      }
    }
    return await this.runBriefTransaction(work, { needsClient: false });
  }

  /**
   * Writes in a new transaction. It doesn't wait for a connection that the caller holds, unless only the option
   * `transaction` or a package can open it.
   *
   * @param options.needsClient whether channels or their queries run in it, which expect the application's client
   * @param options.locksKeys whether it may wait for another transaction's key
   */
  runBriefTransaction<T>(
    work: (tx: CallerTransaction) => Promise<T>,
    { needsClient, locksKeys = false }: { readonly needsClient: boolean; readonly locksKeys?: boolean },
  ): Promise<T> {
    const join = (tx: TransactionHandle): Promise<T> => this.transactions.join(tx, work);
    const withClient = (): Promise<T> => this.opener.run(join, { mayUseReserve: true });
    return needsClient
      ? withClient()
      : this.queue.runOwnStatements(join, withClient, { hasPackagePool: this.hasPackagePool, locksKeys });
  }

  /** Whether the application wants these calls to go through its option `transaction`. */
  private get needsOption(): boolean {
    const { transaction, standaloneCalls } = this.queue.options;
    return transaction !== undefined && standaloneCalls === 'transaction';
  }

  /** Whether a package opens the module's transactions, on a pool that the module can't see. */
  private get hasPackagePool(): boolean {
    return this.finder.joins && this.finder.packages.some(({ hasPool }) => hasPool);
  }
}
