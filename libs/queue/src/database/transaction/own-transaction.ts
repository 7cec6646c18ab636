import type { TransactionHandle } from '../clients/adapter';
import type { GuardedStatement } from '../connections/guarded-statement';
import type { OwnDatabase } from '../connections/own-database';
import { TransactionRequiredError } from '../../core/errors';
import { CallerTransaction } from './caller-transaction';
import { refuseWithoutTransaction } from '../clients/registry';
import type { SqlRunner } from '../connections/named-sql';

/**
 * A transaction on the module's own connections. No code of the application can end it, so it needs no token, and its
 * commit doesn't have to be watched.
 */
export class OwnTransaction extends CallerTransaction {
  readonly connection = this;
  /** No fencing token is needed, because the module itself ends this transaction. */
  readonly token = null;
  readonly xid = undefined;
  /** The callbacks to call once this transaction has committed. */
  readonly afterCommit: (() => void)[] = [];
  private hasEnded = false;

  private constructor(private readonly statement: SqlRunner) {
    super();
  }

  /** Runs `work` in a new transaction of `OwnDatabase.transaction`, and then the {@link afterCommit} callbacks. */
  static async run<T>(database: OwnDatabase, work: (tx: CallerTransaction) => Promise<T>, timeout: number): Promise<T> {
    let tx!: OwnTransaction;
    const result = await database.transaction((statement) => {
      tx = new OwnTransaction(statement);
      return work(tx).finally(() => (tx.hasEnded = true));
    }, timeout);
    for (const call of tx.afterCommit) call();
    return result;
  }

  get handle(): TransactionHandle {
    return refuseWithoutTransaction('other');
  }

  async query<Row extends object>({ plain }: GuardedStatement, values: readonly unknown[]): Promise<Row[]> {
    if (this.hasEnded) throw this.tooLate();
    return await this.statement<Row>(plain.text, [...values]);
  }

  tooLate(options?: { cause?: unknown }): TransactionRequiredError {
    return new TransactionRequiredError('The transaction ended before this call could write.', options);
  }
}
