import { singleFlight } from '../../../utils/src';
import { codeOf, isOutage } from '../database/connection-errors';
import { channelInWords } from '../delivery/in-words';
import {
  databaseOid,
  isBeingRestored,
  isCopy,
  isInDoubt,
  isSubscribed,
  readSystemIdentifier,
} from '../database/copies.sql';
import { readOnlyObstacle } from '../database/server-check';
import type { WorkerDatabase } from '../database/worker-database';
import { everyChannel, pausedAsCopy, pausedByOption } from '../pause/channel-pauses';
import { type Obstacle, obstacleInWords, type Obstacles } from '../database/obstacles';
import { SchemaBehindError } from '../errors';
import { propertyOf } from '../process/thrown';

/** How long a check is valid for callers that send without workers, in ms. */
const goodFor = 1_000;

/** Why a copy can't be resumed yet. */
export const copyObstacles = {
  subscribed: {
    problem: 'Nothing is sent: logical replication writes the deliveries of another database into this one.',
    action: 'To send from this database, disable or drop the subscription, and then resume.',
  },
  restoring: {
    problem: 'Nothing is sent: tables have no primary key yet, as during a restore.',
    action: 'Wait until the restore has ended. If it has failed, repeat it.',
  },
} as const satisfies Record<string, Obstacle>;

/**
 * Keeps a copied database from sending the same deliveries as its original. The first process with workers stores the
 * identity of the database. Claims find nothing while it differs, and this check turns that into a pause that operators
 * can end.
 */
export class CopyCheck {
  /** By `performance.now()`. */
  private checkedAt = -Infinity;
  private readonly checked = singleFlight(() => this.check());
  private pauses = true;

  constructor(
    private readonly database: WorkerDatabase,
    private readonly refused: RefusedClaims,
    private readonly schema: string,
    /** The option `paused`. */
    private readonly startPaused: boolean,
  ) {}

  get isDone(): boolean {
    return this.checkedAt > -Infinity;
  }

  /** Lets a copy send without a pause. */
  skip(): void {
    this.pauses = false;
  }

  /**
   * Runs the check, unless it has just succeeded.
   *
   * @throws the driver's error; SchemaBehindError during a restore
   */
  async run(): Promise<void> {
    if (performance.now() - this.checkedAt > goodFor) await this.observe(true);
  }

  /**
   * @param isUnchecked what a poll found
   * @throws the same as {@link run}
   */
  async observe(isUnchecked: boolean): Promise<void> {
    if (isUnchecked) await this.checked();
    else this.database.obstacles.clear('copy');
  }

  private async check(): Promise<void> {
    const isStart = !this.isDone;
    const identifier = await readSystemIdentifier((text) =>
      this.database.query('deliveries_system_identifier', text, [], { mayRepeat: true }),
    );
    const values = [identifier, isStart, this.pauses, isStart && this.startPaused];
    const [row] = await this.refused.watch('deliveries_copy_check', everyChannel, () =>
      this.database.query<{ subscribed: boolean }>('deliveries_copy_check', moveInSql(this.schema), values),
    );
    if (!row) {
      this.database.obstacles.report('copy', copyObstacles.restoring);
      throw new SchemaBehindError(obstacleInWords(copyObstacles.restoring));
    }
    if (row.subscribed) this.database.obstacles.report('copy', copyObstacles.subscribed);
    else this.database.obstacles.clear('copy');
    this.checkedAt = performance.now();
  }
}

/**
 * Stores the identity of the database if it is missing, replaces it if it has changed, and pauses all channels in a
 * copy. If several processes run this at once, the others wait for the row of the first and then find nothing to do.
 *
 * - During a restore it does nothing and returns no row: its rows could collide with those of the dump.
 * - For the same reason, only a process that starts stores a missing identity.
 * - At the start, a database without deliveries and events is not paused: it comes from a template for tests on which an
 *   application was started, not from production. Later it is, because its deliveries may still be loading.
 *
 * $1 system identifier, null if unknown · $2 whether the process is starting · $3 whether to pause at all · $4 the
 * option `paused`
 */
const moveInSql = (schema: string): string => `
WITH here AS MATERIALIZED (
  SELECT $1::text AS system_identifier, '${schema}.database_identity'::regclass::oid AS table_oid, ${databaseOid} AS database_oid,
         ${isSubscribed(schema)} AS subscribed,
         EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ${isCopy('$1::text')}) AS is_copy
   WHERE NOT (${['database_identity', 'delivery_pauses', 'deliveries'].map((table) => isBeingRestored(schema, table)).join(' OR ')})
), first AS (
  INSERT INTO ${schema}.database_identity (system_identifier, database_oid, table_oid)
  SELECT system_identifier, database_oid, table_oid FROM here WHERE $2::boolean AND $3::boolean AND NOT subscribed
  ON CONFLICT DO NOTHING
), moved AS (
  UPDATE ${schema}.database_identity i
     SET system_identifier = here.system_identifier, database_oid = here.database_oid, table_oid = here.table_oid
    FROM here
   WHERE i.system_identifier <> here.system_identifier OR ${isInDoubt}
  RETURNING 1
), reasons (reason) AS (
  SELECT '${pausedAsCopy}' FROM here
   WHERE subscribed OR is_copy AND EXISTS (SELECT FROM moved)
     AND (NOT $2::boolean OR EXISTS (SELECT FROM ${schema}.deliveries) OR EXISTS (SELECT FROM ${schema}.events))
   UNION ALL
  SELECT '${pausedByOption}' FROM here WHERE $4::boolean
), paused AS (
  INSERT INTO ${schema}.delivery_pauses (channel, lane, reason, since)
  SELECT '${everyChannel}', '', reason, clock_timestamp() FROM reasons WHERE $3::boolean
  ON CONFLICT DO NOTHING
)
SELECT subscribed FROM here`;

/** In ms: if no claim is refused for this long after an empty one, the refused rows are gone. */
const lockedFor = 3_000;

/**
 * Reports claims that PostgreSQL refuses, as opposed to outages: one obstacle for each reason, however many channels
 * and workers are affected.
 */
export class RefusedClaims {
  /** The current obstacle of each statement, and when it last occurred, by `performance.now()`. */
  private readonly refused = new Map<string, { readonly key: string; readonly at: number }>();

  constructor(private readonly obstacles: Obstacles) {}

  /** Runs a statement of a channel's workers, and reports or clears its obstacle. */
  async watch<T extends readonly unknown[]>(statement: string, channel: string, run: () => Promise<T>): Promise<T> {
    const askedAt = performance.now();
    try {
      const rows = await run();
      if (this.refused.size > 0) {
        this.passed(statement, askedAt);
        const source = `${statement} ${channel}`;
        if (rows.length > 0) this.passed(source, askedAt);
        else this.passedUnlessRefused(source);
      }
      return rows;
    } catch (error) {
      if (!isOutage(error)) this.refuse(statement, channel, error);
      throw error;
    }
  }

  private refuse(statement: string, channel: string, error: unknown): void {
    const code = codeOf(error);
    const general = obstacles[code]?.(error);
    const key = general ? `claims:${code}` : `claims:${code}:${channel}`;
    const source = general ? statement : `${statement} ${channel}`;
    const before = this.refused.get(source)?.key;
    this.refused.set(source, { key, at: performance.now() });
    this.obstacles.report(key, general ?? ofChannel(channel, code));
    if (before !== undefined) this.clearUnlessRefused(before);
  }

  private passed(source: string, askedAt: number): void {
    const refused = this.refused.get(source);
    // A statement that was sent before the refusal says nothing about the current state.
    if (!refused || askedAt <= refused.at) return;
    this.refused.delete(source);
    this.clearUnlessRefused(refused.key);
  }

  /** A claim also finds nothing while another one, which will be refused, has locked the rows. */
  private passedUnlessRefused(source: string): void {
    const refused = this.refused.get(source);
    const pass = (): void => {
      if (this.refused.get(source) === refused) this.passed(source, Infinity);
    };
    if (refused) setTimeout(pass, lockedFor).unref();
  }

  private clearUnlessRefused(key: string): void {
    if (![...this.refused.values()].some((each) => each.key === key)) this.obstacles.clear(key);
  }
}

const ofChannel = (channel: string, code: string): Obstacle => ({
  problem: `Deliveries of ${channelInWords(channel)} are not sent: PostgreSQL refuses to claim them (${code}).`,
  action: 'The log of PostgreSQL has the statement and the reason.',
});

const tablesMissing = (): Obstacle => ({
  problem: 'Deliveries are not sent: their tables are missing or outdated.',
  action: 'Run the migrations, and check the option schema.',
});

/** Errors that affect every channel, by SQLSTATE. */
const obstacles: Record<string, ((error: unknown) => Obstacle) | undefined> = {
  // read_only_sql_transaction
  '25006': () => readOnlyObstacle,
  // insufficient_privilege: the message names a table, a schema or a function, never values.
  '42501': (error) => ({
    problem: `Deliveries are not sent: ${String(propertyOf(error, 'message'))}.`,
    action: 'Grant the privileges listed in docs/rights.md to the role of the workers.',
  }),
  // undefined_table, invalid_schema_name, undefined_column
  '42P01': tablesMissing,
  '3F000': tablesMissing,
  '42703': tablesMissing,
};
