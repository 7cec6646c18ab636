import { createHash } from 'node:crypto';
import type { ClientBase, QueryResult } from 'pg';
import { DeliveriesLogger } from '../../../../options/src';
import { minuteMs } from '../../../../utils/src';
import { propertyOf } from '../../core/thrown/thrown';
import { codeOf } from './connection-errors';
import { onlyRow } from './only-row';
import { type PipelineStep, sendPipeline } from './pipeline';
import { pipelineSettingsSql } from './worker-settings';

/** A statement of the workers. Its name is different for each text. */
export interface NamedStatement {
  readonly name: string;
  readonly text: string;
  readonly values: unknown[];
}

/** The row that {@link deadlineSql} returns. */
interface ServerState {
  /** The database's clock, in ms since 1970. */
  readonly clock: number;
  /** Identifies the server connection. */
  readonly pid: number;
  readonly isReadOnly: boolean;
}

const tooLateMessage = 'The statement ended too late for its worker of nest-deliveries.';
const clockSql = `date_part('epoch', clock_timestamp()) * 1000`;
/**
 * Fails after the time $1, so that PostgreSQL skips the COMMIT, and otherwise reads a {@link ServerState}. A pooler may
 * pass a pipeline on long after its worker has given up, which would then never send what it has claimed. Plain SQL has
 * no RAISE, so a cast fails instead.
 */
const deadlineSql = `SELECT (CASE WHEN ${clockSql} > $1::float8 THEN '${tooLateMessage}' END)::integer AS late,
  ${clockSql} AS clock, pg_backend_pid() AS pid, current_setting('transaction_read_only') = 'on' AS "isReadOnly"`;

/** Whether a pipeline was rolled back because it ended after its deadline. The database's clock may have jumped. */
export const isTooLate = (error: unknown): boolean => String(propertyOf(error, 'message')).includes(tooLateMessage);

/**
 * Whether the server or the pooler objects to a prepared statement: it is missing (26000), exists already (42P05), or
 * its result type has changed (0A000). The pipeline has committed nothing then.
 */
export const isAboutPreparedStatements = (error: unknown): boolean =>
  ['26000', '42P05', '0A000'].includes(codeOf(error)) ||
  /prepared statement/i.test(String(propertyOf(error, 'message')));

/** How long pipelines go without prepared statements after one was refused. */
const pauseAfterRefusalMs = 10_000;
/** The period in which losses of prepared statements are counted. After too many, preparing pauses this long. */
const lossWindowMs = 5 * minuteMs;
/** A new server connection lacks each statement once. This many losses mean that something keeps removing them. */
const maxLosses = 3;

const lossAdvice =
  'The pooler or another client keeps removing or refusing prepared statements, so PostgreSQL plans each statement of the workers again. Give the option connection a direct URL, or a role of its own.';

/**
 * Runs a worker's statement in its own transaction in one round trip: BEGIN, the workers' settings, the statement, a
 * check of the deadline, and COMMIT. The three in the middle are prepared statements, which stay on the pooler's server
 * connections.
 */
export class PipelinedTransactions {
  private readonly logger = new DeliveriesLogger();
  private readonly settingsSql: string;
  /** Caches the names of prepared statements, by their text. */
  private readonly preparedNames = new Map<string, string>();
  /** The names that each client has prepared. A pooler that tracks statements disconnects a client that uses others. */
  private readonly preparedByClient = new WeakMap<ClientBase, Set<string>>();
  /** How often prepared statements were lost in the current window, by server connection and statement. */
  private readonly losses = new Map<string, number>();
  /** When the current window of {@link losses} ends, by `performance.now()`. */
  private lossWindowEndsAt = 0;
  /** Until when pipelines use no prepared statements, by `performance.now()`. */
  private unpreparedUntil = 0;
  /** Until when {@link advice} applies, by `performance.now()`. Undefined if it was never given. */
  private advisedUntil: number | undefined;
  /** The database's clock minus `performance.now()`, in ms. It is too small by the time that the last reply took. */
  private clockOffsetMs: number | undefined;

  /**
   * @param timeoutMs after this time, a pipeline must no longer commit; 0 for no limit
   * @param onReadOnly called for a read-only connection, because polls never fail on a standby
   */
  constructor(
    private readonly timeoutMs: number,
    private readonly onReadOnly: (client: ClientBase) => void,
  ) {
    this.settingsSql = `SELECT concat(${pipelineSettingsSql(timeoutMs)}) IS NULL`;
  }

  /** A sentence on why PostgreSQL plans each statement again, and what helps. Undefined if it doesn't. */
  get advice(): string | undefined {
    return performance.now() < (this.advisedUntil ?? 0) ? lossAdvice : undefined;
  }

  /**
   * Sends a pipeline that changes nothing, and reads the database's clock. It must succeed once before {@link run}.
   *
   * @param waitMs how long to wait for the reply
   */
  async ping(client: ClientBase, waitMs: number): Promise<void> {
    await this.send(client, { name: 'deliveries_ping', text: 'SELECT 1', values: [] }, { deadline: null, waitMs });
  }

  /** Runs a statement. After an error, the caller must close the connection, which may be in a transaction. */
  run(client: ClientBase, statement: NamedStatement): Promise<QueryResult> {
    const deadline = this.timeoutMs ? this.clockOffsetMs! + performance.now() + this.timeoutMs : null;
    return this.send(client, statement, { deadline });
  }

  /** Sends a statement's pipeline, and once more if the server connection lacks one of its prepared statements. */
  private async send(
    client: ClientBase,
    statement: NamedStatement,
    { deadline, waitMs }: { deadline: number | null; waitMs?: number },
  ): Promise<QueryResult> {
    const transact = async (
      steps: PipelineStep[],
      before: PipelineStep[] = [],
    ): Promise<ServerState & { result: QueryResult }> => {
      // BEGIN has no name, so that a missing statement always fails inside the transaction.
      const pipeline = [...before, { text: 'BEGIN ISOLATION LEVEL READ COMMITTED' }, ...steps, { text: 'COMMIT' }];
      const results = await sendPipeline(client, pipeline, { shownAs: statement, timeoutMs: waitMs });
      if (results.length !== pipeline.length) throw new Error('The reply lacks results of the pipeline.');
      const state = onlyRow<ServerState>(results.at(-2)!.rows);
      this.clockOffsetMs = state.clock - performance.now();
      if (state.isReadOnly) this.onReadOnly(client);
      return { ...state, result: results.at(-3)! };
    };
    const steps = [
      { text: this.settingsSql },
      { text: statement.text, values: statement.values },
      { text: deadlineSql, values: [deadline] },
    ];
    if (performance.now() < this.unpreparedUntil) return (await transact(steps)).result;

    const namedSteps = steps.map((step) => ({ ...step, name: this.preparedNameOf(step.text) }));
    try {
      return (await transact(this.markPrepared(client, namedSteps))).result;
    } catch (error) {
      if (codeOf(error) !== '26000') throw error;
      // The aborted transaction keeps this client on the server connection that lacks the statement.
      const { result, pid } = await transact(namedSteps, [{ text: 'ROLLBACK' }]);
      this.countLoss(`${pid} ${statement.name}`);
      return result;
    }
  }

  /** Goes without prepared statements for a while, because one was refused; see {@link isAboutPreparedStatements}. */
  pausePreparing(): void {
    // Pipelines that were refused at the same time count once.
    if (performance.now() < this.unpreparedUntil) return;
    this.unpreparedUntil = performance.now() + pauseAfterRefusalMs;
    this.countLoss('refused');
  }

  /** Returns a digest of the text, because other releases and schemas share the pooler's server connections. */
  private preparedNameOf(text: string): string {
    let name = this.preparedNames.get(text);
    if (name === undefined) {
      name = `deliveries_${createHash('sha256').update(text).digest('hex').slice(0, 32)}`;
      this.preparedNames.set(text, name);
    }
    return name;
  }

  /** Marks the steps that this client has prepared before, and notes that it now prepares the others. */
  private markPrepared(client: ClientBase, steps: (PipelineStep & { name: string })[]): PipelineStep[] {
    const prepared = this.preparedByClient.get(client) ?? new Set();
    this.preparedByClient.set(client, prepared);
    const marked = steps.map((step) => ({ ...step, isPrepared: prepared.has(step.name) }));
    for (const { name } of steps) prepared.add(name);
    return marked;
  }

  /** Counts a lost or refused prepared statement. Too many pause preparing, which then only costs round trips. */
  private countLoss(key: string): void {
    const now = performance.now();
    if (now >= this.lossWindowEndsAt) {
      this.losses.clear();
      this.lossWindowEndsAt = now + lossWindowMs;
    }
    const count = (this.losses.get(key) ?? 0) + 1;
    this.losses.set(key, count);
    if (count < maxLosses) return;
    if (this.advisedUntil === undefined) this.logger.log(lossAdvice);
    this.unpreparedUntil = now + lossWindowMs;
    this.advisedUntil = this.unpreparedUntil;
  }
}
