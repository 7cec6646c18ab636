import type { PoolClient, QueryConfig, QueryResult, QueryResultRow } from 'pg';
import { DeliveriesLogger } from '../../../../options/src';
import { minuteMs } from '../../../../utils/src';
import {
  PipelinedTransactions,
  isAboutPreparedStatements,
  isTooLate,
  type NamedStatement,
} from './pipelined-transactions';
import { codeOf, isOutage } from './connection-errors';
import type { ConnectionPool } from './connection-pool';
import { supportsPipelines } from './pipeline';
import { transactionSettingsSql } from './worker-settings';

/** How long a ping may take, in addition to twice the time that a plain transaction has just taken. */
const pingTimeoutMs = 2_000;
/** How many pings in a row must fail, each between plain transactions that succeed, to show that the pooler is at fault. */
const maxFailedPings = 2;
/** How many times pipelines may fail within {@link fallbackMs}, although pings succeed, before the fallback begins. */
const maxIncidents = 3;
/** How long the workers use plain transactions before they ping again. */
const fallbackMs = 5 * minuteMs;

// These messages and the manual call a pipeline a batch.
const fallbackCost =
  'Workers use plain transactions instead, which take three round trips and more CPU time of PostgreSQL.';
const refusedAdvice = `The pooler refuses the workers' batches of statements, or doesn't answer them. ${fallbackCost} To avoid that, give the option connection a direct URL.`;
const unsupportedAdvice = `This build of pg can't send batches of statements. ${fallbackCost} To avoid that, use the current pg without pg-native, or give the option connection a direct URL.`;

/**
 * Whether PostgreSQL would have raised an error outside a pipeline too. The SQLSTATE classes are 22 data, 23
 * constraint, 40 deadlock, 53 resources, 55 locks, and P0 raised by a function. 42501 is a missing right, and 57014 a
 * timeout.
 */
const isUnrelatedToPipeline = (error: unknown): boolean =>
  /^((2[23]|40|5[35]|P0)...|42501|57014)$/.test(codeOf(error)) && !isTooLate(error);

/**
 * Runs the workers' statements behind a pooler, where a session keeps none of their settings.
 *
 * Each statement is one pipeline of {@link PipelinedTransactions}. Not every pooler is known to pass those on, so a
 * harmless ping comes first, and again after a pipeline has failed. If pipelines fail while plain transactions work,
 * the workers use those.
 */
export class PooledStatements {
  private readonly logger = new DeliveriesLogger();
  private readonly pipelines: PipelinedTransactions;
  /** The latest check whether pipelines work. It may be running. Undefined if the next statement must check. */
  private check: Promise<boolean> | undefined;
  /** When pipelines have failed although PostgreSQL was available, by `performance.now()`. */
  private incidents: number[] = [];
  /** Set while the workers use plain transactions: the reason, and when to ping again, by `performance.now()`. */
  private fallback: { readonly advice: string; pingAt: number } | undefined;
  /** When the last fallback ended, by `performance.now()`. Soon after that, one incident starts the next. */
  private resumedAt = -Infinity;
  private hasWarned = false;

  /** @param timeoutMs how long a statement may take; 0 for no limit */
  constructor(
    private readonly pool: ConnectionPool,
    timeoutMs: number,
  ) {
    this.pipelines = new PipelinedTransactions(timeoutMs, (client) => pool.distrust(client));
  }

  /** A sentence on why statements cost more than on a direct connection, and what helps. Undefined if they don't. */
  get advice(): string | undefined {
    return this.fallback?.advice ?? this.pipelines.advice;
  }

  /**
   * Runs a worker's statement in a pipeline if possible, and otherwise in a plain transaction.
   *
   * @param mayRepeat whether it is harmless to run it twice
   */
  async query<Row extends QueryResultRow>(statement: NamedStatement, mayRepeat: boolean): Promise<QueryResult<Row>> {
    const plain = { text: statement.text, values: statement.values };
    if (this.fallback) {
      this.pingInBackgroundIfDue(this.fallback);
      return this.inTransaction(plain);
    }
    const check = (this.check ??= this.checkPipelines());
    if (!(await check)) return this.inTransaction(plain);

    /** The error of the last pipeline, as opposed to one of connecting. */
    let pipelineError: unknown;
    const runPipeline = (client: PoolClient): Promise<QueryResult> =>
      this.pipelines.run(client, statement).catch((error: unknown) => {
        pipelineError = error;
        throw error;
      });
    try {
      return await this.sendOnConnection(runPipeline);
    } catch (error) {
      if (error !== pipelineError) throw error;
      if (isUnrelatedToPipeline(error)) {
        // A pooler could use the same codes. Its refusal would fail the ping too.
        this.checkAgain(check, { isIncident: false });
        throw error;
      }
      if (isOutage(error)) {
        // 57P01 to 57P05: PostgreSQL has ended the session.
        this.checkAgain(check, { isIncident: !codeOf(error).startsWith('57P') });
        // After a timeout or a lost connection, the pipeline may have committed.
        if (!mayRepeat) throw error;
        return this.query(statement, false);
      }
      // The pipeline was rolled back. If the fault is the statement's own, this fails too, and is no incident.
      const result = await this.inTransaction<Row>(plain);
      this.checkAgain(check, { isIncident: !isTooLate(error) });
      return result;
    }
  }

  /** Calls `send` with a connection, and once more without prepared statements if those are refused. */
  private async sendOnConnection<T>(send: (client: PoolClient) => Promise<T>): Promise<T> {
    try {
      return await this.pool.use(send, false);
    } catch (error) {
      if (!isAboutPreparedStatements(error)) throw error;
      this.pipelines.pausePreparing();
      return this.pool.use(send, false);
    }
  }

  /**
   * Makes the next statement check the pipelines again. Those that fail together count as one incident.
   *
   * @param check the check that the failed pipeline relied on
   */
  private checkAgain(check: Promise<boolean>, { isIncident }: { isIncident: boolean }): void {
    if (this.check !== check) return;
    this.check = undefined;
    if (isIncident) this.incidents.push(performance.now());
  }

  /** Pings again when the fallback has lasted long enough. Statements don't wait for that, because it may hang. */
  private pingInBackgroundIfDue(fallback: { pingAt: number }): void {
    if (performance.now() < fallback.pingAt) return;
    fallback.pingAt = performance.now() + fallbackMs;
    this.check = this.checkPipelines();
    // The workers' own statements report an outage.
    this.check.catch(() => undefined);
  }

  /**
   * Finds out whether pipelines work, and starts or ends the fallback.
   *
   * @throws the error of a plain transaction, which shows that pipelines are not the problem
   */
  private async checkPipelines(): Promise<boolean> {
    try {
      const advice = await this.findPipelineProblem();
      if (this.fallback && advice === undefined) this.resumedAt = performance.now();
      this.fallback = advice === undefined ? undefined : { advice, pingAt: performance.now() + fallbackMs };
      if (advice === undefined) return true;
      if (!this.hasWarned) this.logger.warn(advice);
      this.hasWarned = true;
      this.incidents = [];
      return false;
    } catch (error) {
      this.check = undefined;
      this.incidents = [];
      throw error;
    }
  }

  /** Alternates plain transactions and pings, and returns why pipelines can't be used. Undefined if they can. */
  private async findPipelineProblem(): Promise<string | undefined> {
    const isRecent = (at: number): boolean => at > performance.now() - fallbackMs;
    this.incidents = this.incidents.filter(isRecent);
    const hasFailedTooOften = this.incidents.length >= (isRecent(this.resumedAt) ? 1 : maxIncidents);
    for (let failedPings = 0; ; failedPings += 1) {
      const startedAt = performance.now();
      await this.inTransaction({ text: 'SELECT 1' });
      if (failedPings === maxFailedPings || hasFailedTooOften) return refusedAdvice;
      // A busy pooler or a distant server slows both down.
      const waitMs = Math.ceil(pingTimeoutMs + 2 * (performance.now() - startedAt));
      const ping = async (client: PoolClient): Promise<string | undefined> => {
        if (!supportsPipelines(client)) return unsupportedAdvice;
        await this.pipelines.ping(client, waitMs);
        return undefined;
      };
      try {
        return await this.sendOnConnection(ping);
      } catch (error) {
        this.logger.debug(`A ping of the pooler has failed: ${codeOf(error)}.`);
      }
    }
  }

  /** Runs one statement in a plain transaction that applies the workers' settings. */
  private async inTransaction<Row extends QueryResultRow>(statement: QueryConfig): Promise<QueryResult<Row>> {
    const client = await this.pool.begin({ select: () => transactionSettingsSql });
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
