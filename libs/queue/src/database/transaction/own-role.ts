import { escapeLiteral, type QueryResult } from 'pg';
import type { ClientTransaction } from '../clients/adapter';
import type { GuardedStatement } from '../connections/guarded-statement';
import { ownTypes } from '../connections/type-parsers';
import type { CallerTransaction } from './caller-transaction';

/**
 * Builds the statement that saves the current database role and switches to `role`. It returns a row if they differed.
 * Going back to `none` for the whole session also undoes a `SET ROLE` without `LOCAL`, which would stay on the pool's
 * connection.
 */
const switchRoleSql = (role: string): string =>
  `SELECT set_config('deliveries.role', current_setting('role'), true)
          || set_config('role', ${escapeLiteral(role)}, ${role !== 'none'}) AS roles
    WHERE current_setting('role') <> ${escapeLiteral(role)}`;

/**
 * The statement that restores the handler's database role. Deferred triggers and MikroORM's flush still follow, and
 * must not escape the handler's row-level security.
 */
const restoreRoleSql = `SELECT set_config('role', current_setting('deliveries.role'), true) AS role`;

/** The status that `pg` reports for a connection that is in no transaction. */
const idleStatus = 'I';

/**
 * The first parameter of a statement's `plain` form, in SQL. That form gets null instead of the call's token, because
 * its sender checks that the transaction is open.
 */
const noToken = 'NULL';

/**
 * Runs a statement with the role that the transaction began with, since a handler's role may have no access to the
 * queue's tables. PostgreSQL checks privileges before a statement runs, so the switch has to be a separate statement.
 *
 * @param values the statement's parameters after the token
 */
export async function queryAsRole(
  role: string,
  client: ClientTransaction,
  tx: CallerTransaction,
  statement: GuardedStatement,
  values: readonly string[],
): Promise<object[]> {
  const connection = await (client.pgClient?.() ?? client.lentConnection?.());
  let switched: object[];
  let rows: object[];
  if (connection) {
    if (client.hasEnded?.() || connection.getTransactionStatus?.() === idleStatus) throw tx.tooLate();
    // PostgreSQL runs two statements in one round trip only if the query has no parameters. So each value is escaped,
    // and replaces its placeholder. The text is searched only once, so a placeholder within a value stays as it is.
    const literals = [noToken, ...values.map((value) => escapeLiteral(value))];
    const inlined = statement.plain.text.replaceAll(/\$(\d+)/g, (_, number: string) => literals[Number(number) - 1]!);
    const results: unknown = await connection.query({ text: `${switchRoleSql(role)}; ${inlined}`, types: ownTypes });
    const [switchResult, statementResult] = results as [QueryResult, QueryResult];
    switched = switchResult.rows;
    rows = statementResult.rows;
  } else {
    switched = await client.query(switchRoleSql(role), []);
    rows = await tx.query(statement, [tx.token, ...values]);
  }
  if (switched.length > 0) await client.query(restoreRoleSql, []);
  return rows;
}
