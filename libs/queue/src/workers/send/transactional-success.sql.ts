// A transactional handler's delivery is marked as succeeded by the last statement of its transaction, if the claim
// still holds. A first statement would lock the row while the handler runs, so that no other worker could take over and
// no operator could cancel.
import { storeRun, thisProcess } from '../../core/delivery/last-run';
import { type Outcome, writableKind } from '../../core/delivery/outcome';
import { byId, stillPending, toArrayLiteral } from '../../core/delivery/row';
import { GuardedStatement, isOpen } from '../../database/connections/guarded-statement';
import { numberParameters, orderValues } from '../../database/connections/named-sql';
import type { Call } from './call';

/** An SQL condition: the delivery `d` has the id `$ids` and the token `$claimTokens`, which are single values. */
const isClaimed = `${byId('d', '$ids::text::uuid')} AND d.claim_token = $claimTokens::text::uuid`;

/**
 * Returns an SQL condition: the delivery `d` has one of `$ids` and one of `$claimTokens`. Like every statement that
 * waits for several rows, it locks them in id order.
 */
const isClaimedInBatch = (schema: string): string => `d.id = ANY (ARRAY (
    SELECT d.id
      FROM ${schema}.deliveries d
     WHERE d.id = ANY ($ids::text::uuid[])
       AND d.claim_token = ANY ($claimTokens::text::uuid[])
     ORDER BY d.id
       FOR UPDATE))`;

/** The parameters of every statement that writes a success, after the call's token. `$xid` is the transaction's id. */
const successParameters = ['ids', 'claimTokens', 'xid', 'runningMs', 'process'] as const;

/** A parameter of a statement that writes a success. Only skips have a `reason`, and only some runs an `output`. */
type SuccessParameter = (typeof successParameters)[number] | 'reason' | 'output';

/**
 * Builds the SQL that marks a delivery as succeeded if its claim still holds. The row stays locked until the commit, so
 * no other claim can take over.
 *
 * @param claimed {@link isClaimed} or {@link isClaimedInBatch}
 * @param extraAssignments further assignments, each followed by a comma
 */
const succeedSql = (schema: string, claimed: string, extraAssignments = '', lastError = 'NULL'): string => `settled AS (
  UPDATE ${schema}.deliveries d
     SET status = 'succeeded',
         settled_at = clock_timestamp(),
         last_error = ${lastError},
         claim_token = NULL,
         lease_expires_at = NULL,
         parked = false,
         ${extraAssignments}
         ${storeRun('clock_timestamp()', '$runningMs::text::float8', '$process::text')}
   WHERE ${claimed}
     AND ${stillPending('d')}
     AND d.lease_expires_at > clock_timestamp()
     AND ${isOpen('$token')}
     AND pg_current_xact_id() = $xid::text::xid8
  RETURNING d.id, d.attempts, d.run_started_at
)`;

/** Builds the SQL that settles a delivery as skipped, and records that attempt with its `$reason`. */
const skipSql = (schema: string, claimed: string, extraAssignments = ''): string => `
${succeedSql(schema, claimed, extraAssignments, '$reason::text')},
attempt AS (
  INSERT INTO ${schema}.delivery_attempts (delivery_id, number, started_at, ended_at, outcome, error)
  SELECT id, attempts, run_started_at, clock_timestamp(), 'skipped', $reason::text
    FROM settled
)`;

/** A statement that writes a success, and its parameters after the call's token. */
interface SuccessStatement {
  readonly statement: GuardedStatement;
  readonly parameters: readonly SuccessParameter[];
}

/** Builds the statement that writes a success, a variant that stores the handler's output, and one for a batch. */
function successStatements(
  schema: string,
  sql: typeof skipSql,
  commonParameters: readonly SuccessParameter[],
): Record<'plain' | 'withOutput' | 'forBatch', SuccessStatement> {
  const build = (parameters: readonly SuccessParameter[], parts: string): SuccessStatement => {
    const text = numberParameters(['token', ...parameters], parts);
    return { statement: new GuardedStatement(text, { rows: 'SELECT attempts FROM settled' }), parameters };
  };
  return {
    plain: build(commonParameters, sql(schema, isClaimed)),
    withOutput: build([...commonParameters, 'output'], sql(schema, isClaimed, 'output = $output::text::jsonb,')),
    forBatch: build(commonParameters, sql(schema, isClaimedInBatch(schema))),
  };
}

/** The statements that settle a call's deliveries inside the handler's transaction. Each returns a row per delivery. */
export class SuccessStatements {
  private readonly succeed: ReturnType<typeof successStatements>;
  private readonly skip: ReturnType<typeof successStatements>;

  constructor(schema: string) {
    this.succeed = successStatements(schema, succeedSql, successParameters);
    this.skip = successStatements(schema, skipSql, [...successParameters, 'reason']);
  }

  /**
   * Chooses the statement for a call that has succeeded or skipped, and returns it with its values after the token.
   *
   * @param xid the id of the handler's transaction
   */
  build(call: Call, outcome: Outcome, xid: string): { statement: GuardedStatement; values: string[] } {
    const { first, others, claims, isShared, output, runningMs } = call;
    const { plain, withOutput, forBatch } = outcome.type === 'skipped' ? this.skip : this.succeed;
    const withoutOutput = isShared ? forBatch : plain;
    const { statement, parameters } = output === undefined ? withoutOutput : withOutput;
    const values = orderValues(parameters, {
      ids: isShared ? toArrayLiteral(claims.map(({ delivery }) => delivery.id)) : first.delivery.id,
      claimTokens: isShared ? toArrayLiteral([first.token, others[0]!.token]) : first.token,
      xid,
      runningMs: String(runningMs),
      process: thisProcess,
      reason: outcome.type === 'skipped' ? writableKind(outcome.reason) : '',
      output: output ?? '',
    });
    return { statement, values };
  }
}
