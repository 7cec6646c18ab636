// Repeated stops make a catch-up rest, for up to 17 minutes. Jobs that each wait for something else keep succeeding
// late, and would otherwise all lose one of the attempts that their handler allows.
import { secondMs } from '../../../../utils/src';

/** For how long a catch-up ignores successes after each stop in a row. The last entry repeats. */
const restsMs = [0, 16, 64, 256, 1_024].map((seconds) => seconds * secondMs);
/** How many retries must succeed between two stops for the second to count as a first one. */
const minSuccessesForReset = 6;

/**
 * Decides when failures stop a catch-up, and lets it rest longer each time. Where jobs fail while each waits for
 * something else, one success says nothing about the others, and every resumption would use up attempts at which their
 * handler gives up.
 */
export class Stops {
  /** How often failures have stopped the catch-up, since it last had many successes. */
  inRow = 0;
  private successes = 0;
  /** The `performance.now()` before which a stop is followed by no rest. */
  restsBeginAt = -Infinity;
  private restsUntil = -Infinity;

  /** How many failures in a row stop the catch-up. A single one may be a bad payload, but not after repeated stops. */
  get maxFailuresInRow(): number {
    return this.inRow < 2 ? 3 : 1;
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
