// A retry may move only while `due_at` equals `backoff_due_at`. Postponements and operators change `due_at` without
// knowing the other column, and so take the delivery out of all catch-ups.
//
// Retries are read through the indexes of lanes and keys, because a migration can't add an index. Those have no ages,
// so only each page of 10,000 is sorted by age. A pass also reads the receiver's other deliveries that are due within
// `retry.max`, and the head of each of its ordering keys. Unless those are a handler's or subject keys, it reads the
// heads of the whole channel.
import type { CatchUpParts } from './catch-up';
import type { Page, Retry, RetryFilter } from './catch-up-store';
import type { Sweep, SweepReader } from './sweeps';

/** How many more ids a release is given than it needs, because some have run or moved since they were read. */
const spareIds = 100;

const byAttempts = (a: Retry, b: Retry): number => a.attempts - b.attempts;

/** Finds and releases the retries of one pass. It asks for the next page only when the last one is used up. */
export class MovableRetries implements SweepReader {
  private readonly sweeps: readonly Sweep[];
  /** The retries that were found and have not been released, in the order in which they will be. */
  private readonly ready: Retry[] = [];
  /** The retries that could not run yet when they were read. They come last, because the next portion waits for them. */
  private readonly early: Retry[] = [];
  private isByAttempts = false;

  /** @param maxDelayMs the longest backoff of the receiver's deliveries */
  constructor(
    private readonly parts: CatchUpParts,
    readonly filter: RetryFilter,
    readonly maxDelayMs: number,
  ) {
    this.sweeps = parts.sweeps.join(this);
  }

  get isAtEnd(): boolean {
    return this.ready.length + this.early.length === 0 && !this.nextSweep;
  }

  /** Whether the next page is needed, but may not be read yet. */
  get waitsForRest(): boolean {
    return this.ready.length === 0 && this.nextSweep?.isResting === true;
  }

  /** The first sweep that has not been read to its end. */
  private get nextSweep(): Sweep | undefined {
    return this.sweeps.find(({ isAtEnd }) => !isAtEnd);
  }

  /** Takes the retries of a page, which another pass may have asked for. */
  add(found: Page['found']): void {
    for (const retry of found) (retry.isEarly ? this.early : this.ready).push(retry);
    if (this.isByAttempts) this.ready.sort(byAttempts);
  }

  /**
   * From now on, releases the retries with the fewest attempts first, instead of the oldest. They are less often bad
   * payloads, and further from the attempt at which a handler gives up.
   */
  preferFewAttempts(): void {
    if (!this.isByAttempts) this.ready.sort(byAttempts);
    this.isByAttempts = true;
  }

  /**
   * Makes the next retries due. It may return fewer than `count` before the end, because it reads one full page at
   * most. It reads ahead, so that the end is known with the last retry.
   */
  async release(count: number): Promise<Retry[]> {
    const released: Retry[] = [];
    let hasReadFullPage = false;
    while (!this.isAtEnd) {
      const sweep = this.nextSweep;
      if (this.ready.length === 0 && sweep) {
        if (hasReadFullPage || sweep.isResting) break;
        hasReadFullPage = await sweep.readPage();
      } else if (released.length < count) {
        const retries = this.ready.length > 0 ? this.ready : this.early;
        released.push(...(await this.releaseFrom(retries, count - released.length)));
      } else break;
    }
    return released;
  }

  /** Releases the first of these retries that may still move, and removes them and those it has passed from the list. */
  private async releaseFrom(retries: Retry[], most: number): Promise<Retry[]> {
    // A page can arrive during the statement and reorder the list, so the offered retries leave it meanwhile.
    const offered = retries.splice(0, most + spareIds);
    let usedCount = 0;
    try {
      const rows = await this.parts.store.releases.load({ ...this.filter, ids: offered.map(({ id }) => id), most });
      usedCount = rows.length < most ? offered.length : Math.max(...rows.map(({ position }) => position));
      return rows;
    } finally {
      retries.unshift(...offered.slice(usedCount));
    }
  }
}
