import type { DiscoveryService } from '@nestjs/core';
import { dayMs } from '../../../../../utils/src';
import { inOwnContext } from '../../../core/process/own-context';
import type { InContext, PackageModule, TransactionPackage } from '../../transaction/transaction-package';
import type { TransactionHandle } from '../adapter';
import { AdoptedTransaction } from '../../transaction/adopted-transaction';
import { hideAwaitingTransactions } from '../../transaction/awaiting-callers';
import type { TransactionOptions } from '../../transaction/application-transactions';
import type { CallerTransactions } from '../../transaction/caller-transactions';
import { otherDatabaseMessage } from '../../transaction/home-database';
import { afterCommit, refuseControl } from '../../transaction/late-work';
import { askAdapters, openTransaction } from '../registry';
import { dataSourceOf, queryRunnerOf } from '../typeorm/adapter';
import { withPgQuery } from './pg-query';
import { Scope } from '../../transaction/scope';
import { recordHandOut } from './typeorm-operations';
import { replaceMethod } from '../watch';

/** The part of `TransactionHost` from `@nestjs-cls/transactional` that is used here. */
interface TransactionHost {
  /** The active transaction, or the root client if there is none. */
  readonly tx: TransactionHandle;
  isTransactionActive(): boolean;
  withTransaction<T>(propagation: 'REQUIRES_NEW', options: object, work: () => Promise<T>): Promise<T>;
  // Private in its types. They are the only way to give it a transaction that is already open, and to keep that after a
  // rollback.
  readonly cls: { run<T>(options: { readonly ifNested: 'inherit' }, work: () => T): T; get(): object };
  setTxInstance(tx: TransactionHandle | undefined): void;
}

/**
 * The adapter for `@nestjs-cls/transactional`. It lends the module's transactions to each `TransactionHost` of the same
 * client. Without a `DataSource`, a host may open them too.
 */
export class NestjsCls implements TransactionPackage {
  /** The application's `TransactionHost`s, cached once Nest has created all providers. */
  private foundHosts: readonly TransactionHost[] | undefined;
  /** The cached search for the `TransactionHost` that opens the module's transactions. */
  private opener: Promise<TransactionHost | undefined> | undefined;

  constructor(
    private readonly module: PackageModule,
    private readonly discovery: DiscoveryService,
    private readonly transactions: CallerTransactions,
  ) {}

  /** Returns the active transaction of a `TransactionHost`, unless it belongs to another data source. */
  current(): TransactionHandle | undefined {
    return this.hosts
      .filter((host) => host.isTransactionActive())
      .map(storedTransaction)
      .find((tx) => this.isOnOwnDataSource(tx));
  }

  isolateMethods(): void {
    const { dataSource } = this.module.queue;
    for (const host of this.hosts) {
      replaceMethod(host, 'withoutTransaction', (call, args) => hideAwaitingTransactions(() => call(...args)));
      if (!dataSource || !usesClientOf(host, dataSource.manager)) continue;
      for (const name of ['withTransaction', 'withoutTransaction']) {
        replaceMethod(host, name, (call, args) => AdoptedTransaction.leave(() => call(...args), dataSource));
      }
    }
  }

  /** Opens a transaction through a `TransactionHost`. Returns undefined with a `DataSource`, or without hosts. */
  open<T>(work: (tx: TransactionHandle) => Promise<T>, options: TransactionOptions): Promise<T> | undefined {
    const { queue } = this.module;
    if (queue.dataSource || this.hosts.length === 0) return undefined;
    return this.openingHost().then((host) =>
      host ? openWithHost(host, work, options) : queue.transaction(work, options),
    );
  }

  get hasPool(): boolean {
    return !this.module.queue.dataSource && this.hosts.some((host) => hostOptionsFor(storedTransaction(host)));
  }

  /** Returns a wrapper that lends the scope's transaction to the `TransactionHost`s of the same client. */
  share({ tx, kept }: Scope): InContext | undefined {
    const hosts = this.module.joins ? this.hosts.filter((host) => usesClientOf(host, tx)) : [];
    if (hosts.length === 0) return undefined;
    return (work) => hosts.reduce((inner, host) => () => lendTransaction(host, tx, kept, inner), work)();
  }

  /** Runs `work` without the transaction of any `TransactionHost`. */
  leave<T>(work: () => T): T {
    return leaveHosts(this.hosts, work);
  }

  /** Runs `work` without the ended transaction `tx`, which a copy of a host's store may still have. */
  leaveEnded<T>(tx: TransactionHandle, work: () => T): T {
    const hosts = this.hosts.filter((host) => storedTransaction(host) === tx);
    return leaveHosts(hosts, work);
  }

  /** The application's instances of `TransactionHost`. */
  private get hosts(): readonly TransactionHost[] {
    const hosts = this.foundHosts ?? findHosts(this.discovery);
    // Until the tables are ready, Nest may still be creating providers.
    if (this.module.queue.start.hasTables) this.foundHosts = hosts;
    return hosts;
  }

  /** Whether `tx` may belong to the module's database. An application may have several TypeORM data sources. */
  private isOnOwnDataSource(tx: TransactionHandle): boolean {
    const runner = queryRunnerOf(tx);
    return !runner || dataSourceOf(runner) === this.module.queue.dataSource;
  }

  /** Finds the `TransactionHost` that can open the module's transactions. The result is cached, but a failure isn't. */
  private openingHost(): Promise<TransactionHost | undefined> {
    this.opener ??= inOwnContext(() => findHostOnOwnDatabase(this.hosts, this.transactions)).catch((error: unknown) => {
      this.opener = undefined;
      throw error;
    });
    return this.opener;
  }
}

/**
 * Whether a provider is a `TransactionHost`. It looks at the methods of the class, because most applications don't have
 * this package, and bundlers rename classes.
 */
function isHost(instance: unknown): instance is TransactionHost {
  // Providers may be proxies that throw for other properties.
  const methods = Object((instance as object | undefined)?.constructor?.prototype) as object;
  // Until Nest has called the constructor, a provider is an empty object with the right prototype.
  return (
    ['tx', 'isTransactionActive', 'withTransaction'].every((name) => name in methods) &&
    Object.keys(instance as object).length > 0
  );
}

/** Finds the distinct `TransactionHost`s among the application's providers. */
const findHosts = (discovery: DiscoveryService): TransactionHost[] => [
  ...new Set(discovery.getProviders().flatMap(({ instance }) => (isHost(instance) ? [instance] : []))),
];

/** Returns the objects that identify a root client, and that its transactions share with it. */
const clientMarks = (client: unknown): readonly unknown[] =>
  askAdapters(client, (adapter, candidate) => adapter.identityMarks?.(candidate)) ?? [];

/**
 * Returns the options with which a host of this client opens a transaction, or undefined if the module doesn't open its
 * transactions with such a host.
 */
const hostOptionsFor = (client: unknown, timeout = dayMs): object | undefined =>
  askAdapters(client, (adapter, candidate) => adapter.hostOptions?.(candidate, timeout));

/** Returns what the host's `tx` would be without {@link divertLateWork}. */
const storedTransaction = (host: TransactionHost): TransactionHandle =>
  Reflect.get(Object.getPrototypeOf(host), 'tx', host) as TransactionHandle;

/** Whether the host's repositories can work with `tx`. */
function usesClientOf(host: TransactionHost, tx: TransactionHandle): boolean {
  const hostMarks = clientMarks(storedTransaction(host));
  const txMarks = clientMarks(tx);
  return hostMarks[0] !== undefined && hostMarks.every((mark, index) => mark === txMarks[index]);
}

/** The stores whose transaction was removed by its commit, and not because the application has left it. */
const committedByStore = new WeakMap<object, TransactionHandle>();

/**
 * Runs `work` with `tx` as the host's transaction. After a rollback it stays there, so that work that goes on fails
 * instead of writing through the pool.
 */
function lendTransaction<T>(host: TransactionHost, tx: TransactionHandle, kept: Promise<boolean>, work: () => T): T {
  if (!Object.hasOwn(host, 'tx')) divertLateWork(host);
  return host.cls.run({ ifNested: 'inherit' }, () => {
    host.setTxInstance(tx);
    const remove = (): void => {
      host.setTxInstance(undefined);
      committedByStore.set(host.cls.get(), tx);
    };
    void kept.then((isKept) => isKept && remove());
    return work();
  });
}

/**
 * Patches a host, so that late work waits for the commit and then uses the pool. It changes the host instead of its
 * store, because each `@Transactional()` method and `cls.run` works with a copy of the store.
 */
function divertLateWork(host: TransactionHost): void {
  /** Finds the scope that has lent the host the transaction of the calling code. */
  const lender = (): Scope | undefined =>
    Scope.all().find(({ tx, isRolledBack, statements }) => {
      if (!isRolledBack) return tx === storedTransaction(host);
      // Until its caller has committed, `tx` itself refuses the work of a nested call that was undone.
      return (
        statements.state === 'committed' &&
        (tx === storedTransaction(host) || tx === committedByStore.get(host.cls.get()))
      );
    });
  /** Returns the lent transaction while it is open, and the root client after its commit. */
  const get = (): unknown => {
    const scope = lender();
    if (!scope) return storedTransaction(host);
    const { state, client } = scope.statements;
    if (state === 'open') {
      recordHandOut(scope);
      return scope.tx;
    }
    const root = leaveHost(host, () => storedTransaction(host));
    if (state === 'committed' && !scope.isRolledBack) return root;
    // The transaction is ending or was undone. The copy waits for the outcome, and rejects after a rollback.
    const late = { wait: () => afterCommit(scope), refuseControl };
    return client.waitingCopy?.(root, late) ?? scope.tx;
  };
  Object.defineProperty(host, 'tx', { get, configurable: true });
  replaceMethod(host, 'withTransaction', (call, args) => {
    const [propagation] = args;
    const joinsOrOpens = typeof propagation !== 'string' || propagation === 'REQUIRED' || propagation === 'NESTED';
    const scope = joinsOrOpens ? lender() : undefined;
    if (!scope || scope.statements.state === 'open') return call(...args);
    return afterCommit(scope).then(() => leaveHost(host, () => call(...args)));
  });
}

/** Runs `work` without the host's transaction. The host's own `withoutTransaction` takes only async functions. */
function leaveHost<T>(host: TransactionHost, work: () => T): T {
  if (!host.isTransactionActive()) return work();
  return host.cls.run({ ifNested: 'inherit' }, () => {
    host.setTxInstance(undefined);
    return work();
  });
}

/** Runs `work` without the transaction of any of these hosts. */
const leaveHosts = <T>(hosts: readonly TransactionHost[], work: () => T): T =>
  hosts.reduce((inner, host) => () => leaveHost(host, inner), work)();

/** Finds the host that can open transactions on the module's database, by opening a transaction with each. */
async function findHostOnOwnDatabase(
  hosts: readonly TransactionHost[],
  transactions: CallerTransactions,
): Promise<TransactionHost | undefined> {
  for (const host of hosts.filter(({ tx }) => hostOptionsFor(tx))) {
    try {
      await openWithHost(host, (tx) => transactions.join(tx, async () => undefined), {});
      return host;
    } catch (error) {
      if (Object(error).message !== otherDatabaseMessage) throw error;
    }
  }
  return undefined;
}

/** Runs `work` in a new transaction that a `TransactionHost` opens. */
function openWithHost<T>(
  host: TransactionHost,
  work: (tx: TransactionHandle) => Promise<T>,
  { isolation, timeout }: TransactionOptions,
): Promise<T> {
  return host.withTransaction('REQUIRES_NEW', hostOptionsFor(host.tx, timeout)!, async () => {
    // Each client spells its option differently.
    if (isolation) await openTransaction(host.tx).query(`SET TRANSACTION ISOLATION LEVEL ${isolation}`, []);
    return await work(withPgQuery(host.tx));
  });
}
