import { createHash } from 'node:crypto';
import type { PoolClient, QueryConfig } from 'pg';
import { listenToReplies } from './pg-replies';
import { ownTypes } from './type-parsers';

/** Properties of one of the application's connections. They are queried once per connection. */
interface HostConnection {
  /** There is no pooler in between, which could run the next statement on a connection without our prepared statements. */
  readonly isDirect: boolean;
  /** The default isolation level is READ COMMITTED. */
  readonly isReadCommitted: boolean;
}

const known = new WeakMap<PoolClient, HostConnection>();

/**
 * Queries the properties of a connection. A pooler makes up the process id that clients receive when they connect, so
 * an id that differs from `pg_backend_pid()` reveals a pooler.
 *
 * @param check called right before the query, which runs once per connection
 */
export async function hostConnection(client: PoolClient, check?: () => void): Promise<HostConnection> {
  const found = known.get(client);
  if (found) return found;
  check?.();
  const { rows } = await client.query<HostColumns>({ text: `SELECT ${hostColumns}`, types: ownTypes });
  return noteConnection(client, rows[0]!);
}

export const hostColumns = `pg_backend_pid() AS pid, current_setting('default_transaction_isolation') AS isolation`;

export interface HostColumns {
  readonly pid: number;
  readonly isolation: string;
}

export function noteConnection(client: PoolClient, { pid, isolation }: HostColumns): HostConnection {
  const isDirect = (client as { processID?: number | null }).processID === pid;
  const connection = { isDirect, isReadCommitted: isDirect && isolation === 'read committed' };
  if (isDirect && !known.has(client)) watchForReset(client);
  known.set(client, connection);
  return connection;
}

/** `pg` never prepares a statement twice, and in a transaction a missing one can't be sent again. */
function watchForReset(client: PoolClient): void {
  listenToReplies(client, {
    onCommand(tag) {
      if (tag === 'DISCARD ALL' || tag.startsWith('DEALLOCATE')) stopPreparing(client);
    },
    // A function can drop the statements without such a tag. 26000: invalid_sql_statement_name
    onError(code) {
      if (code === '26000') stopPreparing(client);
    },
  });
}

/** Treats a connection like one of a pooler from now on, because its session doesn't keep prepared statements. */
export function stopPreparing(client: PoolClient): void {
  known.set(client, { isDirect: false, isReadCommitted: false });
}

export const knownConnection = (client: PoolClient): HostConnection | undefined => known.get(client);

export interface PreparedStatement {
  readonly name: string;
  readonly text: string;
}

const namedQueries = new Map<string, QueryConfig>();

/** `pg` copies the own properties of a query slowly, but keeps its prototype. */
export function namedQuery(name: string, text: string): QueryConfig {
  if (namedQueries.get(name)?.text !== text) namedQueries.set(name, { name, text, types: ownTypes });
  return Object.create(namedQueries.get(name)!) as QueryConfig;
}

/** Gives a statement a unique name, because modules for several schemas may share a connection. */
export function prepared(name: string, text: string): PreparedStatement {
  return { name: `${name}_${createHash('sha256').update(text).digest('hex').slice(0, 16)}`, text };
}

/**
 * Sends a statement in the tick of the call, prepared if the connection allows it. The first one on a connection also
 * finds that out.
 *
 * @param statement a SELECT of one row that ends with its columns
 */
export async function selectPrepared<Row extends object>(
  client: PoolClient,
  { name, text }: PreparedStatement,
  values: readonly unknown[],
): Promise<Row[]> {
  const connection = known.get(client);
  if (connection) {
    const query = connection.isDirect ? namedQuery(name, text) : { text, types: ownTypes };
    return (await client.query<Row>(query, [...values])).rows;
  }
  const { rows } = await client.query<HostColumns>({ text: `${text}, ${hostColumns}`, types: ownTypes }, [...values]);
  const { pid, isolation, ...row } = rows[0]!;
  noteConnection(client, { pid, isolation });
  return [row as Row];
}
