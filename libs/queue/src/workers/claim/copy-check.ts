import { singleFlight } from '../../../../utils/src';
import {
  databaseOid,
  isBeingRestored,
  isCopy,
  isInDoubt,
  isSubscribed,
  readSystemIdentifier,
} from '../../database/connections/copies.sql';
import type { WorkerDatabase } from '../../database/connections/worker-database';
import { everyChannel, pausedAsCopy, pausedByOption } from '../../channels/pause/channel-pauses';
import { type Obstacle, obstacleInWords } from '../../database/connections/obstacles';
import { SchemaBehindError } from '../../core/errors';
import { NamedSql } from '../../database/connections/named-sql';
import type { RefusedClaims } from './refused-claims';

/** How long the result of a copy check is trusted by callers that send without workers. */
const copyCheckTtlMs = 1_000;

/** The reasons why sending from a copied database can't be resumed yet, each with what an operator should do. */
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
  /** When the copy check last succeeded, by `performance.now()`. */
  private checkedAt = -Infinity;
  /** Runs the copy check, or joins the one that is already running. */
  private readonly sharedCheck = singleFlight(() => this.check());
  /** Whether a database that turns out to be a copy is paused. */
  private pausesCopies = true;

  constructor(
    private readonly database: WorkerDatabase,
    private readonly refusedClaims: RefusedClaims,
    /** Whether the option `paused` is set, which pauses all channels at the start. */
    private readonly startPaused: boolean,
  ) {}

  /** Whether the copy check has succeeded at least once in this process. */
  get isDone(): boolean {
    return this.checkedAt > -Infinity;
  }

  /** Lets a copy send without a pause. */
  skip(): void {
    this.pausesCopies = false;
  }

  /**
   * Runs the copy check, unless it has just succeeded.
   *
   * @throws the driver's error; SchemaBehindError during a restore
   */
  async run(): Promise<void> {
    if (performance.now() - this.checkedAt > copyCheckTtlMs) await this.observe(true);
  }

  /**
   * Runs the copy check if a poll has found an unchecked copy, and otherwise clears the obstacle of an earlier check.
   *
   * @throws the driver's error; SchemaBehindError during a restore
   */
  async observe(isUnchecked: boolean): Promise<void> {
    if (isUnchecked) await this.sharedCheck();
    else this.database.obstacles.clear('copy');
  }

  /** Compares the database's identity with the stored one, pauses a copy, and reports why it can't be resumed. */
  private async check(): Promise<void> {
    const isStart = !this.isDone;
    const identifier = await readSystemIdentifier((text) =>
      this.database.query('deliveries_system_identifier', text, [], { mayRepeat: true }),
    );
    const values = { identifier, isStart, mayPause: this.pausesCopies, startsPaused: isStart && this.startPaused };
    const [row]: { subscribed: boolean }[] = await this.refusedClaims.watch('deliveries_copy_check', everyChannel, () =>
      this.database.query('deliveries_copy_check', storeIdentitySql, values),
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

/** The tables that {@link storeIdentitySql} needs to be fully restored. */
const requiredTables = ['database_identity', 'delivery_pauses', 'deliveries'];

/**
 * Stores the identity of the database if it is missing, replaces it if it has changed, and pauses all channels in a
 * copy. If several processes run this at once, the others wait for the row of the first and then find nothing to do.
 *
 * - During a restore it does nothing and returns no row: its rows could collide with those of the dump.
 * - For the same reason, only a process that starts stores a missing identity.
 * - At the start, a database without deliveries and events is not paused: it comes from a test template on which an
 *   application was started, not from production. Later it is, because its deliveries may still be loading.
 *
 * `$identifier` is the system identifier, or null if it is unknown.
 */
const storeIdentitySql = new NamedSql(
  ['identifier', 'isStart', 'mayPause', 'startsPaused'],
  (schema) => `
WITH here AS MATERIALIZED (
  SELECT $identifier::text AS system_identifier, '${schema}.database_identity'::regclass::oid AS table_oid,
         ${databaseOid} AS database_oid,
         ${isSubscribed(schema)} AS subscribed,
         EXISTS (SELECT FROM ${schema}.database_identity i
                  WHERE i.only_row AND ${isCopy('$identifier::text')}) AS is_copy
   WHERE NOT (${requiredTables.map((table) => isBeingRestored(schema, table)).join(' OR ')})
), first AS (
  INSERT INTO ${schema}.database_identity (system_identifier, database_oid, table_oid)
  SELECT system_identifier, database_oid, table_oid FROM here
   WHERE $isStart::boolean AND $mayPause::boolean AND NOT subscribed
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
     AND (NOT $isStart::boolean OR EXISTS (SELECT FROM ${schema}.deliveries) OR EXISTS (SELECT FROM ${schema}.events))
   UNION ALL
  SELECT '${pausedByOption}' FROM here WHERE $startsPaused::boolean
), paused AS (
  INSERT INTO ${schema}.delivery_pauses (channel, lane, reason, since)
  SELECT '${everyChannel}', '', reason, clock_timestamp() FROM reasons WHERE $mayPause::boolean
  ON CONFLICT DO NOTHING
)
SELECT subscribed FROM here`,
);
