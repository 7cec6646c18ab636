import { secondMs } from '../../../../utils/src';
import type { CatchUpStore } from './catch-up-store';
import type { MovableRetries } from './movable-retries';
import { Portions, type ProgressCounts } from './portions';
import type { Stops } from './stops';
import type { RetryProgress } from './release-retries.sql';

/**
 * The time between two steps of a first round while the workers take the retries. It grows by as much with each round,
 * because the pace may be what has made those retries fail.
 */
export const stepIntervalMs = 250;
/** The longest time between two steps. The interval grows to this while the workers take none, as in a pause. */
export const maxStepIntervalMs = 2 * secondMs;

/** Goes through a receiver's retries once, and releases a portion in each step. */
export class Pass {
  /** Whether one of the released retries has succeeded. */
  hasSucceeded = false;
  /** Whether a retry has succeeded since failures last stopped this pass. */
  isSucceeding = false;
  /** The time until the next step is due. */
  intervalMs = stepIntervalMs;
  private readonly portions = new Portions();
  /** The released retries that have not ended, each with the number of attempts that it had at its release. */
  private readonly unfinished = new Map<string, number>();

  constructor(
    private readonly store: CatchUpStore,
    private readonly retries: MovableRetries,
    private readonly stops: Stops,
  ) {}

  get hasReleasedAll(): boolean {
    return this.retries.isAtEnd;
  }

  /** Whether all retries have been released and have ended. Those that a long delay holds back don't count. */
  get hasEnded(): boolean {
    return this.hasReleasedAll && this.unfinished.size === 0;
  }

  /** Whether failures keep the remaining retries waiting for {@link resume}. */
  get isStopped(): boolean {
    return this.portions.failuresInRow >= this.stops.maxFailuresInRow && !this.hasReleasedAll;
  }

  /** Goes on with a small portion if failures have stopped this pass and its rest is over, and returns whether it does. */
  resume(): boolean {
    if (!this.isStopped || this.stops.isResting) return false;
    this.unfinished.clear();
    this.portions.restart();
    return true;
  }

  /** Looks at what has become of the released retries, releases the next portion, and returns its size. */
  async step(): Promise<number> {
    if (this.isStopped) return 0;
    const counts = await this.readProgress();
    this.hasSucceeded ||= counts.succeeded > 0;
    // This counts the failures, so it can stop the pass.
    const size = this.portions.next(counts);
    this.isSucceeding = !this.isStopped && (this.isSucceeding || counts.succeeded > 0);
    this.stops.addSuccesses(counts.succeeded);
    if (this.isStopped) {
      this.stops.addStop();
      return 0;
    }

    if (this.stops.inRow > 0) this.retries.preferFewAttempts();
    const released = await this.retries.release(size);
    for (const { id, attempts } of released) this.unfinished.set(id, attempts);
    this.portions.add(released.length);

    this.adjustInterval(counts, size, released.length);
    return released.length;
  }

  /** Doubles the time until the next step while the pass can only wait, and resets it as soon as anything moves. */
  private adjustInterval(counts: ProgressCounts, portionSize: number, releasedCount: number): void {
    const waitsForWorkers = portionSize === 0 && counts.waiting + counts.delayed > 0 && counts.running === 0;
    const hasProgress = releasedCount + counts.succeeded + counts.failed > 0;
    const isStalled = !hasProgress && (waitsForWorkers || this.hasReleasedAll || this.retries.waitsForRest);
    const usualMs = this.retries.filter.round * stepIntervalMs;
    this.intervalMs = isStalled ? Math.min(2 * this.intervalMs, maxStepIntervalMs) : usualMs;
  }

  /** Counts the released retries by their state, and forgets those that have ended. */
  private async readProgress(): Promise<ProgressCounts> {
    const counts = { delayed: 0, waiting: 0, running: 0, succeeded: 0, failed: 0, dropped: 0 };
    if (this.unfinished.size === 0) return counts;
    const retries = Array.from(this.unfinished, ([id, attempts]) => ({ id, attempts }));
    for (const [index, progress] of (await this.store.progress.load(retries)).entries()) {
      counts[progress] += 1;
      if (!this.waitsFor(progress)) this.unfinished.delete(retries[index]!.id);
    }
    return counts;
  }

  /** Whether the pass keeps watching a retry. A delayed one limits the next portions, but doesn't put off the end. */
  private waitsFor(progress: RetryProgress): boolean {
    if (progress === 'delayed') return !this.hasReleasedAll;
    return progress === 'waiting' || progress === 'running';
  }
}
