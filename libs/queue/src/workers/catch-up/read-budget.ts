import { BoundedMap } from '../../../../utils/src';

/** How long a range rests for each row that was read but not released. That allows 12,000 such rows a minute. */
const restPerRowMs = 5;
/** How many ranges are remembered. */
const maxRanges = 10_000;

/**
 * Limits the rows that passes read without finding a retry to free. No index has a receiver's retries by error, or its
 * ordering keys by tenant, so each late success could otherwise read a whole backlog that has another cause.
 */
export class ReadBudget {
  /** The `performance.now()` until which each range of an index rests. */
  private readonly restsUntil = new BoundedMap<string, number>(maxRanges);

  isSpent(range: string): boolean {
    return (this.restsUntil.get(range) ?? -Infinity) > performance.now();
  }

  spend(range: string, wastedRows: number): void {
    this.restsUntil.delete(range);
    this.restsUntil.set(range, performance.now() + wastedRows * restPerRowMs);
  }
}
