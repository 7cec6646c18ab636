import { secondMs } from '../../../../utils/src';
import { toArrayLiteral } from '../../core/delivery/row';
import type { SqlRunner } from '../../database/connections/named-sql';
import { markCatchingUpSql, type RetryProgress, retryProgressSql } from './catch-up.sql';
import { type EndedOutage, OutageRetries } from './outage-retries';
import { Portions, type ProgressCounts } from './portions';

/** The time between two steps while the workers take the retries. */
const stepIntervalMs = 250;
/** The longest time between two steps. The interval grows to this while the workers take none, as in a pause. */
export const maxStepIntervalMs = 2 * secondMs;
/** How long the mark of a catch-up outlasts its next step. After that, the dashboard offers to send the retries. */
const markMarginMs = 10 * secondMs;

/** The settings of a receiver's deliveries that a catch-up depends on, in ms. */
export interface CatchUpLimits {
  /** The longest backoff. After that time, every retry of the outage has become due by itself. */
  readonly maxDelayMs: number;
  readonly sendTimeoutMs: number;
}

/**
 * Brings forward the retries that the outage of one receiver has left, a portion in each step. It makes two passes,
 * because attempts that hung when the outage ended fail only at their timeout. Times are by `performance.now()`.
 */
export class CatchUp {
  /** When the next step is due. */
  nextStepAt = performance.now();
  private endsAt: number;
  /** When the second pass may begin. Undefined once it has. */
  private secondPassAt: number | undefined;
  private retries: OutageRetries;
  private readonly portions = new Portions();
  /** The released retries that have not ended, each with the number of attempts that it had at its release. */
  private readonly unfinished = new Map<string, number>();
  private intervalMs = stepIntervalMs;
  /** Until when the receiver's row says that this catch-up is running. */
  private markedUntil = -Infinity;

  /** @param onReleased called when retries have become due */
  constructor(
    private readonly run: SqlRunner,
    private readonly outage: EndedOutage,
    private readonly limits: CatchUpLimits,
    private readonly onReleased: () => void,
  ) {
    this.endsAt = this.nextStepAt + limits.sendTimeoutMs + limits.maxDelayMs;
    this.secondPassAt = this.nextStepAt + limits.sendTimeoutMs + secondMs;
    this.retries = new OutageRetries(run, outage, limits.maxDelayMs);
  }

  get isOver(): boolean {
    return performance.now() >= this.endsAt;
  }

  /** Goes on with a small portion if failures have stopped this catch-up, and returns whether they had. */
  resume(): boolean {
    if (!this.portions.isReceiverDown) return false;
    this.portions.restart();
    this.nextStepAt = performance.now();
    return true;
  }

  /** Looks at what has become of the released retries, releases the next portion, and plans the next step. */
  async step(): Promise<void> {
    await this.markUntil(performance.now());
    const counts = await this.readProgress();
    const size = this.portions.next(counts);
    if (this.portions.isReceiverDown) {
      this.unfinished.clear();
      this.nextStepAt = this.endsAt;
      return;
    }

    const released = await this.retries.release(size);
    for (const { id, attempts } of released) this.unfinished.set(id, attempts);
    this.portions.add(released.length);
    if (released.length > 0) this.onReleased();

    const isStalled = size === 0 && counts.waiting > 0 && counts.running + counts.succeeded + counts.failed === 0;
    this.intervalMs = isStalled ? Math.min(2 * this.intervalMs, maxStepIntervalMs) : stepIntervalMs;
    this.nextStepAt = performance.now() + this.intervalMs;
    if (this.retries.isAtEnd) await this.endPass();
  }

  /** Plans the second pass after the first, and ends the catch-up after the second. */
  private async endPass(): Promise<void> {
    if (this.secondPassAt === undefined) {
      this.endsAt = -Infinity;
      return;
    }
    this.nextStepAt = Math.max(this.nextStepAt, this.secondPassAt);
    this.secondPassAt = undefined;
    this.retries = new OutageRetries(this.run, this.outage, this.limits.maxDelayMs);
    await this.markUntil(this.nextStepAt);
  }

  /** Counts the released retries by their state, and forgets those that have ended. */
  private async readProgress(): Promise<ProgressCounts> {
    const counts = { waiting: 0, running: 0, succeeded: 0, failed: 0, dropped: 0 };
    if (this.unfinished.size === 0) return counts;
    const rows: { id: string; progress: RetryProgress }[] = await this.run(retryProgressSql, {
      ids: toArrayLiteral([...this.unfinished.keys()]),
      attempts: toArrayLiteral([...this.unfinished.values()]),
    });
    for (const { id, progress } of rows) {
      counts[progress] += 1;
      if (progress !== 'waiting' && progress !== 'running') this.unfinished.delete(id);
    }
    return counts;
  }

  /** Renews the mark in the receiver's row, unless it lasts well beyond this time. */
  private async markUntil(time: number): Promise<void> {
    if (this.markedUntil > time + markMarginMs / 2) return;
    const { channel, lane } = this.outage;
    await this.run(markCatchingUpSql, { channel, lane, forMs: time + markMarginMs - performance.now() });
    this.markedUntil = time + markMarginMs;
  }
}
