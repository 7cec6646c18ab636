import { prepared } from './host-connection';
import { numberParameters, placeholders } from './named-sql';
import { ownTypes } from './type-parsers';

/**
 * The name of the transaction-local setting that lists the tokens of the calls that run in a transaction. A call enters
 * a transaction by adding its token. The list disappears with the transaction, and with a savepoint that is rolled
 * back.
 */
const openCallsSettingName = 'deliveries.open';

/** SQL for the value of the setting {@link openCallsSettingName}. */
const openCallsSql = `current_setting('${openCallsSettingName}', true)`;

/**
 * SQL condition: the transaction or savepoint in which a call began is still open. The parameter is the call's token,
 * or null if TypeORM's events guarantee it.
 *
 * The condition is part of the statement that writes, because no client can tell in time: many still send a statement
 * while ROLLBACK is running. That statement would run after the rollback, in no transaction or in that of the next
 * request, which an SQL error would abort.
 *
 * @internal
 */
export const isOpen = (parameter = '$1'): string =>
  `coalesce(strpos(${openCallsSql}, ${parameter}::text) > 0, ${parameter}::text IS NULL)`;

/** The arguments of SQL's `concat` that identify the current database and its table of deliveries, if it has one. */
const homeParts = (schema: string): string =>
  `current_catalog, '/', to_regclass('${schema.replaceAll("'", "''")}.deliveries')::oid`;

/**
 * SQL for a connection's "home": a text that identifies its database and the table of deliveries there. Comparing it
 * with the module's own shows whether the caller's transaction runs in the right database.
 */
export const homeSql = (schema: string): string => `concat(${homeParts(schema)})`;

/**
 * The SQL column `entered`, which registers a call's token in the transaction, and returns what identifies the
 * transaction and the database. Many clients have it parsed at each call, and separate columns would cost a sixth
 * more.
 *
 * @param spentToken SQL for a token to remove from the list
 * @param token the parameter with the call's token
 */
export function enterColumn(schema: string, spentToken = "''", token = '$1'): string {
  const tokens = `concat(replace(${openCallsSql}, ${spentToken}::text, ''), ${token}::text)`;
  const addToken = `set_config('${openCallsSettingName}', ${tokens}, true)`;
  return `concat(pg_current_xact_id(), ' ', right(${addToken}, 16), ${homeParts(schema)}) AS entered`;
}

/**
 * Parses the value of {@link enterColumn} into the transaction's id and the {@link homeSql} of its database. Both are
 * missing if the value lacks the token, which separates them.
 */
export function readEntered(entered: string, token: string): { xid?: string | undefined; home?: string } {
  const tokenIndex = entered.indexOf(token);
  if (tokenIndex < 0) return {};
  return { xid: /^\d+/.exec(entered)?.[0], home: entered.slice(tokenIndex + token.length) };
}

/** The text of an SQL statement, which may be prepared under a name. */
interface StatementText {
  readonly text: string;
  /** The name under which the statement is prepared; undefined if it isn't. */
  readonly name: string | undefined;
}

/**
 * A statement that writes in the caller's transaction only while that is still open. Each of its parts that writes
 * needs the condition {@link isOpen}. Its parameters are passed as text.
 *
 * @internal
 */
export class GuardedStatement {
  /** The form of the statement for TypeORM, which returns ordinary rows. Its token is always null. */
  readonly plain: StatementText & { readonly types: typeof ownTypes };
  /**
   * The form of the statement that returns one value, `answer`: the rows as JSON, because clients decode types
   * differently, or null if the transaction has ended.
   */
  readonly answered: StatementText;

  /**
   * @param parts the statement's common table expressions
   * @param options.rows a query for the rows that it returns, with columns of type text, boolean or integer
   * @param options.name prepares the statement. Set it only for statements that don't search tables, because a plan
   *   that was made while a table was small reads all of it later. They must cast each parameter to one type only
   * @param options.token the parameter with the call's token
   */
  constructor(parts: string, options: { rows?: string; name?: string; token?: string } = {}) {
    const { rows, name, token = '$1' } = options;
    const answer = rows === undefined ? "'[]'" : `coalesce((SELECT json_agg(r) FROM (${rows}) AS r)::text, '[]')`;
    const named = (text: string): StatementText => ({ text, name: name && prepared(name, text).name });
    const plain = `WITH ${parts} ${rows ?? 'SELECT WHERE false'}`;
    // `pg` sends text as it is, so parameters can have their final types. Statements without a name may contain a
    // caller's SQL.
    const typed = name ? plain.replaceAll(/(\$\d+)::text::/g, '$1::') : plain;
    const withoutTokenCheck = typed.replaceAll(isOpen(token), () => `${token}::text IS NULL`);
    this.plain = { ...named(withoutTokenCheck), types: ownTypes };
    this.answered = named(`WITH ${parts} SELECT CASE WHEN ${isOpen(token)} THEN ${answer} END AS answer`);
  }
}

/**
 * Builds the statement that calls a database function which checks the call's token itself. The function takes text,
 * the token first, and returns text, or null if the transaction has ended. The statement is so short that it costs
 * little where it can't be prepared.
 *
 * @param parameters the names of the function's arguments after the token
 * @internal
 */
export function guardedCall(schema: string, name: string, parameters: readonly string[]): GuardedStatement {
  const sql = `SELECT ${schema}.${name}($token, ${placeholders(parameters)}) AS answer`;
  return answerStatement(`deliveries_${name}`, numberParameters(['token', ...parameters], sql));
}

/**
 * Builds the statement of a `Shortcut` whose function doesn't register the call's token itself. It runs `call` at once
 * if a transaction is open in the right database, and otherwise only registers the token. Only an id that was assigned
 * before the statement proves that a transaction is open. Its first values are the token and the module's
 * {@link homeSql}.
 *
 * @param call SQL that writes, and returns text
 * @param parameters the names of the parameters in `call`
 */
export function enteringCall(schema: string, call: string, parameters: readonly string[]): GuardedStatement {
  const addToken = `set_config('${openCallsSettingName}', concat(${openCallsSql}, $token::text), true)`;
  const sql = `SELECT CASE WHEN pg_current_xact_id_if_assigned() IS NOT NULL AND ${homeSql(schema)} = $home::text
            THEN concat(pg_current_xact_id(), '=', ${call})
            ELSE concat(pg_current_xact_id(), left(${addToken}, 0), ' ', ${homeSql(schema)}) END AS answer`;
  return answerStatement('deliveries_enter_with', numberParameters(['token', 'home', ...parameters], sql));
}

/**
 * Wraps SQL as a prepared {@link GuardedStatement}. It must return one column, `answer`, which is null if the
 * transaction has ended.
 */
export function answerStatement(name: string, text: string): GuardedStatement {
  const answered = prepared(name, text);
  return { answered, plain: { ...answered, types: ownTypes } };
}
