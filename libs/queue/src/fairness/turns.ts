import { ScanCursor } from '../claim/scan-cursor';
import { type ClaimPath, claimPaths } from '../delivery/row';
import { SlowLaneQueue } from './slow-lane-queue';

/** Whose turn it is on a path that is scanned. */
export class ScanTurns {
  readonly cursor = new ScanCursor();
  readonly line = new SlowLaneQueue();
}

/** Whose turn it is in a channel. It outlives its workers if a drain ends before it has caught up. */
export class Turns {
  readonly lane = new ScanTurns();
  readonly ordered = new ScanTurns();
  private firstPath = 0;

  /** The order of the next claims. The first path can take every slot, so it rotates. */
  nextPaths(): ClaimPath[] {
    this.firstPath = (this.firstPath + 1) % claimPaths.length;
    return [...claimPaths.slice(this.firstPath), ...claimPaths.slice(0, this.firstPath)];
  }
}
