import type { PoolClient } from 'pg';
import { hostConnection, knownConnection, namedQuery, selectPrepared } from '../connections/host-connection';
import { ownTypes } from '../connections/type-parsers';
import { type ClientAdapter, hasMethod } from './adapter';
import { type Gate, replaceMethod, sendOnConnection, type Watch } from './watch';

/**
 * The members of a `pg` client or pool that the adapter uses. `connections/` reads two private members as well:
 * `connection` in `pg-replies.ts`, and `processID` in `host-connection.ts`.
 */
interface PgClient extends PoolClient {
  /** The number of connections, which only a pool has. */
  readonly totalCount?: number;
}

/** The adapter that lets the module use transactions on a `pg` client. */
export const pg: ClientAdapter<PgClient> = {
  name: 'pg',
  advice: {
    passed: 'pool or client',
    instead: 'a client of pool.connect() after BEGIN, and use the same client until COMMIT',
  },
  errors: { poolTimeout: { message: /timeout exceeded when trying to connect/ } },
  recognizes: (candidate) => candidate.totalCount !== undefined || isPgClient(candidate),
  open(client) {
    if (client.totalCount !== undefined) return undefined;
    return {
      client: 'pg',
      connection: client,
      origin: client,
      pgClient: async () => client,
      watch: (gate) => watchPg(client, gate),
      query: (text, values, name) => queryPg(client, text, values, name),
      atOnce: (statement, values) => selectPrepared(client, statement, values),
    };
  },
};

export const isPgClient = (candidate: unknown): candidate is PoolClient =>
  hasMethod(Object(candidate) as PoolClient, 'escapeLiteral');

/**
 * Runs a statement on a `pg` client with the module's type parsers, and returns its rows.
 *
 * @param name prepares the statement, if the connection allows it
 */
export async function queryPg<Row extends object>(
  client: PoolClient,
  text: string,
  values: readonly (string | null)[],
  name?: string,
): Promise<Row[]> {
  const isPrepared = name !== undefined && (knownConnection(client) ?? (await hostConnection(client))).isDirect;
  const query = isPrepared ? namedQuery(name, text) : { text, types: ownTypes };
  return (await client.query<Row & Record<string, unknown>>(query, [...values])).rows;
}

/**
 * Delays a cursor's `close` until the cursor has been sent. `pg-cursor` ignores an earlier `close`, and would then
 * block its connection.
 */
function closeAfter(sent: Promise<unknown>, cursor: { close?: unknown } | undefined): void {
  if (typeof cursor?.close !== 'function') return;
  const restore = replaceMethod(cursor, 'close', (close, args) => sent.then(() => close(...args)));
  void sent.then(restore);
}

/**
 * Watches a connection of `pg`, whose `query` takes a callback, returns a promise, or starts a cursor or stream.
 *
 * @param currentCheckout returns a value that changes each time that the pool hands the connection out. The pool of
 *   `pg` sets a new `release`
 */
export function watchPg(
  client: object,
  gate: Gate,
  currentCheckout = (): unknown => Reflect.get(client, 'release'),
): Watch {
  const checkout = currentCheckout();
  const stop: () => void = replaceMethod(client, 'query', (query, args) => {
    // Some clients return the connection to the pool without a ROLLBACK if their COMMIT fails.
    if (gate.hasFailedToEnd && currentCheckout() !== checkout) {
      stop();
      return query(...args);
    }
    const [first] = args;
    // The end of a cursor, a stream or a query object with its own callback can't be seen here, so it is only admitted.
    if (!first || first.submit || first.callback) {
      const send = (): unknown => query(...args);
      const sent = gate.admit()?.then(send, send);
      if (!sent) return send();
      closeAfter(sent, first?.cursor ?? first);
      return first;
    }
    const text = String(first.text ?? first);
    const callbackIndex = args.findIndex((arg) => typeof arg === 'function');
    if (callbackIndex < 0) return sendOnConnection(gate, stop, () => query(...args), text);
    // The gate works with promises, so the callback's form is converted to one and back.
    const run = (): Promise<unknown> =>
      new Promise((resolve, reject) => {
        const settle = (error: unknown, result: unknown): void => (error ? reject(error) : resolve(result));
        query(...args.with(callbackIndex, settle));
      });
    const sending = sendOnConnection(gate, stop, run, text);
    return void sending.then((result) => args[callbackIndex](null, result), args[callbackIndex]);
  });
  return { isComplete: true, canHold: true, stop };
}
