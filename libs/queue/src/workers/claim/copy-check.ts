import { singleFlight } from '../../../../utils/src';
import { readSystemIdentifier } from '../../database/connections/copies.sql';
import type { WorkerDatabase } from '../../database/connections/worker-database';
import { everyChannel } from '../../channels/pause/pauses.sql';
import { type Obstacle, obstacleInWords } from '../../database/connections/obstacles';
import { SchemaBehindError } from '../../core/errors';
import type { RefusedClaims } from './refused-claims';
import { storeIdentitySql } from './copy-check.sql';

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
    if (performance.now() - this.checkedAt > copyCheckTtlMs) await this.sharedCheck();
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
