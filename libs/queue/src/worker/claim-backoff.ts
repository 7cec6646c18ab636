import type { DueWork } from '../delivery/due-work';
import type { ClaimPath } from '../delivery/row';

/** After losing this many claims in a row to other processes, a process leaves notifications to them. */
const lateInARow = 3;
/** How long a process that keeps losing claims waits before it scans for the work that it has skipped. */
const restFor = 1_000;
/** A process remembers at least this many of the events whose deliveries it started last, and at most twice as many. */
const remembered = 1_000;

/**
 * Keeps all replicas from racing for each delivery that a process without workers announces. A process that keeps
 * losing to others backs off: it skips notifications, and scans for their deliveries once a second. It follows
 * notifications again as soon as it claims a delivery.
 *
 * The backoff covers only the handlers whose deliveries the process has lost, because it may be the only one that runs
 * the others.
 */
export class ClaimBackoff {
  /** How many claims in a row found that other processes had taken the deliveries. */
  private late = 0;
  /** The handlers whose deliveries this process has lost to other processes. */
  private readonly lostHandlers = new Set<string>();
  /** The paths of the notifications that were skipped since the last scan. */
  private readonly skipped = new Set<ClaimPath>();
  /** The ids of the events whose deliveries this process started last. */
  private taken = new Set<string>();
  /** The event ids that {@link taken} had when it was last full. */
  private takenBefore = new Set<string>();
  private timer: NodeJS.Timeout | undefined;

  /**
   * @param scan called with the paths of skipped work, because the other processes may have stopped, or may not run all
   *   of its handlers
   */
  constructor(private readonly scan: (paths: readonly ClaimPath[]) => void) {}

  /** Whether this process leaves the work to other processes for now. If so, a later scan looks for it. */
  skips({ path, lanes = [] }: DueWork): boolean {
    if (this.late < lateInARow || lanes.some((handler) => !this.lostHandlers.has(handler))) return false;
    this.skipped.add(path);
    this.timer ??= setTimeout(() => this.catchUp(), restFor).unref();
    return true;
  }

  /**
   * Ends the backoff, and remembers the event, whose notification may still be on its way. Call it for each delivery
   * that this process starts, however it was claimed.
   */
  took(eventId: string): void {
    if (this.taken.size >= remembered) {
      this.takenBefore = this.taken;
      this.taken = new Set();
    }
    this.taken.add(eventId);
    this.takePart();
  }

  /**
   * Counts a lost race, or ends the backoff. Call it after each claim by id.
   *
   * @param wasLate whether other claims were first, perhaps those of this process
   */
  ended({ events = [], lanes = [] }: DueWork, wasLate: boolean): void {
    if (!wasLate || events.some((id) => this.taken.has(id) || this.takenBefore.has(id))) return this.takePart();
    this.late += 1;
    for (const handler of lanes) this.lostHandlers.add(handler);
  }

  /** Cancels the planned scan for skipped work, when the workers stop. */
  close(): void {
    clearTimeout(this.timer);
  }

  /** Ends the backoff, so that this process follows notifications again. */
  private takePart(): void {
    this.late = 0;
    if (this.skipped.size > 0) this.catchUp();
  }

  /** Scans the paths of the skipped notifications now. */
  private catchUp(): void {
    clearTimeout(this.timer);
    this.timer = undefined;
    const paths = [...this.skipped];
    this.skipped.clear();
    this.scan(paths);
  }
}
