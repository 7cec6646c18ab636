import type { EntityManager } from 'typeorm';
import type { AroundCallback, TransactionInterceptor } from '../application-pool';
import { type Call, replaceMethod } from '../watch';

/** The managers of the data sources whose transactions are already intercepted. */
const wrappedManagers = new WeakSet<EntityManager>();

/**
 * Passes each call of `manager.transaction` through `intercept`, and likewise the nested transactions that its
 * callbacks open. `dataSource.transaction` calls that method of the data source's manager.
 */
export function interceptTransactions(manager: EntityManager, intercept: TransactionInterceptor): void {
  if (wrappedManagers.has(manager)) return;
  wrappedManagers.add(manager);

  /** Replaces the callback among the arguments of `transaction`. */
  const withAround = (args: unknown[], around: AroundCallback): unknown[] =>
    args.map((arg) => {
      if (typeof arg !== 'function') return arg;
      return (tx: EntityManager): Promise<unknown> => {
        // Every transaction pays for this, so all managers share one function.
        if (!Object.hasOwn(tx, 'transaction')) tx.transaction = nestedTransaction;
        return around(tx, () => (arg as Call)(tx));
      };
    });

  function nestedTransaction(this: EntityManager, ...args: unknown[]): Promise<any> {
    const { transaction } = Object.getPrototypeOf(this) as { transaction: Call };
    return intercept((around) => transaction.apply(this, withAround(args, around)), this);
  }

  replaceMethod(manager, 'transaction', (transaction, args) =>
    intercept((around) => transaction(...withAround(args, around))),
  );
}
