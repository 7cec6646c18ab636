import { DeliveriesLogger } from '../../../../options/src';
import { inOwnContext } from '../../core/process/own-context';
import type { TransactionHandle } from '../../database/clients/adapter';
import { openTransaction } from '../../database/clients/registry';
import { textColumns } from '../../database/clients/reshaped-results';
import { codeOf } from '../../database/connections/connection-errors';
import type { SqlQuery } from '../../database/connections/named-sql';
import type { Queue } from '../../database/queue';
import type { SettleAnswer, StoredOutcome } from './settle-query';

/** How often a channel's `onFailed` is tried before the failure is written without it. */
const maxHookTries = 3;

/**
 * Writes a failure and calls the channel's `onFailed`, in one transaction of the application's database client.
 *
 * If the hook throws, the transaction is rolled back and retried. After three errors the failure is written without the
 * hook: a broken hook must not keep a delivery from ending.
 */
export class HookedWrite {
  private readonly logger = new DeliveriesLogger();
  /** How often the hook has been called. */
  private tries = 0;

  constructor(
    private readonly open: Queue['transaction'],
    private readonly hook: (tx: TransactionHandle) => Promise<void> | void,
  ) {}

  /** Runs the settle statement for one failure, and the hook if that settled it, in a new transaction. */
  write({ text, values }: SqlQuery, outcome: StoredOutcome): Promise<SettleAnswer> {
    return this.open(async (tx: TransactionHandle) => {
      // Clients encode lists and times differently, so all parameters are text.
      const textValues = values.map(toTextParameter);
      const textStatement = text.replaceAll(/\$\d+/g, '$&::text');
      const rows = await openTransaction(tx).query(textStatement, textValues, undefined, ['answer']);
      const [answer] = textColumns(rows, ['answer']) as [SettleAnswer['answer']];
      if (answer === 'settled' && this.tries < maxHookTries) await this.callHook(tx, outcome);
      // There is no next delivery: the chain only continues after a success.
      return { answer };
    });
  }

  /** Calls `onFailed` in the transaction. If it fails, this logs the error and throws, so that the write is retried. */
  private async callHook(tx: TransactionHandle, outcome: StoredOutcome): Promise<void> {
    this.tries += 1;
    try {
      await inOwnContext(() => this.hook(tx));
      // Fails here instead of at the commit if a deferred constraint is violated, or if the hook swallowed the error of
      // a statement. In the latter case PostgreSQL would silently turn COMMIT into ROLLBACK.
      await openTransaction(tx).query('SET CONSTRAINTS ALL IMMEDIATE', []);
    } catch (error) {
      this.logger.error(
        `onFailed of delivery ${outcome.id} threw ${codeOf(error)} (try ${this.tries} of ${maxHookTries}${
          this.tries === maxHookTries ? '; the failure is recorded without it' : ''
        }).`,
      );
      throw new HookFailedError();
    }
  }
}

/** A parameter of the settle statement as text. In an array literal, values are written as in JSON. */
const toTextParameter = (value: unknown): string =>
  Array.isArray(value) ? `{${value.map((element) => JSON.stringify(element)).join()}}` : String(value);

/**
 * Rolls the transaction back after `onFailed` has thrown. It has the code of a serialization failure, so that the write
 * is retried.
 */
class HookFailedError extends Error {
  readonly code = '40001';
}
