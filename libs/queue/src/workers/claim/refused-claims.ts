import { codeOf, isOutage } from '../../database/connections/connection-errors';
import type { Obstacle, Obstacles } from '../../database/connections/obstacles';
import { readOnlyObstacle } from '../../database/connections/server-check';
import { channelInWords } from '../../core/delivery/in-words';
import { propertyOf } from '../../core/thrown/thrown';

/** How long no claim must be refused after an empty one, before the rows that caused a refusal count as gone. */
const refusalGraceMs = 3_000;

/** The last time that PostgreSQL refused a statement. */
interface Refusal {
  /** The key under which the refusal is reported as an obstacle. */
  readonly obstacleKey: string;
  /** When the statement was refused, by `performance.now()`. */
  readonly refusedAt: number;
}

/**
 * Reports claims that PostgreSQL refuses, as opposed to outages: one obstacle for each reason, however many channels
 * and workers are affected.
 */
export class RefusedClaims {
  /** The current refusals by their source: a statement's name, followed by the channel if only that is affected. */
  private readonly refusals = new Map<string, Refusal>();

  constructor(private readonly obstacles: Obstacles) {}

  /** Runs a statement of a channel's workers, and reports or clears its obstacle. */
  async watch<T extends readonly unknown[]>(statement: string, channel: string, run: () => Promise<T>): Promise<T> {
    const askedAt = performance.now();
    try {
      const rows = await run();
      if (this.refusals.size > 0) {
        this.endRefusal(statement, askedAt);
        const source = `${statement} ${channel}`;
        if (rows.length > 0) this.endRefusal(source, askedAt);
        else this.endRefusalAfterGrace(source);
      }
      return rows;
    } catch (error) {
      if (!isOutage(error)) this.reportRefusal(statement, channel, error);
      throw error;
    }
  }

  /** Reports a refused statement as an obstacle, which replaces the one from its previous refusal. */
  private reportRefusal(statement: string, channel: string, error: unknown): void {
    const code = codeOf(error);
    const generalObstacle = generalObstacles[code]?.(error);
    const obstacleKey = generalObstacle ? `claims:${code}` : `claims:${code}:${channel}`;
    const source = generalObstacle ? statement : `${statement} ${channel}`;
    const previous = this.refusals.get(source);
    this.refusals.set(source, { obstacleKey, refusedAt: performance.now() });
    this.obstacles.report(obstacleKey, generalObstacle ?? channelObstacle(channel, code));
    if (previous) this.clearObstacleIfUnused(previous.obstacleKey);
  }

  /** Forgets the refusal of a statement that has succeeded again, in a run that was sent at `askedAt`. */
  private endRefusal(source: string, askedAt: number): void {
    const refusal = this.refusals.get(source);
    // A statement that was sent before the refusal says nothing about the current state.
    if (!refusal || askedAt <= refusal.refusedAt) return;
    this.refusals.delete(source);
    this.clearObstacleIfUnused(refusal.obstacleKey);
  }

  /**
   * Forgets a refusal after a claim that found nothing, unless it is repeated soon. A claim also finds nothing while
   * another one, which will be refused, has locked the rows.
   */
  private endRefusalAfterGrace(source: string): void {
    const refusal = this.refusals.get(source);
    if (!refusal) return;
    const endUnlessRepeated = (): void => {
      if (this.refusals.get(source) === refusal) this.endRefusal(source, Infinity);
    };
    setTimeout(endUnlessRepeated, refusalGraceMs).unref();
  }

  /** Clears an obstacle, unless another statement is still refused for the same reason. */
  private clearObstacleIfUnused(key: string): void {
    const isInUse = [...this.refusals.values()].some(({ obstacleKey }) => obstacleKey === key);
    if (!isInUse) this.obstacles.clear(key);
  }
}

/** Returns the obstacle for claims that PostgreSQL refuses with an error that may affect only one channel. */
const channelObstacle = (channel: string, code: string): Obstacle => ({
  problem: `Deliveries of ${channelInWords(channel)} are not sent: PostgreSQL refuses to claim them (${code}).`,
  action: 'The log of PostgreSQL has the statement and the reason.',
});

/** Returns the obstacle for claims that fail because the migrations have not run. */
const tablesMissing = (): Obstacle => ({
  problem: 'Deliveries are not sent: their tables are missing or outdated.',
  action: 'Run the migrations, and check the option schema.',
});

/** The obstacles for the errors that affect the claims of every channel, by SQLSTATE. */
const generalObstacles: Record<string, ((error: unknown) => Obstacle) | undefined> = {
  // read_only_sql_transaction
  '25006': () => readOnlyObstacle,
  // insufficient_privilege: the message names a table, a schema or a function, never values.
  '42501': (error) => ({
    problem: `Deliveries are not sent: ${String(propertyOf(error, 'message'))}.`,
    action: 'Grant the privileges listed in docs/operations/database.md to the role of the workers.',
  }),
  // undefined_table, invalid_schema_name, undefined_column
  '42P01': tablesMissing,
  '3F000': tablesMissing,
  '42703': tablesMissing,
};
