import { type ClientAdapter, has } from './adapter';
import type { LateWork } from './waiting';
import { type Call, type Gate, replaceMethod, sendOnConnection, type Watch } from './watch';

/** The members of a Kysely instance or transaction that the adapter uses. */
interface Kysely {
  readonly isTransaction: boolean;
  executeQuery(compiled: object): Promise<{ readonly rows: any[] }>;
  withPlugin(plugin: object): Kysely;
  withoutPlugins(): Kysely;
  /** Marked as internal. Plugins see neither the connection nor the error of a statement. */
  getExecutor(): Executor;
}

/** Kysely's internal query executor, which provides the connection and applies the plugins. */
interface Executor {
  /** The dialect's adapter, which is the same object for a root client and its transactions. */
  readonly adapter: object;
  provideConnection: Call;
  withConnectionProvider(provider: object): Executor;
  withPlugin: (plugin: object) => Executor;
}

/** The adapter that lets the module use Kysely's transactions. */
export const kysely: ClientAdapter<Kysely> = {
  name: 'kysely',
  advice: {
    passed: 'Kysely instance',
    instead: 'the transaction that db.transaction().execute(async (tx) => …) passes to you',
  },
  errors: { ended: { message: /transaction (is|was) already/i } },
  recognizes: (given) => has(given, 'executeQuery'),
  open(tx) {
    if (!tx.isTransaction) return undefined;
    return {
      client: 'kysely',
      connection: tx,
      origin: originOf(tx),
      watch: (gate) => watch(tx.getExecutor(), gate),
      async query(sql, parameters) {
        const query = { kind: 'RawNode', sqlFragments: [sql], parameters: [] };
        // Plugins may rename columns.
        const result = await tx
          .withoutPlugins()
          .executeQuery({ sql, parameters, query, queryId: { queryId: 'nest-deliveries' } });
        return result.rows;
      },
      waitingCopy,
    };
  },
  marksOf(given) {
    const origin = originOf(given);
    return origin && [origin];
  },
};

/** Returns the object that a Kysely instance shares with all of its transactions. */
const originOf = (given: Partial<Kysely>): object | undefined => given.getExecutor?.().adapter;

/**
 * Passes a Kysely transaction's statements through the gate. Its executor runs one statement at a time, so none can be
 * held for another.
 */
async function watch(executor: Executor, gate: Gate): Promise<Watch> {
  const takeTurn = (): Promise<object> => executor.provideConnection(async (provided: object) => provided);
  const connection = await takeTurn();
  const stop = (): void => restorers.forEach((restore) => restore());
  const restorers: (() => void)[] = [
    replaceMethod(connection, 'executeQuery', (execute, given) =>
      sendOnConnection(gate, stop, () => execute(...given), given[0].sql),
    ),
    replaceMethod(connection, 'streamQuery', (stream, given) => {
      void gate.admit();
      return stream(...given);
    }),
  ];
  return { isComplete: true, queued: takeTurn, stop };
}

/** Copies a Kysely instance for late work. The copy waits for the commit before it takes a connection. */
function waitingCopy(root: Kysely, { wait, refuseControl }: LateWork): object {
  const executor = root.getExecutor();
  const provider = {
    provideConnection: (...given: unknown[]) => wait().then(() => executor.provideConnection(...given)),
  };
  const plugin = {
    transformQuery({ node }: { node: { sqlFragments?: string[] } }): object {
      refuseControl(node.sqlFragments?.join(' ') ?? '');
      return node;
    },
    transformResult: async ({ result }: { result: unknown }) => result,
  };
  // Kysely's fields are private. Only methods such as `withPlugin` make an instance with another executor, which they
  // get from the present one.
  const copy = root.withoutPlugins();
  copy.getExecutor().withPlugin = () => executor.withConnectionProvider(provider).withPlugin(plugin);
  return copy.withPlugin(plugin);
}
