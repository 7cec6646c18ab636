import { answerStatement, enterColumn, type GuardedStatement, homeSql, isOpen } from './guarded-statement';
import { prepared, type PreparedStatement } from './host-connection';
import { numberParameters } from './named-sql';

/** The name of the transaction-local setting that carries a function's argument, and then its result. */
const callSettingName = 'deliveries.call';

/**
 * The statements that call a database function in the caller's transaction, but only while that transaction is open.
 * The function takes `jsonb` and returns `text`.
 */
export class GuardedFunction {
  /**
   * The first statement of a call. It registers the call's token in the transaction, and calls the function at once if
   * that is safe. Otherwise `answer` is null. Its values are the token, the module's database ({@link homeSql}), the
   * argument, and a token that is no longer needed.
   *
   * - Only an id that was assigned before this statement proves that a transaction is open. Timestamps don't: with
   *   parameters, those of statement and transaction differ even without BEGIN. So `answer` comes before the column
   *   that assigns an id.
   * - Where the function is missing, naming it would abort the caller's transaction. `query_to_xml` is PostgreSQL's way
   *   to run dynamic SQL in a query. Its text is constant and returns no column, so it needs no XML support.
   */
  readonly opening: PreparedStatement;
  /** Calls the function in a transaction in which the call's token is already registered. $1 token · $2 argument */
  readonly statement: GuardedStatement;

  /** @param schema the quoted name */
  constructor(schema: string, name: string) {
    const callSql = `${schema}.${name}(current_setting('${callSettingName}')::jsonb)`;
    const dynamicCallSql = `SELECT FROM set_config('${callSettingName}', ${callSql}, true)`;
    const opening = `
SELECT CASE WHEN pg_current_xact_id_if_assigned() IS NULL OR ${homeSql(schema)} IS DISTINCT FROM $home::text THEN NULL
            WHEN set_config('${callSettingName}', $argument::text, true) IS NULL THEN NULL
            WHEN query_to_xml('${dynamicCallSql.replaceAll("'", "''")}', false, true, '') IS NOT NULL
            THEN current_setting('${callSettingName}')
       END AS answer, ${enterColumn(schema, '$spentToken', '$token')}`;
    this.opening = prepared('deliveries_open', numberParameters(['token', 'home', 'argument', 'spentToken'], opening));
    this.statement = answerStatement(
      'deliveries_call',
      `SELECT CASE WHEN ${isOpen()} THEN ${schema}.${name}($2::text::jsonb) END AS answer`,
    );
  }
}
