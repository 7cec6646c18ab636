import type { PoolClient } from 'pg';
import type * as TypeOrm from 'typeorm';
import type { DataSource, EntityManager, QueryRunner } from 'typeorm';
import { installAdvice } from '../../../../../options/src';
import type { InContext, PackageModule, TransactionPackage } from '../../transaction/transaction-package';
import { waitingRunner } from '../typeorm/adapter';
import { AdoptedTransaction } from '../../transaction/adopted-transaction';
import { hideAwaitingTransactions } from '../../transaction/awaiting-callers';
import { isolationToName, type TransactionOptions } from '../../transaction/application-transactions';
import { knownConnection } from '../../connections/host-connection';
import { DeliveriesOptionsError } from '../../../core/errors';
import { afterCommit, refuseControl } from '../../transaction/late-work';
import { rolledBackError } from '../../transaction/refusals';
import type { Scope } from '../../transaction/scope';
import { forgetHandOut, recordHandOut, wrapRunner } from './typeorm-operations';
import { replaceMethod } from '../watch';
import {
  currentHooks,
  separateStores,
  setCurrentManager,
  storageDriver,
  withoutTransactions,
  withOwnStore,
} from './typeorm-transactional-storage';

/** The part of typeorm-transactional that is used here. */
interface Package {
  runInTransaction<T>(
    work: () => Promise<T>,
    options: { connectionName: string; propagation: 'REQUIRES_NEW' | 'NOT_SUPPORTED' | 'NEVER' },
  ): Promise<T>;
}

/** A TypeORM data source that the application may have added to typeorm-transactional. */
interface AddedDataSource extends DataSource {
  /** Private. Nothing public tells whether the application has added a data source, or under which name. */
  readonly '@transactional/data-source'?: string;
}

/** Opens transactions through typeorm-transactional, so that its repositories, decorator and hooks use them. */
export class TypeOrmTransactional implements TransactionPackage {
  /** The functions that undo this adapter's patches, once {@link prepare} has made them. */
  private restorers: readonly ((() => void) | undefined)[] | undefined;
  /** Undoes {@link isolateMethods}. */
  private stopIsolating: (() => void) | undefined;
  /** Whether {@link open} is calling the package, which creates the transaction's query runner in that tick. */
  private isOpening = false;
  /** The transactions that nested methods have joined, by the emitter of each transaction's hooks. */
  private readonly joinedByHooks = new WeakMap<object, EntityManager>();

  constructor(private readonly module: PackageModule) {}

  /** Whether the package gives late work the pool, which it does for a data source that was added to it. */
  get fallsBackToPool(): boolean {
    return this.name !== undefined;
  }

  /**
   * Returns the entity manager of the package's current transaction on the module's data source.
   *
   * @param isSeparate ignores the transaction of a data source with `patch: false`
   */
  current(isSeparate = false): EntityManager | undefined {
    const { dataSource } = this.module.queue;
    if (!dataSource) return undefined;
    // The package always patches repositories, but the data source only by default.
    const { manager } = this.name === undefined || isSeparate ? dataSource : anyRepository(dataSource);
    forgetHandOut();
    return manager.queryRunner?.isTransactionActive ? manager : undefined;
  }

  /**
   * Finds a nested method's transaction by its hooks. The package takes the manager away when the outermost method
   * ends, but keeps the hooks. A method that leaves the transaction gets new ones.
   */
  withdrawn(): EntityManager | undefined {
    const hooks = this.name === undefined ? undefined : currentHooks();
    return hooks && this.joinedByHooks.get(hooks);
  }

  /** Wraps the method with which the package begins each `@Transactional()` method, whatever its propagation. */
  isolateMethods(): void {
    const { dataSource } = this.module.queue;
    const driver = this.name === undefined ? undefined : storageDriver();
    if (!driver) return;
    this.stopIsolating = replaceMethod(driver, 'run', (run, args) => {
      const hooks = currentHooks();
      const joined = hooks && this.current();
      if (joined) this.joinedByHooks.set(hooks, joined);
      return hideAwaitingTransactions(() => AdoptedTransaction.leave(() => run(...args), dataSource));
    });
  }

  /** Patches the package and the data source once, to keep concurrent transactions apart and to divert late work. */
  prepare(): void {
    const { dataSource } = this.module.queue;
    if (!dataSource || this.name === undefined) return;
    this.restorers ??= [separateStores(this.module.scope), ...this.divertLateWork(dataSource)];
  }

  /** Opens a transaction through the package. Returns undefined if the data source was not added to it. */
  open<T>(work: (tx: EntityManager) => Promise<T>, transactionOptions: TransactionOptions): Promise<T> | undefined {
    const { dataSource } = this.module.queue;
    const connectionName = this.name;
    if (!dataSource || connectionName === undefined) return undefined;
    const { options } = dataSource;
    const isolation = isolationToName(transactionOptions);
    const inTransaction = async (): Promise<T> => {
      const manager = this.current()!;
      // The package's option would always cost a round trip.
      const client = (await manager.queryRunner!.connect()) as PoolClient;
      const isDefault =
        isolation === 'READ COMMITTED' && !options.isolationLevel && knownConnection(client)?.isReadCommitted;
      if (isolation && !isDefault) await client.query(`SET TRANSACTION ISOLATION LEVEL ${isolation}`);
      return await work(manager);
    };
    this.isOpening = true;
    try {
      return withOwnStore(() =>
        loadPackage().runInTransaction(inTransaction, { connectionName, propagation: 'REQUIRES_NEW' }),
      );
    } finally {
      this.isOpening = false;
    }
  }

  /** Shares the scope's transaction if the package has opened it, or if it is a savepoint in an adopted one. */
  share(scope: Scope, adopted?: AdoptedTransaction): InContext | undefined {
    const { name } = this;
    if (adopted && name !== undefined) return (work) => lendSavepoint(name, scope, adopted, work);
    return this.current() === scope.tx ? (work) => work() : undefined;
  }

  /** Runs `work` without any transaction of typeorm-transactional. */
  leave<T>(work: () => T): T {
    // Loading the package loads cls-hooked, which replaces `process.namespaces`. Without that, the application hasn't
    // loaded it.
    return this.name !== undefined || 'namespaces' in process ? withoutTransactions(work) : work();
  }

  /** Undoes the patches of the package and the data source. */
  close(): void {
    for (const restore of this.restorers ?? []) restore?.();
    this.stopIsolating?.();
  }

  /** The data source's name in typeorm-transactional; undefined if the application has not added it. */
  private get name(): string | undefined {
    const dataSource: AddedDataSource | undefined = this.module.queue.dataSource;
    return dataSource?.['@transactional/data-source'];
  }

  /**
   * Gives late work the pool, as the package does after its own callbacks, and makes it wait there for the commit.
   *
   * @returns the functions that undo these patches
   */
  private divertLateWork(dataSource: DataSource): (() => void)[] {
    const current = this.module.scope;
    const driver = storageDriver();
    if (!driver) return [];
    return [
      replaceMethod(driver, 'get', (get, args) => {
        const value: unknown = get(...args);
        const scope = current();
        if (!scope || value !== scope.tx) return value;
        if (scope.statements.isEnding) return null;
        if (!scope.statements.isClosed) recordHandOut(scope);
        return value;
      }),
      replaceMethod(dataSource, 'createQueryRunner', (create, args) => {
        const runner: QueryRunner = create(...args);
        // Version 0.6 wraps the runner's `query` during its callback, and then removes any wrapper that came after it.
        if (this.isOpening) wrapRunner(runner);
        const scope = current();
        return scope?.statements.isEnding ? waitingRunner(runner, () => afterCommit(scope)) : runner;
      }),
      replaceMethod(dataSource, 'query', async (query, args) => {
        const [text, , runner] = args;
        if (current()?.statements.isEnding && !runner && !this.current(true)) refuseControl(text);
        return await query(...args);
      }),
    ];
  }
}

/**
 * Runs `work` with the scope's transaction as the package's. The package runs the hooks that `work` adds when its
 * callback ends, so that callback waits for the outcome of the whole transaction.
 */
function lendSavepoint<T>(connectionName: string, scope: Scope, adopted: AdoptedTransaction, work: () => T): T {
  const outcome = adopted.waitForOutcome();
  let result!: T;
  const callback = async (): Promise<void> => {
    setCurrentManager(connectionName, scope.tx);
    result = adopted.enter(work);
    await scope.root.kept;
    setCurrentManager(connectionName, null);
    if (!(await outcome)) throw rolledBackError();
  };
  // These propagations call the callback at once, without a transaction and with new hooks.
  const library = loadPackage();
  const withNewHooks = (): Promise<void> =>
    library.runInTransaction(callback, { connectionName, propagation: 'NEVER' });
  const lent = withOwnStore(() =>
    library.runInTransaction(withNewHooks, { connectionName, propagation: 'NOT_SUPPORTED' }),
  );
  // The caller learns of errors from `result`.
  lent.catch(() => undefined);
  return result;
}

/** Returns a repository of the data source. The package patches its `manager` to be the current transaction's. */
function anyRepository({ manager }: DataSource): { readonly manager: EntityManager } {
  const { Repository } = loadTypeOrm();
  // Version 0.1 of the package patches only the repositories that `getRepository` returns.
  return 'manager' in Repository.prototype ? new Repository(Object, manager) : manager.getRepository(Object);
}

function loadTypeOrm(): typeof TypeOrm {
  try {
    return require('typeorm') as typeof TypeOrm;
  } catch (cause) {
    const advice = installAdvice('typeorm', cause);
    throw new DeliveriesOptionsError(`DeliveriesModule has a DataSource, but can't load TypeORM. ${advice}.`, {
      cause,
    });
  }
}

/** Loads typeorm-transactional, or throws an error that says how to install it. */
function loadPackage(): Package {
  try {
    return require('typeorm-transactional') as Package;
  } catch (cause) {
    throw new DeliveriesOptionsError(
      "DeliveriesModule: the DataSource was added to typeorm-transactional, but nest-deliveries can't load that package. Install both in one " +
        'project, or set transaction: (run) => runInTransaction(() => run(dataSource.manager)).',
      { cause },
    );
  }
}
