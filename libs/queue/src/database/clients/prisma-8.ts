// Prisma 8 returns only the columns that a statement declares, so code that reads a result passes `columns` to `query`.
// It also rejects a statement that has run if the transaction ends first, which the adapter reports as
// `dropsLateResults`.
import { types } from 'node:util';
import { type ClientAdapter, hasMethod } from './adapter';
import { behindProxy, type Gate, interceptCalls, watchedHandle, withWatchedCallback, wrapProperties } from './watch';

/** The members of a Prisma 8 client or transaction that the adapter uses. All are public. */
interface Prisma8 {
  readonly raw: { sql(parts: readonly string[], ...values: unknown[]): RawSql };
  readonly orm: unknown;
  /** Whether the transaction has ended. A root client doesn't have it. */
  readonly invalidated?: boolean;
  /** Only a root client has this method. */
  readonly runtime?: unknown;
  query(plan: unknown): PromiseLike<any[]>;
  execute(plan: unknown): Promise<{ affectedRows: number }>;
}

/** A piece of SQL, which becomes an expression or a plan once Prisma knows the type of its result. */
interface RawSql {
  returns(type: object): unknown;
  returnsRow(columns: object): { build(): unknown };
  affectedCount(): { build(): unknown };
}

const textType = { codecId: 'pg/text@1', nullable: true };

/** The adapter for Prisma 8, which shares no API with earlier versions. */
export const prisma8: ClientAdapter<Prisma8> = {
  name: 'prisma 8',
  advice: { passed: 'Prisma client', instead: 'the tx that db.transaction(async (tx) => …) passes to you' },
  errors: { ended: { message: /transaction operation after the transaction has ended/ } },
  recognizes: (candidate) =>
    typeof candidate.orm === 'object' &&
    hasMethod(Object(candidate.raw), 'sql') &&
    (typeof candidate.invalidated === 'boolean' || hasMethod(candidate, 'runtime')),
  open(tx, { watched }) {
    if (tx.invalidated === undefined) return undefined;
    return {
      client: 'prisma 8',
      connection: tx,
      origin: tx.raw,
      dropsLateResults: !tx.invalidated,
      survivesTermination: true,
      watch: (gate, handle) => ({ isComplete: false, handle: watchedTransaction(handle, gate) }),
      async query(text, values, _name, columns) {
        const sql = toRawSql(tx, text, values);
        if (columns) {
          const row = Object.fromEntries(columns.map((name) => [name, textType]));
          return await watched.query(sql.returnsRow(row).build());
        }
        const { affectedRows } = await watched.execute(sql.affectedCount().build());
        // These rows are undefined, so code that reads one without naming its columns fails.
        return Array.from({ length: affectedRows });
      },
    };
  },
};

/** Converts a statement with numbered parameters to Prisma's template. */
function toRawSql({ raw }: Prisma8, text: string, values: readonly (string | null)[]): RawSql {
  if (values.length === 0) return raw.sql([text]);
  // Prisma binds null only through an import. An expression is sent once, however often the statement uses it.
  const expressions = values.map((value) => (value === null ? raw.sql`NULL` : raw.sql`${value}`).returns(textType));
  const used = [...text.matchAll(/\$(\d+)/g)].map(([, number]) => expressions[Number(number) - 1]);
  return raw.sql(text.split(/\$\d+/), ...used);
}

/** Wraps the members of a transaction that run statements. `orm` doesn't go through `query` and `execute`. */
function watchedTransaction(tx: object, gate: Gate): object {
  const watchNested = (inner: object): object => watchedTransaction(inner, gate);
  // A prepared statement gets `tx` as an argument, and runs on members whose keys are symbols.
  const withWatchedSymbols = new Proxy(tx, {
    get(_, name) {
      const value: unknown = Reflect.get(tx, name);
      if (name === behindProxy) return value ?? tx;
      return typeof name === 'symbol' && name !== watchedHandle ? watchedMember(tx, value, gate) : value;
    },
  });
  return wrapProperties(withWatchedSymbols, (value, name) => {
    if (['orm', 'query', 'execute'].includes(name)) return watchedMember(tx, value, gate);
    if (name !== 'transaction') return value;
    return interceptCalls(value, (args) => value.apply(tx, withWatchedCallback(args, watchNested)));
  });
}

/** Follows a chain of calls to its statement. That starts at a call which returns a promise, or else at `then`. */
function watchedMember(owner: object, member: any, gate: Gate): unknown {
  if (typeof member === 'object' && member !== null) return watchedObject(member, gate);
  return interceptCalls(member, (args) => {
    void gate.admit();
    const result: unknown = member.apply(owner, args);
    return types.isPromise(result) ? gate.send(() => result) : watchedMember(owner, result, gate);
  });
}

/** Wraps a link of such a chain: a namespace, a collection, or a result that wasn't read yet. */
function watchedObject(link: any, gate: Gate): object {
  // Frozen objects are data, such as plans, and a proxy must not replace their properties.
  if (Object.isFrozen(link)) return link;
  return wrapProperties(link, (value, name) => {
    // `prepared` only describes queries, and runs none.
    if (name === 'prepared') return value;
    // `using` is frozen, but its methods continue the chain.
    if (name === 'using' && value) return watchedObject({ ...value }, gate);
    if (name !== 'then' || !value) return watchedMember(link, value, gate);
    return (...args: any[]) => gate.send(async () => await link).then(...args);
  });
}
