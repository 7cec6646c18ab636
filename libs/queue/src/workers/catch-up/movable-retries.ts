import { handlerChannels } from '../../core/delivery/handler-rows';
import { toArrayLiteral } from '../../core/delivery/row';
import type { SqlRunner } from '../../database/connections/named-sql';
import {
  findHandlerKeyRetriesSql,
  findKeyRetriesSql,
  findLaneRetriesSql,
  findPlainRetriesSql,
  type FindRetriesSql,
  findTenantRetriesSql,
  releaseRetriesSql,
} from './catch-up.sql';
import type { ReadBudget } from './read-budget';

/** How many waiting deliveries one statement reads. No index has them by age, so only each page is sorted by it. */
const pageSize = 10_000;
/** How many more ids a release is given than it needs, because some have run or moved since they were read. */
const spareIds = 100;

/** Which retries of one receiver a pass frees. The times are by the database's clock. */
export interface RetryFilter {
  readonly channel: string;
  /** The receiver's lane. It is empty for deliveries without a lane. */
  readonly lane: string;
  /** The time in which their last attempt has run. */
  readonly since: Date | '-infinity';
  readonly until: Date | 'infinity';
  /** They have had fewer early attempts than this. */
  readonly round: number;
  /** Their last error, and the values of their column `tenant`. Both are null for all retries. */
  readonly error: string | null;
  readonly tenants: readonly string[] | null;
}

/** A retry, with the number of attempts that its delivery has had. */
export interface Retry {
  readonly id: string;
  readonly attempts: number;
}

/** The tenant or ordering key, and the due time, behind which a page begins. Both are null for the first page. */
interface PagePosition {
  readonly afterName: string | null;
  readonly afterDueUs: number | null;
}

/** The row of a {@link FindRetriesSql}. `size` also counts the deliveries that may not move. */
interface PageRow extends PagePosition {
  readonly ready: readonly Retry[];
  readonly early: readonly Retry[];
  readonly size: number;
}

const firstPage: PagePosition = { afterName: null, afterDueUs: null };
const emptyPage: PageRow = { ...firstPage, ready: [], early: [], size: 0 };

const byAttempts = (a: Retry, b: Retry): number => a.attempts - b.attempts;

/** A range of an index, and the statement that reads it. */
interface IndexRange {
  readonly sql: FindRetriesSql;
  /** It is the same in all passes that read the same rows. */
  readonly name: string;
}

/** Returns the ranges that together have all waiting deliveries that may match a filter. */
function rangesOf({ channel, lane, tenants }: RetryFilter): IndexRange[] {
  const keysOfChannel = { sql: findKeyRetriesSql, name: `keys ${channel}` };
  if (lane === '') return [{ sql: findPlainRetriesSql, name: `plain ${channel}` }, keysOfChannel];
  const unordered = {
    sql: tenants ? findTenantRetriesSql : findLaneRetriesSql,
    name: JSON.stringify([channel, lane, tenants]),
  };
  if (!handlerChannels.includes(channel)) return [unordered, keysOfChannel];
  return [unordered, ...findHandlerKeyRetriesSql.map((sql, index) => ({ sql, name: `${index} ${channel} ${lane}` }))];
}

/** Finds and releases the retries of one pass. It reads the next page only when the last one is used up. */
export class MovableRetries {
  /** The ranges that have not been read to their end. */
  private readonly ranges: IndexRange[];
  private position = firstPage;
  /** The retries of the current page that have not been released, in the order in which they will be. */
  private ready: Retry[] = [];
  /** The retries that could not run yet when they were read. They come last, because the next portion waits for them. */
  private readonly early: Retry[] = [];
  private isByAttempts = false;

  /**
   * @param maxDelayMs the longest backoff of the receiver's deliveries
   * @param budget without one, pages are read as soon as they are needed
   */
  constructor(
    private readonly run: SqlRunner,
    readonly filter: RetryFilter,
    private readonly maxDelayMs: number,
    private readonly budget?: ReadBudget,
  ) {
    this.ranges = rangesOf(filter);
  }

  get isAtEnd(): boolean {
    return this.ready.length + this.ranges.length + this.early.length === 0;
  }

  /** Whether the next page is needed, but may not be read yet. */
  get waitsForBudget(): boolean {
    const [range] = this.ranges;
    return this.ready.length === 0 && range !== undefined && this.budget?.isSpent(range.name) === true;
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
      if (this.ready.length === 0 && this.ranges.length > 0) {
        if (hasReadFullPage || this.waitsForBudget) break;
        hasReadFullPage = await this.readPage();
      } else if (released.length < count) {
        const retries = this.ready.length > 0 ? this.ready : this.early;
        released.push(...(await this.releaseFrom(retries, count - released.length)));
      } else break;
    }
    return released;
  }

  /** Reads the next page, and returns whether it was full. */
  private async readPage(): Promise<boolean> {
    const { sql, name } = this.ranges[0]!;
    const values = { ...this.filter, ...this.position, maxDelayMs: this.maxDelayMs, pageSize };
    const [page = emptyPage]: PageRow[] = await this.run(sql, values);
    this.ready = this.isByAttempts ? page.ready.toSorted(byAttempts) : [...page.ready];
    this.early.push(...page.early);
    this.budget?.spend(name, page.size - page.ready.length - page.early.length);
    const isFull = page.size === pageSize;
    this.position = isFull ? { afterName: page.afterName, afterDueUs: page.afterDueUs } : firstPage;
    if (!isFull) this.ranges.shift();
    return isFull;
  }

  /** Releases the first of these retries that may still move, and removes them and those it has passed from the list. */
  private async releaseFrom(retries: Retry[], most: number): Promise<Retry[]> {
    const offered = retries.slice(0, most + spareIds).map(({ id }) => id);
    const values = { ...this.filter, ids: toArrayLiteral(offered), most };
    const rows: (Retry & { position: number })[] = await this.run(releaseRetriesSql, values);
    const usedCount = rows.length < most ? offered.length : Math.max(...rows.map(({ position }) => position));
    retries.splice(0, usedCount);
    return rows;
  }
}
