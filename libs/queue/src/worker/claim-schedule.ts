import { DueWorkSum } from '../delivery/due-work';
import { type ClaimPath, claimPaths } from '../delivery/row';

/**
 * A scan that made `longScan` lookups and found nothing is repeated after this many times its own duration, so that
 * scanning blocked keys takes at most a fifth of the time.
 */
const scanRest = 4;
export const longScan = 100;

/**
 * What a worker claims next: deliveries that were just recorded, and the paths on which a scan may find some, because
 * the last one did not reach the end or a wake-up came since.
 */
export class ClaimSchedule {
  readonly recorded = new DueWorkSum();
  private readonly requested = new Set<ClaimPath>();
  /** When to repeat scans of lanes and keys that found nothing, by `performance.now()`. */
  private readonly notBefore = new Map<ClaimPath, number>();
  private readonly timers = new Map<ClaimPath, NodeJS.Timeout>();

  /**
   * @param longestRest in ms
   * @param onDue called when a postponed scan may be repeated
   */
  constructor(
    private readonly longestRest: number,
    private readonly onDue: () => void,
  ) {}

  /** Whether a claim is due on any path. */
  get isDue(): boolean {
    return !this.recorded.isEmpty || claimPaths.some((path) => this.includes(path));
  }

  /** The paths on which one is. */
  get duePaths(): ClaimPath[] {
    return claimPaths.filter((path) => this.includes(path) || this.recorded.includes(path));
  }

  get hasScans(): boolean {
    return this.requested.size > 0;
  }

  get isEmpty(): boolean {
    return this.recorded.isEmpty && !this.hasScans;
  }

  includes(path: ClaimPath): boolean {
    return this.requested.has(path) && performance.now() >= (this.notBefore.get(path) ?? 0);
  }

  request(path: ClaimPath): void {
    this.requested.add(path);
  }

  started(path: ClaimPath): void {
    this.requested.delete(path);
  }

  /** @param took duration of the scan that found nothing, in ms */
  postpone(path: ClaimPath, took: number): void {
    // Limited, because a scan also takes long when PostgreSQL stalls.
    const rest = Math.min(this.longestRest, scanRest * took);
    this.notBefore.set(path, performance.now() + rest);
    clearTimeout(this.timers.get(path));
    const timer = setTimeout(() => {
      // The timer can fire a fraction of a millisecond before `notBefore`, and nothing else would trigger the scan.
      this.notBefore.delete(path);
      this.onDue();
    }, rest);
    this.timers.set(path, timer);
  }

  close(): void {
    for (const timer of this.timers.values()) clearTimeout(timer);
  }
}
