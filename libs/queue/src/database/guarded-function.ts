import { answering, enterColumn, type GuardedStatement, homeSql, isOpen } from './guarded-statement';
import { prepared, type PreparedStatement } from './host-connection';

/** A transaction-local setting that carries the argument, and then the result. */
const setting = 'deliveries.call';

/** A function of the schema that writes in the caller's transaction. It takes `jsonb` and returns `text`. */
export class GuardedFunction {
  /**
   * The first statement of a call: it enters the transaction, and calls the function at once if that is safe. Otherwise
   * `answer` is null. $1 token · $2 the module's home · $3 argument · $4 a spent token
   *
   * - Only an id that was assigned before this statement proves that a transaction is open. Timestamps don't: with
   *   parameters, those of statement and transaction differ even without BEGIN. So `answer` comes before the column
   *   that assigns an id.
   * - In a database without the function, naming it would abort the caller's transaction. `query_to_xml` is PostgreSQL's
   *   way to run dynamic SQL in a query. Its text is constant and returns no column, so it needs no XML support.
   */
  readonly opening: PreparedStatement;
  /** For a transaction that has been entered. $2 argument */
  readonly statement: GuardedStatement;

  /** @param schema quoted */
  constructor(schema: string, name: string) {
    const dynamic = `SELECT FROM set_config('${setting}', ${schema}.${name}(current_setting('${setting}')::jsonb), true)`;
    const opening = `
SELECT CASE WHEN pg_current_xact_id_if_assigned() IS NULL OR ${homeSql(schema)} IS DISTINCT FROM $2::text THEN NULL
            WHEN set_config('${setting}', $3::text, true) IS NULL THEN NULL
            WHEN query_to_xml('${dynamic.replaceAll("'", "''")}', false, true, '') IS NOT NULL THEN current_setting('${setting}')
       END AS answer, ${enterColumn(schema, '$4')}`;
    this.opening = prepared('deliveries_open', opening);
    this.statement = answering(
      'deliveries_call',
      `SELECT CASE WHEN ${isOpen()} THEN ${schema}.${name}($2::text::jsonb) END AS answer`,
    );
  }
}
