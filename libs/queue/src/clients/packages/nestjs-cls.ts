import type { DiscoveryService } from '@nestjs/core';
import { inOwnContext } from '../../process/own-context';
import type { InContext, PackageModule, TransactionPackage } from '../../transaction/transaction-package';
import type { TransactionHandle } from '../adapter';
import type { TransactionOptions } from '../../transaction/application-transactions';
import { type CallerTransactions, otherDatabase } from '../../transaction/caller-transaction';
import { afterCommit, refuseControl } from '../../transaction/late-work';
import { askAdapters, openTransaction } from '../registry';
import { dataSourceOf, queryRunnerOf } from '../typeorm/adapter';
import { withPgQuery } from './pg-query';
import { Scope } from '../../transaction/scope';
import { noteHandOut } from './typeorm-operations';
import { replaceMethod } from '../watch';

/** The part of `TransactionHost` from `@nestjs-cls/transactional` that is used here. */
interface TransactionHost {
  /** The client itself if no transaction is active. */
  readonly tx: TransactionHandle;
  isTransactionActive(): boolean;
  withTransaction<T>(propagation: 'REQUIRES_NEW', options: object, work: () => Promise<T>): Promise<T>;
  // Private in its types. They are the only way to give it a transaction that is already open, and to keep that after a
  // rollback.
  readonly cls: { run<T>(options: { readonly ifNested: 'inherit' }, work: () => T): T; get(): object };
  setTxInstance(tx: TransactionHandle | undefined): void;
}

/**
 * Lends the module's transactions to each `TransactionHost` of the same client. Without a `DataSource`, a host may open
 * them too.
 */
export class NestjsCls implements TransactionPackage {
  private foundHosts: readonly TransactionHost[] | undefined;
  private opener: Promise<TransactionHost | undefined> | undefined;

  constructor(
    private readonly module: PackageModule,
    private readonly discovery: DiscoveryService,
    private readonly transactions: CallerTransactions,
  ) {}

  current(): TransactionHandle | undefined {
    return this.hosts
      .filter((host) => host.isTransactionActive())
      .map(storedIn)
      .find((tx) => this.isOurs(tx));
  }

  open<T>(work: (tx: TransactionHandle) => Promise<T>, options: TransactionOptions): Promise<T> | undefined {
    const { queue } = this.module;
    if (queue.dataSource || this.hosts.length === 0) return undefined;
    return this.openingHost().then((host) =>
      host ? openWithHost(host, work, options) : queue.transaction(work, options),
    );
  }

  share({ tx, kept }: Scope): InContext | undefined {
    const hosts = this.module.joins ? this.hosts.filter((host) => usesClientOf(host, tx)) : [];
    if (hosts.length === 0) return undefined;
    return (work) => hosts.reduce((inner, host) => () => lend(host, tx, kept, inner), work)();
  }

  leave<T>(work: () => T): T {
    return leaveHosts(this.hosts, work);
  }

  /** A copy of a host's store still has the ended transaction. */
  leaveEnded<T>(tx: TransactionHandle, work: () => T): T {
    const hosts = this.hosts.filter((host) => storedIn(host) === tx);
    return leaveHosts(hosts, work);
  }

  private get hosts(): readonly TransactionHost[] {
    const hosts = this.foundHosts ?? findHosts(this.discovery);
    // Before that, Nest may still be creating providers.
    if (this.module.queue.start.hasTables) this.foundHosts = hosts;
    return hosts;
  }

  /** An application may have several data sources. */
  private isOurs(tx: TransactionHandle): boolean {
    const runner = queryRunnerOf(tx);
    return !runner || dataSourceOf(runner) === this.module.queue.dataSource;
  }

  private openingHost(): Promise<TransactionHost | undefined> {
    return (this.opener ??= inOwnContext(() => hostAtHome(this.hosts, this.transactions)).catch((error: unknown) => {
      this.opener = undefined;
      throw error;
    }));
  }
}

/** Looks at the methods of the class, because most applications don't have this package, and bundlers rename classes. */
function isHost(instance: unknown): instance is TransactionHost {
  // Providers may be proxies that throw for other properties.
  const methods = Object((instance as object | undefined)?.constructor?.prototype) as object;
  // Until Nest has called the constructor, a provider is an empty object with the right prototype.
  return (
    ['tx', 'isTransactionActive', 'withTransaction'].every((name) => name in methods) &&
    Object.keys(instance as object).length > 0
  );
}

const findHosts = (discovery: DiscoveryService): TransactionHost[] => [
  ...new Set(discovery.getProviders().flatMap(({ instance }) => (isHost(instance) ? [instance] : []))),
];

const marksOf = (client: unknown): readonly unknown[] =>
  askAdapters(client, (adapter, given) => adapter.marksOf?.(given)) ?? [];

/**
 * Undefined if the module doesn't open its transactions with a host of this client.
 *
 * @param timeout in ms
 */
const optionsFor = (client: unknown, timeout = 86_400_000): object | undefined =>
  askAdapters(client, (adapter, given) => adapter.hostOptions?.(given, timeout));

/** What the host's `tx` would be without {@link divertLateWork}. */
const storedIn = (host: TransactionHost): TransactionHandle =>
  Reflect.get(Object.getPrototypeOf(host), 'tx', host) as TransactionHandle;

/** Whether the host's repositories can work with `tx`. */
function usesClientOf(host: TransactionHost, tx: TransactionHandle): boolean {
  const [own, others] = [marksOf(storedIn(host)), marksOf(tx)];
  return own[0] !== undefined && own.every((mark, index) => mark === others[index]);
}

/** The stores whose transaction was removed by its commit, and not because the application has left it. */
const committedIn = new WeakMap<object, TransactionHandle>();

/**
 * Runs `work` with `tx` as the host's transaction. After a rollback it stays there, so that work that goes on fails
 * instead of writing through the pool.
 */
function lend<T>(host: TransactionHost, tx: TransactionHandle, kept: Promise<boolean>, work: () => T): T {
  if (!Object.hasOwn(host, 'tx')) divertLateWork(host);
  return host.cls.run({ ifNested: 'inherit' }, () => {
    host.setTxInstance(tx);
    const remove = (): void => {
      host.setTxInstance(undefined);
      committedIn.set(host.cls.get(), tx);
    };
    void kept.then((isKept) => isKept && remove());
    return work();
  });
}

/**
 * Changes the host instead of its store, because each `@Transactional()` method and `cls.run` works with a copy of the
 * store.
 */
function divertLateWork(host: TransactionHost): void {
  const lender = (): Scope | undefined =>
    Scope.all().find(({ tx, isRolledBack, statements }) => {
      if (!isRolledBack) return tx === storedIn(host);
      // Until its caller has committed, `tx` itself refuses the work of a nested call that was undone.
      return statements.state === 'committed' && (tx === storedIn(host) || tx === committedIn.get(host.cls.get()));
    });
  const get = (): unknown => {
    const scope = lender();
    if (!scope) return storedIn(host);
    const { state, client } = scope.statements;
    if (state === 'open') {
      noteHandOut(scope);
      return scope.tx;
    }
    const root = leaveHost(host, () => storedIn(host));
    if (state === 'committed' && !scope.isRolledBack) return root;
    const late = { wait: () => afterCommit(scope), refuseControl };
    return client.waitingCopy?.(root, late) ?? scope.tx;
  };
  Object.defineProperty(host, 'tx', { get, configurable: true });
  replaceMethod(host, 'withTransaction', (call, given) => {
    const [propagation] = given;
    const joinsOrOpens = typeof propagation !== 'string' || propagation === 'REQUIRED' || propagation === 'NESTED';
    const scope = joinsOrOpens ? lender() : undefined;
    if (!scope || scope.statements.state === 'open') return call(...given);
    return afterCommit(scope).then(() => leaveHost(host, () => call(...given)));
  });
}

/** Like the host's `withoutTransaction`, which takes only functions that return a promise. */
function leaveHost<T>(host: TransactionHost, work: () => T): T {
  if (!host.isTransactionActive()) return work();
  return host.cls.run({ ifNested: 'inherit' }, () => {
    host.setTxInstance(undefined);
    return work();
  });
}

const leaveHosts = <T>(hosts: readonly TransactionHost[], work: () => T): T =>
  hosts.reduce((inner, host) => () => leaveHost(host, inner), work)();

/** The host that can open transactions on the module's database. It opens a transaction with each to find out. */
async function hostAtHome(
  hosts: readonly TransactionHost[],
  transactions: CallerTransactions,
): Promise<TransactionHost | undefined> {
  for (const host of hosts.filter(({ tx }) => optionsFor(tx))) {
    try {
      await openWithHost(host, (tx) => transactions.join(tx, async () => undefined), {});
      return host;
    } catch (error) {
      if (Object(error).message !== otherDatabase) throw error;
    }
  }
  return undefined;
}

function openWithHost<T>(
  host: TransactionHost,
  work: (tx: TransactionHandle) => Promise<T>,
  { isolation, timeout }: TransactionOptions,
): Promise<T> {
  return host.withTransaction('REQUIRES_NEW', optionsFor(host.tx, timeout)!, async () => {
    // Each client spells its option differently.
    if (isolation) await openTransaction(host.tx).query(`SET TRANSACTION ISOLATION LEVEL ${isolation}`, []);
    return await work(withPgQuery(host.tx));
  });
}
