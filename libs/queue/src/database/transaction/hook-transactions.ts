import type { TransactionHandle } from '../clients/adapter';
import type { AroundCallback } from '../clients/application-pool';
import type { Queue } from '../queue';
import { AdoptedTransaction } from './adopted-transaction';

/** The two steps of a transaction in which the module calls a hook of the application, such as `onFailed`. */
export interface HookTransactions {
  /** Opens a transaction of the application's database client. */
  readonly openTransaction: Queue['transaction'];
  /** Calls the hook in such a transaction. Its calls without a `tx` then share that transaction's outcome. */
  readonly adoptTransaction: AroundCallback;
}

/** Lets hooks follow the same rules as the callback of `dataSource.transaction`. */
export function createHookTransactions(queue: Queue): HookTransactions {
  const aroundByTx = new WeakMap<TransactionHandle, AroundCallback>();
  return {
    openTransaction: (work) =>
      AdoptedTransaction.adopt(queue.transactionSource, (around) =>
        queue.transaction((tx: TransactionHandle) => {
          aroundByTx.set(tx, around);
          return work(tx);
        }),
      ),
    adoptTransaction: (tx, hook) => aroundByTx.get(tx)!(tx, hook),
  };
}
