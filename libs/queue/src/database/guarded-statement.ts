import { prepared, type PreparedStatement } from './host-connection';
import { ownTypes } from './type-parsers';

/**
 * A transaction-local setting that lists the running calls of a transaction. It disappears with the transaction, and
 * with a savepoint that is rolled back.
 */
const setting = 'deliveries.open';

/**
 * SQL condition: the transaction or savepoint in which a call began is still open. The parameter is the call's token,
 * or null if TypeORM's events guarantee it.
 *
 * It is part of the statement that writes, because no client can tell in time: many still send a statement while
 * ROLLBACK is running. It would run after it, in no transaction or in that of the next request. An SQL error would
 * abort that one.
 *
 * @internal
 */
export const isOpen = (parameter = '$1'): string =>
  `coalesce(strpos(current_setting('${setting}', true), ${parameter}::text) > 0, ${parameter}::text IS NULL)`;

/** The arguments of `concat` that name the database and its table of deliveries, if it has one. */
const homeParts = (schema: string): string =>
  `current_catalog, '/', to_regclass('${schema.replaceAll("'", "''")}.deliveries')::oid`;

export const homeSql = (schema: string): string => `concat(${homeParts(schema)})`;

/**
 * A column that adds a token to the list, and returns what identifies the transaction and the database. Many clients
 * have it parsed at each call, and separate columns would cost a sixth more. $1 token
 *
 * @param spent SQL for a token to remove from the list
 */
export const enterColumn = (schema: string, spent = "''"): string =>
  `concat(pg_current_xact_id(), ' ', right(set_config('${setting}', concat(replace(current_setting('${setting}', true), ${spent}::text, ''), $1::text), true), 16), ${homeParts(schema)}) AS entered`;

/** Splits the value of {@link enterColumn}: the id of the transaction, the end of the list, and the home. */
export function readEntered(entered: string, token: string): { xid?: string | undefined; home?: string } {
  const at = entered.indexOf(token);
  return at < 0 ? {} : { xid: /^\d+/.exec(entered)?.[0], home: entered.slice(at + token.length) };
}

interface Text {
  readonly text: string;
  /** Prepares the statement. */
  readonly name: string | undefined;
}

/**
 * A statement for the caller's transaction, whose parameters are passed as text. Each of its parts that writes needs
 * the condition {@link isOpen}.
 *
 * @internal
 */
export class GuardedStatement {
  /** For TypeORM, whose token is always null. */
  readonly plain: Text & { readonly types: typeof ownTypes };
  /** Returns one row: the rows as JSON, because clients decode types differently, or null if the transaction has ended. */
  readonly answered: Text;
  /** Replaces `plain` where it can be prepared. It takes the values after the token. */
  declare readonly cheaper?: PreparedStatement;

  /**
   * @param parts the statement's CTEs
   * @param options.rows a query of what it returns, as text, boolean or integer
   * @param options.name prepares the statement. Only for those that don't search tables: a plan that was made while a
   *   table was small reads all of it later. It must cast each parameter to one type only
   * @param options.token the parameter with the call's token
   */
  constructor(parts: string, options: { rows?: string; name?: string; token?: string } = {}) {
    const { rows, name, token = '$1' } = options;
    const answer = rows === undefined ? "'[]'" : `coalesce((SELECT json_agg(r) FROM (${rows}) AS r)::text, '[]')`;
    const named = (text: string): Text => ({ text, name: name && prepared(name, text).name });
    const plain = `WITH ${parts} ${rows ?? 'SELECT WHERE false'}`;
    // `pg` sends text as it is, so parameters can have their final types. Statements without a name may contain a
    // caller's SQL.
    const typed = name ? plain.replaceAll(/(\$\d+)::text::/g, '$1::') : plain;
    this.plain = { ...named(typed.replaceAll(isOpen(token), () => `${token}::text IS NULL`)), types: ownTypes };
    this.answered = named(`WITH ${parts} SELECT CASE WHEN ${isOpen(token)} THEN ${answer} END AS answer`);
  }
}

/**
 * Calls a function of the schema that checks the token itself. It takes text, the token first, and returns text, or
 * null if the transaction has ended. The statement is so short that it costs little where it can't be prepared.
 *
 * @internal
 */
export function guardedCall(schema: string, name: string, parameters: number): GuardedStatement {
  const values = Array.from({ length: parameters }, (_, index) => `$${index + 1}`);
  return answering(`deliveries_${name}`, `SELECT ${schema}.${name}(${values.join(', ')}) AS answer`);
}

/**
 * A `Shortcut` for a function that doesn't enter the transaction itself. Only an id that was assigned before the
 * statement proves that a transaction is open. $1 token · $2 the module's home
 *
 * @param call SQL that writes, and returns text
 */
export function enteringCall(schema: string, call: string): GuardedStatement {
  const addToken = `set_config('${setting}', concat(current_setting('${setting}', true), $1::text), true)`;
  return answering(
    'deliveries_enter_with',
    `SELECT CASE WHEN pg_current_xact_id_if_assigned() IS NOT NULL AND ${homeSql(schema)} = $2::text THEN concat(pg_current_xact_id(), '=', ${call})
            ELSE concat(pg_current_xact_id(), left(${addToken}, 0), ' ', ${homeSql(schema)}) END AS answer`,
  );
}

/** A prepared statement that returns one column, `answer`, which is null if the transaction has ended. */
export function answering(name: string, text: string): GuardedStatement {
  const answered = prepared(name, text);
  return { answered, plain: { ...answered, types: ownTypes } };
}
