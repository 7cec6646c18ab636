import { createHash } from 'node:crypto';
import type { QueryConfig, QueryResult, QueryResultRow } from 'pg';
import { minuteMs } from '../../../utils/src';
import { DeliveriesLogger } from '../process/deliveries-logger';
import { codeOf, isOutage } from './connection-errors';
import type { ConnectionPool } from './connection-pool';
import { functionSettings, singleStatementSettingsSql } from './worker-settings';
import { onlyRow } from './only-row';

/** Returns a statement as migrations store it: without indentation, and with a placeholder for the quoted schema. */
export const storedText = (schema: string, text: string): string =>
  text.replaceAll(`${schema}.`, '${schema}.').replaceAll(/\n\s+/g, '\n').trim();

/**
 * Returns the name of the database function that runs a worker's statement behind a pooler. The name ends with a
 * digest, so a process can only call a function that does exactly what its own statement does.
 */
export function functionNameOf(schema: string, name: string, text: string): string {
  const hash = createHash('sha256').update(JSON.stringify([storedText(schema, text), functionSettings]));
  return `worker_${name.replace(/^deliveries_/, '')}_${hash.digest('hex').slice(0, 8)}`;
}

/** The result of checking which worker functions the database has, and whether they can be called directly. */
interface FunctionSurvey {
  /** The functions that the role may call. */
  readonly callable: readonly string[];
  /** Whether a worker function exists that the role may not call. */
  readonly isAnyForbidden: boolean;
  /** The name of a server setting that only a transaction can override, so that each call needs one. Empty for none. */
  readonly obstacle: string;
  /** The database's clock minus `performance.now()`, in ms. It is too small by the time that the reply took. */
  readonly clock: number;
}

/** The survey that stands in when no function can be used, so that each statement runs in a transaction. */
const noFunctions: FunctionSurvey = { callable: [], isAnyForbidden: false, obstacle: '', clock: 0 };

/** How long the result of a check for worker functions is cached. */
const surveyIntervalMs = 5 * minuteMs;
/** How long statements run without worker functions after PostgreSQL has refused a call. */
const fallbackAfterRefusalMs = 10_000;

/**
 * An SQL column that finds a server setting with which functions can't be called outside a transaction. It saves the
 * name for {@link surveySql}, before the transaction overrides the setting.
 *
 * @param timeoutMs how long a statement may take
 */
function saveBlockingSettingSql(timeoutMs: number): string {
  const isShorter = (name: string): string =>
    `WHEN nullif(current_setting('${name}', true), '0')::interval < interval '${timeoutMs} ms' THEN '${name}'`;
  return `set_config('deliveries.obstacle', CASE
    WHEN current_setting('default_transaction_isolation') <> 'read committed' THEN 'default_transaction_isolation'
    WHEN current_setting('array_nulls') = 'off' THEN 'array_nulls'
    ${isShorter('statement_timeout')} ${isShorter('transaction_timeout')} ELSE '' END, true)`;
}

/** Reads a {@link FunctionSurvey}: the worker functions that the role may call, and the database's clock. $1 schema */
const surveySql = `
SELECT coalesce(json_agg(proname) FILTER (WHERE may), '[]') AS callable, bool_and(may) IS FALSE AS "isAnyForbidden",
       current_setting('deliveries.obstacle') AS obstacle, date_part('epoch', clock_timestamp()) * 1000 AS clock
  FROM pg_proc, has_function_privilege(oid, 'EXECUTE') AS may
 WHERE proname ~ '^worker_.+_[0-9a-f]{8}$' AND pronamespace = to_regnamespace($1)`;

/** Whether PostgreSQL has rolled a statement back, and may accept it in another form. 57014 is `query_canceled`. */
const isRefused = (error: unknown): boolean => !isOutage(error) || codeOf(error) === '57014';

/**
 * Runs the workers' statements behind a pooler in transaction mode, where a session keeps neither their settings nor
 * prepared statements.
 *
 * Migrations have created a function for each frequent statement, which carries the settings and keeps the plan. A call
 * takes one round trip. Any other statement is planned each time, in a transaction with the settings, which takes
 * three.
 */
export class PooledStatements {
  private readonly logger = new DeliveriesLogger();
  /** Caches the name of each statement's database function, by the name of the statement. */
  private readonly functionNames = new Map<string, string>();
  /** The latest check for worker functions, which may still be running. */
  private survey = Promise.resolve(noFunctions);
  /** When the check for worker functions is repeated, by `performance.now()`. */
  private nextSurveyAt = 0;
  /** A sentence on why statements cost more than on a direct connection, and what helps. Undefined if they don't. */
  advice: string | undefined;

  /**
   * @param schema the quoted name
   * @param timeoutMs after this time, a call must no longer commit; 0 for no limit
   */
  constructor(
    private readonly pool: ConnectionPool,
    private readonly schema: string,
    private readonly timeoutMs: number,
  ) {}

  /** Runs a worker's statement as a call of its database function if possible, and otherwise in a transaction. */
  async query<Row extends QueryResultRow>(
    { name, text, values }: { name: string; text: string; values: unknown[] },
    mayRepeat: boolean,
  ): Promise<QueryResult<Row>> {
    const { callable, obstacle, clock } = await this.currentSurvey();
    const functionName = this.functionNames.get(name) ?? functionNameOf(this.schema, name, text);
    this.functionNames.set(name, functionName);
    if (!callable.includes(functionName)) return this.inTransaction({ text, values });
    // The limit is a point in time, because a pooler may pass a call on long after its client has left. A transaction
    // needs no limit, since it gets no COMMIT then.
    const deadline = obstacle || !this.timeoutMs ? null : clock + performance.now() + this.timeoutMs;
    const args = [...values, deadline];
    const placeholders = args.map((_, index) => `$${index + 1}`).join();
    const call = { text: `SELECT * FROM ${this.schema}.${functionName}(${placeholders})`, values: args };
    try {
      return await (obstacle ? this.inTransaction<Row>(call) : this.pool.query<Row>(call, mayRepeat));
    } catch (error) {
      if (!isRefused(error)) throw error;
      // Rights, settings or the server have changed. If the fault is the statement's own, it fails again.
      this.logger.debug(`PostgreSQL refused ${functionName} (${codeOf(error)}). Its statement runs in a transaction.`);
      this.survey = Promise.resolve(noFunctions);
      this.nextSurveyAt = performance.now() + fallbackAfterRefusalMs;
      return this.inTransaction({ text, values });
    }
  }

  /** Returns the cached check for worker functions, or starts a new one if that is due. */
  private currentSurvey(): Promise<FunctionSurvey> {
    if (performance.now() >= this.nextSurveyAt) {
      this.nextSurveyAt = performance.now() + surveyIntervalMs;
      this.survey = this.takeSurvey();
    }
    return this.survey;
  }

  /** Checks which worker functions can be called, and logs new advice. After an outage, the next call checks again. */
  private async takeSurvey(): Promise<FunctionSurvey> {
    try {
      const settings = `${saveBlockingSettingSql(this.timeoutMs)}, ${singleStatementSettingsSql}`;
      const { rows } = await this.inTransaction<FunctionSurvey>({ text: surveySql, values: [this.schema] }, settings);
      const survey = onlyRow(rows);
      const advice = this.adviceFor(survey);
      if (advice && advice !== this.advice) this.logger.log(advice);
      this.advice = advice;
      return { ...survey, clock: survey.clock - performance.now() };
    } catch (error) {
      if (!isOutage(error)) return noFunctions;
      this.nextSurveyAt = 0;
      throw error;
    }
  }

  /** Names the grant or setting that would make statements behind the pooler cheaper, if there is one. */
  private adviceFor({ isAnyForbidden, obstacle }: FunctionSurvey): string | undefined {
    const cost = 'Through the pooler, each statement of the workers takes three round trips instead of one';
    if (isAnyForbidden) {
      return `${cost}, and is planned again. Grant their role EXECUTE on the functions ${this.schema}.worker_*.`;
    }
    return obstacle ? `${cost}, because of ${obstacle}. Set it to PostgreSQL's default for their role.` : undefined;
  }

  /** Runs one statement in a separate transaction that applies the workers' settings. */
  private async inTransaction<Row extends QueryResultRow>(
    statement: QueryConfig,
    settings = singleStatementSettingsSql,
  ): Promise<QueryResult<Row>> {
    const client = await this.pool.begin({ select: () => settings });
    let isBroken = true;
    try {
      const result = await client.query<Row>(statement);
      await client.query('COMMIT');
      isBroken = false;
      return result;
    } finally {
      client.release(isBroken);
    }
  }
}
