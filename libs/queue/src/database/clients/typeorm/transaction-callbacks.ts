import type { EntityManager } from 'typeorm';
import type { AroundCallback, TransactionInterceptor } from '../application-pool';
import { replaceMethod } from '../watch';

/** The entity managers whose method `transaction` is already wrapped. */
const wrappedManagers = new WeakSet<EntityManager>();

/**
 * Passes each call of `manager.transaction` through `intercept`, and likewise the nested transactions that its
 * callbacks open. `dataSource.transaction` calls that method of the data source's manager.
 */
export function interceptTransactions(manager: EntityManager, intercept: TransactionInterceptor): void {
  if (wrappedManagers.has(manager)) return;
  wrappedManagers.add(manager);
  const wrapCallback =
    (callback: (tx: EntityManager) => Promise<unknown>, around: AroundCallback) =>
    (tx: EntityManager): Promise<unknown> => {
      interceptTransactions(tx, intercept);
      return around(tx, () => callback(tx));
    };
  replaceMethod(manager, 'transaction', (transaction, args) =>
    intercept(
      (around) => transaction(...args.map((arg) => (typeof arg === 'function' ? wrapCallback(arg, around) : arg))),
      manager.queryRunner && manager,
    ),
  );
}
