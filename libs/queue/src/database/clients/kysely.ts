import { type ClientAdapter, hasMethod } from './adapter';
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
  recognizes: (candidate) => hasMethod(candidate, 'executeQuery'),
  open(tx) {
    if (!tx.isTransaction) return undefined;
    return {
      client: 'kysely',
      connection: tx,
      origin: kyselyOrigin(tx),
      watch: (gate) => watchKysely(tx.getExecutor(), gate),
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
  identityMarks(candidate) {
    const origin = kyselyOrigin(candidate);
    return origin && [origin];
  },
};

/** Returns the object that a Kysely instance shares with all of its transactions. */
const kyselyOrigin = (candidate: Partial<Kysely>): object | undefined => candidate.getExecutor?.().adapter;

/**
 * Passes a Kysely transaction's statements through the gate. Its executor runs one statement at a time, so none can be
 * delayed for another.
 */
async function watchKysely(executor: Executor, gate: Gate): Promise<Watch> {
  const waitForConnection = (): Promise<object> => executor.provideConnection(async (provided: object) => provided);
  const connection = await waitForConnection();
  const stop = (): void => restorers.forEach((restore) => restore());
  const restorers: (() => void)[] = [
    replaceMethod(connection, 'executeQuery', (execute, args) =>
      sendOnConnection(gate, stop, () => execute(...args), args[0].sql),
    ),
    replaceMethod(connection, 'streamQuery', (stream, args) => {
      void gate.admit();
      return stream(...args);
    }),
  ];
  return { isComplete: true, queued: waitForConnection, stop };
}

/** Copies a Kysely instance for late work. The copy waits for the commit before it takes a connection. */
function waitingCopy(root: Kysely, { wait, refuseControl }: LateWork): object {
  const executor = root.getExecutor();
  const provider = {
    provideConnection: (...args: unknown[]) => wait().then(() => executor.provideConnection(...args)),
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
