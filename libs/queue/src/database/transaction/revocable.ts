import type { TransactionHandle } from '../clients/adapter';
import { clientOf, isInspected } from '../clients/registry';
import { behindProxy, nestingMethods, watchedHandle } from '../clients/watch';

/** Wraps `tx` in a proxy that calls `check` before each use, unless its client refuses late statements itself. */
export function revocable(tx: TransactionHandle, check: () => void): TransactionHandle {
  if (clientOf(tx).refusesLate) return tx;
  const apply = (method: any, self: unknown, args: unknown[]): unknown => {
    check();
    // Methods may use private fields, which a proxy doesn't have.
    return Reflect.apply(method, self === handle ? tx : self, args);
  };
  const get = (_: unknown, name: string | symbol): unknown => {
    // Promises read `then`, and the module compares handles without using them.
    if (name !== 'then' && !isInspected(name)) check();
    if (name === behindProxy) return Reflect.get(tx, name) ?? tx;
    const value: unknown = Reflect.get(tx, name);
    if (typeof value !== 'function' || name === 'constructor' || name === watchedHandle) return value;
    if (!nestingMethods.includes(name)) return new Proxy(value, { apply });
    return (...args: unknown[]) => runNestedRevocable((nestedArgs) => apply(value, tx, nestedArgs), args, check);
  };
  const handle: TransactionHandle = new Proxy(tx, { get, apply });
  return handle;
}

/**
 * Opens a nested transaction whose callback gets a revocable handle too. After a rollback, the client never learns that
 * the callback has ended, because it would then end the savepoint in another transaction.
 */
function runNestedRevocable(call: (args: unknown[]) => unknown, methodArgs: unknown[], check: () => void): unknown {
  const work = methodArgs.find((arg) => typeof arg === 'function') as ((tx: TransactionHandle) => unknown) | undefined;
  if (!work) return call(methodArgs);
  return new Promise((resolve, reject) => {
    const refuseIfRevoked = async (): Promise<void> => check();
    const guarded = async (inner: TransactionHandle): Promise<unknown> => {
      try {
        return await work(revocable(inner, check));
      } finally {
        await refuseIfRevoked().catch((error: unknown) => new Promise(() => reject(error)));
      }
    };
    Promise.resolve(call(methodArgs.map((arg) => (arg === work ? guarded : arg)))).then(resolve, reject);
  });
}
