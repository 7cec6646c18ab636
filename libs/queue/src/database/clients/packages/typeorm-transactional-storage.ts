// Reads and changes the private storage in which typeorm-transactional keeps the current transactions.
import type { AsyncLocalStorage } from 'node:async_hooks';
import type { EntityManager } from 'typeorm';
import type { Scope } from '../../transaction/scope';
import { replaceMethod } from '../watch';

/**
 * Where typeorm-transactional keeps the current transactions: in an `AsyncLocalStorage`, or in a namespace of
 * cls-hooked. It is private, as is the file `dist/common` that has it. Nothing public leaves a transaction permanently,
 * or takes it from late work.
 */
type Storage =
  | AsyncLocalStorage<SharedStore | object | undefined>
  | { runAndReturn<T>(work: (values: Record<string, unknown>) => T): T };

/** The store of version 0.5, which all that one transaction starts shares. Since 0.6, each method has its own. */
interface SharedStore {
  readonly layers: readonly unknown[];
  readonly storage?: Map<string, unknown>;
}

/** The package's wrapper around its storage. Before version 0.5, it is the namespace itself. */
type StorageDriver = Storage & { readonly context?: Storage };

/** The package's private module `dist/common` once it is loaded, or an empty object if it can't be. */
let commonModule:
  | {
      getTransactionalContext?(): StorageDriver | undefined;
      getHookInContext?(driver: StorageDriver | undefined): object | null | undefined;
      setEntityManagerByDataSourceName?(driver: StorageDriver | undefined, name: string, manager: unknown): void;
    }
  | undefined;

/** Returns the storage driver of typeorm-transactional, or undefined if that is not installed or not initialized. */
export function storageDriver(): StorageDriver | undefined {
  try {
    commonModule ??= require('typeorm-transactional/dist/common') as typeof commonModule;
    return commonModule?.getTransactionalContext?.();
  } catch {
    commonModule ??= {};
    return undefined;
  }
}

/** Makes `manager` the package's current transaction on a data source, or removes that one for null. */
export function setCurrentManager(connectionName: string, manager: unknown): void {
  commonModule!.setEntityManagerByDataSourceName!(storageDriver(), connectionName, manager);
}

/** Returns the emitter of the current transaction's hooks, such as those of `runOnTransactionCommit`. */
export function currentHooks(): object | undefined {
  const driver = storageDriver();
  return commonModule?.getHookInContext?.(driver) ?? undefined;
}

/** Returns the storage in which typeorm-transactional keeps the current transactions, if it has one. */
function storage(): Storage | undefined {
  const driver = storageDriver();
  return driver?.context ?? driver;
}

/**
 * Runs `work` without the package's transactions. Its `NOT_SUPPORTED` won't do: that gives the transaction back to
 * timers once its callback has returned, and until then it can take it from the caller.
 */
export function withoutTransactions<T>(work: () => T): T {
  const found = storage();
  if (!found) return work();
  if ('getStore' in found) return found.run(undefined, work);
  return found.runAndReturn((values) => {
    for (const key in values) if (key.startsWith('@transactional/')) values[key] = null;
    return work();
  });
}

/**
 * Runs `work` with a copy of a {@link SharedStore}, in which concurrent transactions would find each other. Any other
 * store needs no copy.
 *
 * @param isEnding whether the transaction of a manager takes no more statements
 */
export function withOwnStore<T>(work: () => T, isEnding?: (manager: unknown) => boolean): T {
  const found = storage();
  const store = found && 'getStore' in found && found.getStore();
  if (!store || !('layers' in store)) return work();
  const copy = Object.assign(Object.create(Object.getPrototypeOf(store)), {
    layers: [],
    storage: new Map(store.storage),
    // The package removes an ended transaction only from the original.
    get(key: string): unknown {
      const value = this.storage.get(key) as Partial<EntityManager> | null | undefined;
      return value?.queryRunner?.isReleased || isEnding?.(value) ? null : value;
    },
  });
  return found.run(copy, work);
}

/**
 * Gives each `@Transactional()` inside the module's transactions its own store. In version 0.5, a `REQUIRES_NEW` method
 * would otherwise take over the statements of all that runs beside it.
 *
 * @returns the function that undoes this patch
 */
export function separateStores(current: () => Scope | undefined): (() => void) | undefined {
  const driver = storageDriver();
  if (!driver || !('getStore' in (driver.context ?? driver))) return undefined;
  return replaceMethod(driver, 'run', (run, args) => {
    const scope = current();
    if (!scope) return run(...args);
    return withOwnStore(
      () => run(...args),
      (manager) => manager === scope.tx && scope.statements.isClosed,
    );
  });
}
