import { secondMs } from '../../../../utils/src';

/** For how long a catch-up ignores successes after each stop in a row. The last entry repeats. */
const restsMs = [0, 16, 64, 256, 1_024].map((seconds) => seconds * secondMs);
/** How many retries must succeed between two stops for the second to count as a first one. */
const minSuccessesForReset = 6;
/** How many failures in a row stop a catch-up. One is not enough, because the oldest retries may be bad payloads. */
const failuresPerStop = 3;
/** After this many stops in a row, a single failure stops the catch-up. */
const stopsBeforeStrict = 2;

/**
 * Decides when failures stop a catch-up, and lets it rest longer each time. After the rest, a success in this process
 * resumes it, with the retries that have the fewest attempts.
 *
 * Where jobs fail while each waits for something else, one success says nothing about the others. Without the rests,
 * every resumption would use up attempts at which their handler gives up.
 */
export class Stops {
  /** How often failures have stopped the catch-up, since it last had many successes. */
  inRow = 0;
  /** How many retries have succeeded since the last stop. */
  private successes = 0;
  /** The `performance.now()` before which a stop is followed by no rest. */
  restsBeginAt = -Infinity;
  private restsUntil = -Infinity;

  /** How many failures in a row stop the catch-up. */
  get maxFailuresInRow(): number {
    return this.inRow < stopsBeforeStrict ? failuresPerStop : 1;
  }

  get isResting(): boolean {
    return performance.now() < this.restsUntil;
  }

  addSuccesses(count: number): void {
    this.successes += count;
    if (this.successes >= minSuccessesForReset) this.inRow = 0;
  }

  addStop(): void {
    const now = performance.now();
    const restMs = restsMs[Math.min(this.inRow, restsMs.length - 1)]!;
    this.restsUntil = now < this.restsBeginAt ? now : now + restMs;
    this.inRow += 1;
    this.successes = 0;
  }
}
