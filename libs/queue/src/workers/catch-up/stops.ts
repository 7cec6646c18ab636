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
 * The rests protect jobs that fail for separate reasons, such as jobs that each wait for a different thing. When one of
 * them succeeds, the others still fail. If every success resumed the catch-up, their early retries would use up their
 * attempts, and their handler would give up too soon.
 */
export class Stops {
  /** How often failures have stopped the catch-up, since it last had many successes. */
  inRow = 0;
  /** How many retries have succeeded since the last stop. */
  private successes = 0;
  /** The `performance.now()` before which a stop is followed by no rest. */
  private deploymentEndsAt = -Infinity;
  private restsUntil = -Infinity;

  /** How many failures in a row stop the catch-up. */
  get maxFailuresInRow(): number {
    return this.inRow < stopsBeforeStrict ? failuresPerStop : 1;
  }

  get isResting(): boolean {
    return performance.now() < this.restsUntil;
  }

  /**
   * Lets no stop begin a rest before `endsAt`, by `performance.now()`. In a rolling deployment, the old replicas stop a
   * catch-up several times, and a rest would then ignore the successes of the repaired ones.
   */
  allowForDeployment(endsAt: number): void {
    this.deploymentEndsAt = endsAt;
  }

  addSuccesses(count: number): void {
    this.successes += count;
    if (this.successes >= minSuccessesForReset) this.inRow = 0;
  }

  addStop(): void {
    const now = performance.now();
    const restMs = restsMs[Math.min(this.inRow, restsMs.length - 1)]!;
    this.restsUntil = now < this.deploymentEndsAt ? now : now + restMs;
    this.inRow += 1;
    this.successes = 0;
  }
}
