import type { PoolClient } from 'pg';
import { TransactionRequiredError } from '../../core/errors';
import type { OpenTransaction, TransactionHandle } from '../clients/adapter';
import { adviceFor } from '../clients/registry';
import { parseJsonRows, textColumns } from '../clients/reshaped-results';
import type { GuardedStatement } from '../connections/guarded-statement';
import { CallerTransaction } from './caller-transaction';

/** The message for a statement that may have run, although its client reports the end of the transaction. */
export const unknownOutcomeMessage =
  'The transaction ended during this call, so it is unknown whether the call has written. Await record, enqueue and similar calls.';

/** A transaction of any client. Each statement checks that the call's token is still valid. */
export class GuardedTransaction extends CallerTransaction {
  constructor(
    readonly handle: TransactionHandle,
    private readonly open: OpenTransaction,
    readonly token: string,
    readonly xid: string,
    override readonly pgClient: PoolClient | undefined,
  ) {
    super();
  }

  get connection(): object {
    return this.open.connection;
  }

  override lentConnection(): Promise<PoolClient | undefined> | undefined {
    return this.open.lentConnection?.().catch(() => undefined);
  }

  async query<Row extends object>(statement: GuardedStatement, values: readonly unknown[]): Promise<Row[]> {
    return parseJsonRows(await this.answer(statement, values));
  }

  override async answer({ answered }: GuardedStatement, values: readonly unknown[]): Promise<string> {
    const { text, name } = answered;
    const rows = await this.open.query(text, values as (string | null)[], name, ['answer']);
    const [answer] = textColumns(rows, ['answer']);
    if (typeof answer !== 'string') throw this.tooLate();
    return answer;
  }

  tooLate(options?: { cause?: unknown }): TransactionRequiredError {
    if (this.open.dropsLateResults && options?.cause) {
      return new TransactionRequiredError(unknownOutcomeMessage, options);
    }
    return new TransactionRequiredError(
      `No transaction was open, or it ended before this call could write. It wrote nothing. ${adviceFor(this.open.client)} Await record, ` +
        'enqueue and similar calls.',
      options,
    );
  }
}
