/*
 * A sweep reads one range of an index, page by page, and gives the retries that it finds to the passes of catch-ups.
 *
 * No index has a receiver's retries by error, or ordering keys by tenant or lane. So the passes of many receivers would
 * each read the same keys, and each late success could read a whole backlog that has another cause. Instead, passes
 * share their reads, and a range rests for each row that none of them could use.
 */
import { BoundedMap } from '../../../../utils/src';
import type { ChannelRegistry } from '../../channels/registry/channel-registry';
import { tuning } from '../../channels/registry/tuning';
import type { CatchUpStore, Page, PagePosition, RetryFilter } from './catch-up-store';
import type { FindRetriesSql } from './find-retries.sql';
import { rangesOf } from './index-ranges';

/** How many waiting deliveries one statement reads. No index has them by age, so only each page is sorted by it. */
const pageSize = 10_000;
/** How long late successes wait for each unused row of the last page. That allows 12,000 such rows a minute. */
const successRestPerRowMs = 5;
/** How long outages wait for each such row before they begin a further sweep. They end far less often. */
const outageRestPerRowMs = 0.5;
/** How many ranges are remembered. */
const maxRanges = 10_000;

const firstPage: PagePosition = { afterName: null, afterDueUs: null };
const emptyPage: Page = { ...firstPage, found: [], size: 0 };

/** The part of a pass that takes the retries which sweeps find for it. */
export interface SweepReader {
  readonly filter: RetryFilter;
  /** The longest backoff of the receiver's deliveries. */
  readonly maxDelayMs: number;
  add(found: Page['found']): void;
}

/** What the sweeps of one range share. Late successes and outages each have their own. */
interface RangeState {
  /** The `performance.now()` until which the range rests. It is infinite while a page is being read. */
  restsUntil: number;
  /** The sweep that further passes can join, because it has not begun. */
  next?: Sweep | undefined;
}

/** Reads a range once, page by page, for all passes that have joined before its first page. */
export class Sweep {
  readonly readers: SweepReader[] = [];
  isAtEnd = false;
  private position = firstPage;
  private reading: Promise<boolean> | undefined;

  /** @param isByTenant whether its passes follow late successes, and so free the retries of single tenants */
  constructor(
    private readonly store: CatchUpStore,
    private readonly sql: FindRetriesSql,
    private readonly range: RangeState,
    private readonly isByTenant: boolean,
  ) {}

  /** Whether the next page may not be read yet. After an outage, only the first page waits. */
  get isResting(): boolean {
    const mayRest = this.isByTenant || this.position === firstPage;
    return mayRest && !this.reading && this.range.restsUntil > performance.now();
  }

  /** Gives the retries of the next page to all readers, and returns whether it was full. Concurrent calls share it. */
  readPage(): Promise<boolean> {
    return (this.reading ??= this.readNextPage().finally(() => (this.reading = undefined)));
  }

  private async readNextPage(): Promise<boolean> {
    if (this.range.next === this) this.range.next = undefined;
    const page = await this.loadAndRest();
    const foundByReader = this.readers.map((): Page['found'][number][] => []);
    for (const retry of page.found) foundByReader[retry.reader]!.push(retry);
    for (const [index, reader] of this.readers.entries()) reader.add(foundByReader[index]!);
    this.position = { afterName: page.afterName, afterDueUs: page.afterDueUs };
    this.isAtEnd = page.size < pageSize;
    return !this.isAtEnd;
  }

  /** Reads the next page, and lets the range rest for its unused rows. */
  private async loadAndRest(): Promise<Page> {
    const { isByTenant } = this;
    const filters = this.readers.flatMap(({ filter }, reader) =>
      (filter.tenants ?? ['']).map((tenant) => ({ ...filter, tenant, reader })),
    );
    // The readers differ only in values that the statement of their range doesn't take.
    const { filter, maxDelayMs } = this.readers[0]!;
    const values = { ...filter, ...this.position, filters: JSON.stringify(filters), isByTenant, maxDelayMs, pageSize };
    let page = emptyPage;
    this.range.restsUntil = Infinity;
    try {
      page = (await this.store.pages.load({ sql: this.sql, values })) ?? emptyPage;
      return page;
    } finally {
      const restPerRowMs = isByTenant ? successRestPerRowMs : outageRestPerRowMs;
      this.range.restsUntil = performance.now() + (page.size - page.found.length) * restPerRowMs;
    }
  }
}

/** Lets the passes of a process share the sweeps of their ranges. */
export class Sweeps {
  private readonly ranges = new BoundedMap<string, RangeState>(maxRanges);

  constructor(
    private readonly store: CatchUpStore,
    private readonly channels: ChannelRegistry,
  ) {}

  /** Adds a reader to the next sweep of each range that may have its retries, and returns those sweeps. */
  join(reader: SweepReader): Sweep[] {
    const isByTenant = reader.filter.tenants !== null;
    const { usesSubjectKeys = false } = this.channels.get(reader.filter.channel)?.instance[tuning] ?? {};
    return rangesOf(reader.filter, usesSubjectKeys).map(({ sql, name }) => {
      const key = `${isByTenant} ${name}`;
      const range = this.ranges.get(key) ?? { restsUntil: -Infinity };
      // Deleting first makes the range the last one to be evicted.
      this.ranges.delete(key);
      this.ranges.set(key, range);
      const sweep = (range.next ??= new Sweep(this.store, sql, range, isByTenant));
      sweep.readers.push(reader);
      return sweep;
    });
  }
}
