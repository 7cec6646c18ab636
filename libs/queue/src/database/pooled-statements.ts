import { createHash } from 'node:crypto';
import type { QueryConfig, QueryResult, QueryResultRow } from 'pg';
import { DeliveriesLogger } from '../process/deliveries-logger';
import { codeOf, isOutage } from './connection-errors';
import type { ConnectionPool } from './connection-pool';
import { functionSettings, ofOneStatement } from './worker-settings';

/** The text of a statement as migrations store it: without indentation, and with a placeholder for the quoted schema. */
export const storedText = (schema: string, text: string): string =>
  text.replaceAll(`${schema}.`, '${schema}.').replaceAll(/\n\s+/g, '\n').trim();

/** It ends with a digest, so a process can only ever call a function that does exactly what its own statement does. */
export function functionNameOf(schema: string, name: string, text: string): string {
  const hash = createHash('sha256').update(JSON.stringify([storedText(schema, text), functionSettings]));
  return `worker_${name.replace(/^deliveries_/, '')}_${hash.digest('hex').slice(0, 8)}`;
}

/** What the database offers. */
interface Survey {
  /** The functions that the role may call. */
  readonly callable: readonly string[];
  readonly isAnyForbidden: boolean;
  /** The setting that only a transaction can override; empty for none. */
  readonly obstacle: string;
  /** The database's clock minus `performance.now()`, in ms. Too small by the time that the reply took. */
  readonly clock: number;
}

const noFunctions: Survey = { callable: [], isAnyForbidden: false, obstacle: '', clock: 0 };

/** How long a survey counts, and how long statements run without functions after a call was refused. In ms. */
const [surveyEvery, afterRefusal] = [300_000, 10_000];

/**
 * A column that notes {@link Survey.obstacle} before the transaction overrides it.
 *
 * @param timeout what a statement may take, in ms
 */
function noteObstacle(timeout: number): string {
  const isShorter = (name: string): string =>
    `WHEN nullif(current_setting('${name}', true), '0')::interval < interval '${timeout} ms' THEN '${name}'`;
  return `set_config('deliveries.obstacle', CASE
    WHEN current_setting('default_transaction_isolation') <> 'read committed' THEN 'default_transaction_isolation'
    WHEN current_setting('array_nulls') = 'off' THEN 'array_nulls'
    ${isShorter('statement_timeout')} ${isShorter('transaction_timeout')} ELSE '' END, true)`;
}

/** $1 schema */
const surveySql = `
SELECT coalesce(json_agg(proname) FILTER (WHERE may), '[]') AS callable, bool_and(may) IS FALSE AS "isAnyForbidden",
       current_setting('deliveries.obstacle') AS obstacle, date_part('epoch', clock_timestamp()) * 1000 AS clock
  FROM pg_proc, has_function_privilege(oid, 'EXECUTE') AS may
 WHERE proname ~ '^worker_.+_[0-9a-f]{8}$' AND pronamespace = to_regnamespace($1)`;

/** PostgreSQL has rolled the statement back, and may accept it in another form. 57014: query_canceled */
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
  /** By the names of their statements. */
  private readonly functionNames = new Map<string, string>();
  private survey = Promise.resolve(noFunctions);
  /** By `performance.now()`. */
  private nextSurveyAt = 0;
  /** Why statements cost more than on a direct connection, and what helps. */
  advice: string | undefined;

  /**
   * @param schema quoted
   * @param timeout after this many ms, a call must no longer commit; 0 for no limit
   */
  constructor(
    private readonly pool: ConnectionPool,
    private readonly schema: string,
    private readonly timeout: number,
  ) {}

  async query<Row extends QueryResultRow>(
    { name, text, values }: { name: string; text: string; values: unknown[] },
    mayRepeat: boolean,
  ): Promise<QueryResult<Row>> {
    const { callable, obstacle, clock } = await this.surveyed();
    if (!this.functionNames.has(name)) this.functionNames.set(name, functionNameOf(this.schema, name, text));
    const callee = this.functionNames.get(name)!;
    if (!callable.includes(callee)) return this.inTransaction({ text, values });
    // A point in time, because a pooler may pass a call on long after its client has left. A transaction just gets no
    // COMMIT then.
    const all = [...values, obstacle || !this.timeout ? null : clock + performance.now() + this.timeout];
    const call = {
      text: `SELECT * FROM ${this.schema}.${callee}(${all.map((_, n) => `$${n + 1}`).join()})`,
      values: all,
    };
    try {
      return await (obstacle ? this.inTransaction<Row>(call) : this.pool.query<Row>(call, mayRepeat));
    } catch (error) {
      if (!isRefused(error)) throw error;
      // Rights, settings or the server have changed. If the fault is the statement's own, it fails again.
      this.logger.debug(`PostgreSQL refused ${callee} (${codeOf(error)}). Its statement runs in a transaction.`);
      this.survey = Promise.resolve(noFunctions);
      this.nextSurveyAt = performance.now() + afterRefusal;
      return this.inTransaction({ text, values });
    }
  }

  private surveyed(): Promise<Survey> {
    if (performance.now() >= this.nextSurveyAt) {
      this.nextSurveyAt = performance.now() + surveyEvery;
      this.survey = this.takeSurvey();
    }
    return this.survey;
  }

  private async takeSurvey(): Promise<Survey> {
    try {
      const settings = `${noteObstacle(this.timeout)}, ${ofOneStatement}`;
      const { rows } = await this.inTransaction<Survey>({ text: surveySql, values: [this.schema] }, settings);
      const survey = rows[0]!;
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

  private adviceFor({ isAnyForbidden, obstacle }: Survey): string | undefined {
    const cost = 'Through the pooler, each statement of the workers takes three round trips instead of one';
    if (isAnyForbidden) {
      return `${cost}, and is planned again. Grant their role EXECUTE on the functions ${this.schema}.worker_*.`;
    }
    return obstacle ? `${cost}, because of ${obstacle}. Set it to PostgreSQL's default for their role.` : undefined;
  }

  private async inTransaction<Row extends QueryResultRow>(
    statement: QueryConfig,
    settings = ofOneStatement,
  ): Promise<QueryResult<Row>> {
    const client = await this.pool.begin({ select: () => settings });
    let broken = true;
    try {
      const result = await client.query<Row>(statement);
      await client.query('COMMIT');
      broken = false;
      return result;
    } finally {
      client.release(broken);
    }
  }
}
