import type { TransactionHandle } from '../adapter';
import { clientOf } from '../registry';
import { behindProxy } from '../watch';

/** The signature of the method `query` of a `pg` client. */
type Query = (
  statement: string | { readonly text: string; readonly values?: unknown[] },
  values?: unknown[],
) => Promise<unknown>;

/**
 * Adds the method `query` of a `pg` client to a transaction of Prisma or Drizzle. So the manual's calls of `tx.query`
 * also work where the application's `TransactionHost` opens the transaction.
 */
export function withPgQuery(tx: TransactionHandle): TransactionHandle {
  return new Proxy(tx, {
    get(_, name, receiver) {
      if (name === 'query') return createPgQuery(receiver, Reflect.get(tx, name));
      return name === behindProxy ? tx : Reflect.get(tx, name);
    },
  });
}

/**
 * Builds a `pg`-style `query` method that runs its statements in `tx`.
 *
 * @param ownQuery the client's own property `query`, whose members stay available
 */
function createPgQuery(tx: TransactionHandle, ownQuery: unknown): Query {
  const query: Query = async (statement, values) => {
    const open = clientOf(tx);
    const client = await open.pgClient?.();
    if (client) return client.query(statement, values);
    const [text, parameters = []] =
      typeof statement === 'string' ? [statement, values] : [statement.text, values ?? statement.values];
    if (open.execute && /^\s*(INSERT|UPDATE|DELETE|MERGE)\b/i.test(text) && !/\bRETURNING\b/i.test(text)) {
      return { rows: [], rowCount: await open.execute(text, parameters) };
    }
    const rows = await open.query(text, parameters as string[]);
    // Postgres.js counts the changed rows.
    return { rows, rowCount: (rows as { count?: number }).count ?? rows.length };
  };
  // Drizzle's relational queries, and a Prisma model of that name, are properties of `query`.
  return new Proxy(query, { get: (_, name) => Object(ownQuery)[name] ?? Reflect.get(query, name) });
}
