import type { RetryProgress } from './release-retries.sql';

/** How many released retries may be unfinished before any has succeeded. */
const firstWindow = 10;
/** The most released retries that may be unfinished. Each step reads them all. */
const maxWindow = 5_000;
/** By how much a success widens the window once a retry has failed. An overloaded receiver refuses about this share. */
const cautiousGrowth = 0.1;
/** Over how many steps the workers' pace is averaged. */
const averagedSteps = 4;
/** For how many steps the released retries should keep the workers busy. A new delivery waits behind that many. */
const queuedSteps = 2;

/** How many of the released retries are in each state. */
export type ProgressCounts = Readonly<Record<RetryProgress, number>>;

/**
 * Decides how many retries each step of a catch-up releases. Two limits apply:
 *
 * - **For the receiver,** a window bounds the unfinished retries. As in TCP's slow start, it grows with each success. A
 *   failure narrows it to what the receiver has coped with, and it then grows slowly.
 * - **For new deliveries,** the waiting retries are limited to what the workers start in two steps, at their recent pace.
 *   That limit also covers slow handlers, rate limits, holds and pauses.
 */
export class Portions {
  /** How many released retries have failed since the last step with a success. */
  failuresInRow = 0;
  private window = firstWindow;
  /** By how much each success widens the window. */
  private growth = 1;
  /** How many retries the workers have started in each of the last steps. */
  private recentStarts: readonly number[] = [];
  /** How many retries were waiting at the end of the last step. */
  private waiting = 0;

  /** Takes note of what has happened since the last step, and returns the size of the next portion. */
  next(counts: ProgressCounts): number {
    const { running, succeeded, failed } = counts;
    const waiting = counts.waiting + counts.delayed;
    this.failuresInRow = succeeded > 0 ? 0 : this.failuresInRow + failed;
    if (failed > 0) {
      this.window = Math.max(1, Math.min(this.window - failed, waiting + running + succeeded));
      this.growth = cautiousGrowth;
    } else {
      this.window = Math.min(maxWindow, this.window + this.growth * succeeded);
    }
    this.recentStarts = [...this.recentStarts, Math.max(0, this.waiting - waiting)].slice(-averagedSteps);
    this.waiting = waiting;
    if (failed > succeeded) return 0;

    const startsPerStep = this.recentStarts.reduce((sum, count) => sum + count) / averagedSteps;
    const roomInQueue = 1 + Math.floor(queuedSteps * startsPerStep) - waiting;
    const roomInWindow = Math.floor(this.window) - waiting - running;
    return Math.max(0, Math.min(roomInQueue, roomInWindow));
  }

  /** Begins again with single retries, after the receiver has been down. */
  restart(): void {
    this.window = 1;
    this.failuresInRow = 0;
    this.recentStarts = [];
    this.waiting = 0;
  }

  /** Takes note of how many retries a step has released. */
  add(count: number): void {
    this.waiting += count;
  }
}
