import type { DueWork } from '../delivery/due-work';
import type { ClaimPath } from '../delivery/row';

/** After this many claims in a row that came too late, a process leaves notifications to the others. */
const lateInARow = 3;
/** In ms. */
const restFor = 1_000;
/** A process remembers at least this many of the events that it took last, and at most twice as many. */
const remembered = 1_000;

/**
 * Keeps all replicas from claiming each delivery that a process without workers announces. A process that keeps losing
 * to others rests: it skips notifications, and scans for them once a second. It takes part again as soon as it claims a
 * delivery.
 *
 * A rest covers only the handlers that the process has lost, because it may be the only one that runs the others.
 */
export class ClaimBackoff {
  private late = 0;
  private readonly lostHandlers = new Set<string>();
  private readonly skipped = new Set<ClaimPath>();
  private taken = new Set<string>();
  private takenBefore = new Set<string>();
  private timer: NodeJS.Timeout | undefined;

  /** @param scan called with the paths of skipped work. The others may have stopped, or may not run all of its handlers */
  constructor(private readonly scan: (paths: readonly ClaimPath[]) => void) {}

  /** Whether this process leaves this work to others for now. */
  skips({ path, lanes = [] }: DueWork): boolean {
    if (this.late < lateInARow || lanes.some((handler) => !this.lostHandlers.has(handler))) return false;
    this.skipped.add(path);
    this.timer ??= setTimeout(() => this.catchUp(), restFor).unref();
    return true;
  }

  /** Call for each delivery that this process starts, however it was claimed. Its notification may still be on its way. */
  took(eventId: string): void {
    if (this.taken.size >= remembered) [this.takenBefore, this.taken] = [this.taken, new Set()];
    this.taken.add(eventId);
    this.takePart();
  }

  /**
   * Call after each claim of recorded deliveries.
   *
   * @param wasLate other claims were first, perhaps those of this process
   */
  ended({ events = [], lanes = [] }: DueWork, wasLate: boolean): void {
    if (!wasLate || events.some((id) => this.taken.has(id) || this.takenBefore.has(id))) return this.takePart();
    this.late += 1;
    for (const handler of lanes) this.lostHandlers.add(handler);
  }

  close(): void {
    clearTimeout(this.timer);
  }

  private takePart(): void {
    this.late = 0;
    if (this.skipped.size > 0) this.catchUp();
  }

  private catchUp(): void {
    clearTimeout(this.timer);
    this.timer = undefined;
    const paths = [...this.skipped];
    this.skipped.clear();
    this.scan(paths);
  }
}
