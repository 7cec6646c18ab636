import { handlerChannels } from '../../core/delivery/handler-rows';
import { toArrayLiteral } from '../../core/delivery/row';
import type { SqlRunner } from '../../database/connections/named-sql';
import {
  findHandlerKeyRetriesSql,
  findKeyRetriesSql,
  findLaneRetriesSql,
  findPlainRetriesSql,
  type FindRetriesSql,
  releaseRetriesSql,
} from './catch-up.sql';

/** How many waiting deliveries one statement reads. No index has them by age, so only each page is sorted by it. */
const pageSize = 10_000;
/** How many more ids a release is given than it needs, because some have run or moved since they were read. */
const spareIds = 100;

/** An outage of one receiver that a success has ended. The times are by the database's clock. */
export interface EndedOutage {
  readonly channel: string;
  /** The receiver's lane. It is empty for deliveries without a lane. */
  readonly lane: string;
  readonly since: Date;
  readonly until: Date;
}

/** A retry that has been made due, with the number of attempts that it had by then. */
export interface ReleasedRetry {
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
  readonly ids: string[];
  readonly earlyIds: string[];
  readonly size: number;
}

const firstPage: PagePosition = { afterName: null, afterDueUs: null };

/** Returns the statements that together find all waiting deliveries of a receiver. Each follows one index. */
function findStatementsFor({ channel, lane }: EndedOutage): FindRetriesSql[] {
  if (lane === '') return [findPlainRetriesSql, findKeyRetriesSql];
  return [findLaneRetriesSql, ...(handlerChannels.includes(channel) ? findHandlerKeyRetriesSql : [findKeyRetriesSql])];
}

/** One pass over the retries that an outage has left. It reads the next page only when the last one is used up. */
export class OutageRetries {
  /** The statements that have not been read to their end. */
  private readonly statements: FindRetriesSql[];
  private position = firstPage;
  /** The retries of the current page that have not been released, oldest first. */
  private ids: string[] = [];
  /** The retries that could not run yet when they were read. They come last, because the next portion waits for them. */
  private readonly earlyIds: string[] = [];

  /** @param maxDelayMs the longest backoff of the receiver's deliveries */
  constructor(
    private readonly run: SqlRunner,
    private readonly outage: EndedOutage,
    private readonly maxDelayMs: number,
  ) {
    this.statements = findStatementsFor(outage);
  }

  get isAtEnd(): boolean {
    return this.ids.length === 0 && this.statements.length === 0;
  }

  /**
   * Makes the next retries due. It may return fewer than `count` before the end, because it reads one full page at
   * most.
   */
  async release(count: number): Promise<ReleasedRetry[]> {
    const released: ReleasedRetry[] = [];
    let hasReadFullPage = false;
    while (released.length < count && !this.isAtEnd) {
      if (this.ids.length > 0) released.push(...(await this.releaseFromPage(count - released.length)));
      else if (hasReadFullPage) break;
      else hasReadFullPage = await this.readPage();
    }
    return released;
  }

  /** Reads the next page, and returns whether it was full. */
  private async readPage(): Promise<boolean> {
    const values = { ...this.outage, ...this.position, maxDelayMs: this.maxDelayMs, pageSize };
    const [page]: PageRow[] = await this.run(this.statements[0]!, values);
    this.ids = page?.ids ?? [];
    this.earlyIds.push(...(page?.earlyIds ?? []));
    if (page?.size === pageSize) {
      this.position = { afterName: page.afterName, afterDueUs: page.afterDueUs };
      return true;
    }
    this.statements.shift();
    this.position = firstPage;
    if (this.statements.length === 0) this.ids = this.ids.concat(this.earlyIds);
    return false;
  }

  private async releaseFromPage(most: number): Promise<ReleasedRetry[]> {
    const offered = this.ids.slice(0, most + spareIds);
    const values = { ...this.outage, ids: toArrayLiteral(offered), most };
    const rows: (ReleasedRetry & { position: number })[] = await this.run(releaseRetriesSql, values);
    const usedCount = rows.length < most ? offered.length : Math.max(...rows.map(({ position }) => position));
    this.ids.splice(0, usedCount);
    return rows;
  }
}
