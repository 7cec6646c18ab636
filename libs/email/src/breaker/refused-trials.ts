import { BoundedSet } from '../../../utils/src';

/** How many emails with a refused trial are remembered. */
const maxRememberedEmails = 1_000;

/**
 * Makes the emails whose trial was refused give way to others, because they may be the cause of the refusal. A long
 * postponement would do that too, but would also delay them after a restart with a corrected password.
 */
export class RefusedTrials {
  private readonly refusedIds = new BoundedSet<string>(maxRememberedEmails);
  /** The refused emails that have given way since the last refusal. */
  private readonly gaveWayIds = new Set<string>();
  /** The email of the last refused trial, and when it may be on trial again, by `performance.now()`. */
  private last: { readonly id: string; readonly until: number } | undefined;

  constructor(private readonly probeIntervalMs: number) {}

  /** Records that the transport has refused this email as a trial. */
  add(id: string): void {
    this.refusedIds.add(id);
    this.gaveWayIds.clear();
    this.last = { id, until: performance.now() + 1.5 * this.probeIntervalMs };
  }

  /**
   * Returns whether an email leaves the next trial to another. After each refusal, every refused email does so at least
   * once, because a slow probe can outlast any time limit.
   */
  givesWay(id: string): boolean {
    if (!this.refusedIds.has(id)) return false;
    const isFirstReturn = !this.gaveWayIds.has(id);
    this.gaveWayIds.add(id);
    return isFirstReturn || (this.last?.id === id && performance.now() < this.last.until);
  }
}
