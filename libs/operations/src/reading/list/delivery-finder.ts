import { Injectable } from '@nestjs/common';
import {
  ChannelRegistry,
  hasHandlers,
  onlyRow,
  OwnDatabase,
  Queue,
  RequestTimeoutError,
  type SqlRunner,
} from '../../../../queue/src';
import { RevivableChannels } from '../channels/revivable-channels';
import { ReceiverFinder } from '../describe/receiver-finder';
import type { WaitingBehind } from './behind';
import { behindSql } from './behind.sql';
import type { CappedCount, DeliveryPage, DeliverySummary } from '../../core/views';
import {
  checkConditions,
  checkLimit,
  conditionNames,
  type Cursor,
  type DeliveryConditions,
  ofTenant,
  readCursor,
  refuseUnknownKeys,
  formatCursor,
} from '../../core/conditions';
import { type Hindrance, hindrancesSql } from './hindrances.sql';
import { countSql, groupsSql, hasTooManyPendingSql, listSql, nextPendingIdSql, listByIdSql } from './list.sql';
import { RecipientShapes } from './recipient-shapes';
import { type OperationScope, Selection } from './selection';
import { countStates, type StateCounts } from './state-counts';
import { numberAsText, read } from '../../core/read';

/** Filter and page of `list`. */
export interface DeliveryFilter extends DeliveryConditions {
  /** Page size, 1 to 1,000. Default: 100. */
  readonly limit?: number;
  /** The `next` of the previous page. */
  readonly after?: string;
}

/** Maximum number of rows to check for a page if no index covers the conditions, which takes about 8 ms. */
const maxScannedRows = 5_000;
/**
 * Maximum number of pending deliveries that are sorted for a page, which takes about 8 ms. With more, the search is by
 * id.
 */
const maxSortedPending = 5_000;
/** How long `list` continues a scan by id that has found nothing yet. */
const emptyScanBudgetMs = 500;
/** The time that a count of deliveries may take. A count that would take longer is returned as capped. */
const countBudgetMs = 1_000;
/** The row limit of a count's first query. Its duration decides whether a query with a higher limit follows. */
const initialCountLimit = 200_000;
/** The statement timeout of a count of deliveries. */
const countTimeoutMs = 5_000;
/** How many deliveries are grouped by handler and channel at most. No index has a delivery's handler. */
const maxGroupedDeliveries = 100_000;
/** The statement timeout of the details of a preview, such as that grouping. */
const detailsTimeoutMs = 2_000;

/** Finds and counts deliveries. */
@Injectable()
export class DeliveryFinder {
  constructor(
    private readonly database: OwnDatabase,
    private readonly revivable: RevivableChannels,
    private readonly receivers: ReceiverFinder,
    private readonly shapes: RecipientShapes,
    private readonly channels: ChannelRegistry,
    private readonly queue: Queue,
  ) {}

  /**
   * Validates and resolves conditions, and returns a factory of selections. Each statement needs a new `Selection`,
   * because a selection collects its statement's parameters.
   *
   * @throws InvalidRequestError
   */
  async selector(
    input: DeliveryConditions,
    purpose?: Omit<OperationScope, 'revivable'>,
  ): Promise<(more?: DeliveryConditions) => Selection> {
    const conditions = input?.customer === undefined ? input : { ...input, customer: numberAsText(input.customer) };
    checkConditions(conditions);
    const { customer } = conditions;
    const recipientPatterns = customer === undefined ? [] : await this.shapes.patternsFor(customer);
    const fullPurpose = purpose && {
      ...purpose,
      revivable: purpose.kind === 'retry' ? await this.revivable.names() : [],
    };
    const resolvedConditions = ofTenant in conditions ? conditions : await this.receivers.withResolvedLane(conditions);
    const eventId = conditions.eventId === undefined ? undefined : read.id(conditions.eventId, 'eventId');
    return (more) =>
      new Selection(this.queue.schema, { ...resolvedConditions, eventId, ...more }, recipientPatterns, fullPurpose);
  }

  /** Reads a page of the deliveries that match a filter, without their descriptions. */
  async list(filter: DeliveryFilter): Promise<Required<DeliveryPage>> {
    refuseUnknownKeys(filter, [...conditionNames, 'limit', 'after']);
    const { limit: size, after, ...conditions } = filter;
    const limit = checkLimit(size, 100, 1_000);
    const from = readCursor(after);
    const select = await this.selector(conditions);
    return this.database.read(async (run) => {
      await allowBitmaps(run, conditions);
      const walked = from?.walked || (await this.hasTooManyToSort(run, select()));
      // Reads one row more than the page size to find out whether there is another page.
      const page = async (start: Cursor | undefined): Promise<ScannedPage> => {
        const selection = select();
        const text = (walked ? listByIdSql : listSql)(selection, start, limit + 1, maxScannedRows);
        return toScannedPage(await run<PageRow>(text, selection.values), limit, walked);
      };
      let found = await page(from);
      if (walked && found.rows.length === 0 && found.next) {
        if (select().statuses.join() === 'pending') {
          const { us, id } = found.next;
          const [skip]: { id: string }[] = await run(nextPendingIdSql, {
            channel: conditions.channel ?? null,
            stoppedAtUs: us,
            stoppedAtId: id,
          });
          if (!skip) return { deliveries: [], next: undefined, searchedTo: null, asOf: found.asOf };
          found = await page({ us, id: skip.id });
        }
        const until = performance.now() + emptyScanBudgetMs;
        while (found.rows.length === 0 && found.next && performance.now() < until) found = await page(found.next);
      }
      return {
        deliveries: found.rows,
        next: found.next && formatCursor(found.next),
        searchedTo: found.searchedTo ?? null,
        asOf: found.asOf,
      };
    });
  }

  /**
   * Counts matching deliveries, for up to about a second.
   *
   * @param purpose counts only what an operation can change
   */
  async count(conditions: DeliveryConditions, purpose?: Omit<OperationScope, 'revivable'>): Promise<TimedCount> {
    const select = await this.selector(conditions, purpose);
    return this.database.read(async (run) => {
      await allowBitmaps(run, conditions);
      let maxRows = initialCountLimit;
      for (;;) {
        const startedAt = performance.now();
        const counted = await countOnce(run, select(), maxRows);
        const affordable = Math.floor((maxRows * countBudgetMs) / Math.max(1, performance.now() - startedAt));
        if (!counted.capped || affordable < maxRows * 1.5) return counted;
        maxRows = affordable;
      }
    }, countTimeoutMs);
  }

  /**
   * Counts the deliveries that an operation can change by handler and channel. Returns undefined if that takes too
   * long.
   *
   * @param total their number, which saves the statement if the conditions allow only one group
   */
  async group(
    conditions: DeliveryConditions,
    purpose: Omit<OperationScope, 'revivable'>,
    total: number,
  ): Promise<DeliveryGroup[] | undefined> {
    const { channel } = conditions;
    if (channel !== undefined && !hasHandlers(channel)) return [{ channel, handler: null, count: total }];
    const selection = (await this.selector(conditions, purpose))();
    return this.readDetails<DeliveryGroup>(conditions, groupsSql(selection, maxGroupedDeliveries), selection.values);
  }

  /** Counts the deliveries that would expire if those that match were retried or cancelled. */
  async countBehind(kind: 'retry' | 'cancel', conditions: DeliveryConditions): Promise<WaitingBehind> {
    const selection = (await this.selector(conditions, { kind, asOf: 'infinity', ordered: true }))();
    const text = behindSql(selection, this.channels.all());
    const rows = await this.readDetails<{ expiring: number; unchecked: number }>(conditions, text, selection.values);
    if (!rows) return {};
    const { expiring, unchecked } = onlyRow(rows);
    return { ...(expiring > 0 && { expiringBehind: expiring }), ...(unchecked > 0 && { uncheckedBehind: unchecked }) };
  }

  /** Runs a query that a preview can do without. Returns undefined if it takes too long. */
  private async readDetails<Row extends object>(
    conditions: DeliveryConditions,
    text: string,
    values: unknown[],
  ): Promise<Row[] | undefined> {
    try {
      return await this.database.read(async (run) => {
        await allowBitmaps(run, conditions);
        return run<Row>(text, values);
      }, detailsTimeoutMs);
    } catch (error) {
      if (error instanceof RequestTimeoutError) return undefined;
      throw error;
    }
  }

  /**
   * Counts matching deliveries up to `maxCount`. Returns undefined if no index covers the conditions, because that
   * could take long.
   */
  async countUpTo(maxCount: number, conditions: DeliveryConditions): Promise<CappedCount | undefined> {
    const select = await this.selector(conditions);
    if (!select().isCountable) return undefined;
    return this.database.read(async (run) => {
      await allowBitmaps(run, conditions);
      return countOnce(run, select(), maxCount + 1);
    });
  }

  /** Counts the deliveries of each state that match the other conditions, from a limited number of rows. */
  async countByState(conditions: DeliveryConditions): Promise<StateCounts> {
    const select = await this.selector({ ...conditions, status: undefined, state: undefined });
    return this.database.read(async (run) => {
      await allowBitmaps(run, conditions);
      return countStates(run, select);
    }, countBudgetMs);
  }

  /** Reads what keeps each delivery from running, by id. Deliveries that ended without an error have no entry. */
  async readHindrances(
    deliveries: readonly Pick<DeliverySummary, 'id' | 'status' | 'lastError'>[],
  ): Promise<ReadonlyMap<string, Hindrance>> {
    const ids = deliveries
      .filter(({ status, lastError }) => status === 'pending' || lastError !== null)
      .map(({ id }) => id);
    const rows = ids.length === 0 ? [] : await this.database.rows<Hindrance>(hindrancesSql(this.queue.schema), [ids]);
    return new Map(rows.map((row) => [row.id, row]));
  }

  /**
   * Whether a list has too many pending deliveries to sort them, and must scan by id instead. Ended deliveries have an
   * index, and need no sorting.
   */
  private async hasTooManyToSort(run: SqlRunner, selection: Selection): Promise<boolean> {
    const { readsAllPending, channel, states, isScheduledOnly } = selection;
    // Running deliveries are few, and they are the oldest of a backlog, which a scan by id would reach last.
    if (isScheduledOnly || states?.join() === 'running') return false;
    if (states) return (await countOnce(run, selection, maxSortedPending + 1)).capped;
    if (!readsAllPending) return false;
    const rows = await run<{ crowd: boolean }>(hasTooManyPendingSql(this.queue.schema), [channel, maxSortedPending]);
    return onlyRow(rows).crowd;
  }
}

/**
 * Enables bitmap scans for a search by customer. Read transactions turn them off, but the index on recipients needs
 * them.
 */
async function allowBitmaps(run: SqlRunner, { customer }: DeliveryConditions): Promise<void> {
  if (customer !== undefined) await run('SET LOCAL enable_bitmapscan = on');
}

/** The number of deliveries of one handler, or of one channel without handlers. */
interface DeliveryGroup {
  readonly channel: string;
  readonly handler: string | null;
  readonly count: number;
}

/** A count of deliveries, with the time at which it was taken, by PostgreSQL's clock. */
export interface TimedCount extends CappedCount {
  readonly asOf: Date;
}

/** Counts a selection in one statement that reads at most `maxRows`. If it reaches that limit, the count is capped. */
async function countOnce(run: SqlRunner, selection: Selection, maxRows: number): Promise<TimedCount> {
  const text = countSql(selection, maxRows);
  const rows = await run<{ count: number; as_of: Date }>(text, selection.values);
  const { count, as_of: asOf } = onlyRow(rows);
  const capped = count === maxRows;
  return { count: capped ? count - 1 : count, capped, asOf };
}

/** A page, the start of the next one, and, if the search stopped early, the time that it reached. */
interface ScannedPage {
  readonly rows: readonly DeliverySummary[];
  readonly next: Cursor | undefined;
  readonly searchedTo: Date | undefined;
  readonly asOf: Date;
}

/** The columns that each row of a list repeats: when it was read, and the row at which the search stopped early. */
interface EdgeRow {
  readonly as_of: Date;
  readonly edge_at: Date | null;
  readonly edge_us: string | null;
  readonly edge_id: string | null;
}

/** A delivery in the result of a list statement, with its sort time in µs since 1970. */
type ListRow = DeliverySummary & EdgeRow & { readonly at_us: string };
/** A row of a list statement: a delivery, or the placeholder row of an empty page. */
type PageRow = ListRow | (EdgeRow & { readonly id: null });

/**
 * Builds a page from the rows of a list statement. The next page starts after the last row of a full page, or where the
 * search stopped early.
 */
function toScannedPage(all: readonly PageRow[], limit: number, walked: boolean): ScannedPage {
  const found = all.filter((row): row is ListRow => row.id !== null);
  const rows = found
    .slice(0, limit)
    .map(({ at_us: _1, edge_id: _2, edge_at: _3, edge_us: _4, as_of: _5, ...row }) => row);
  const { edge_us: us, edge_id: id, edge_at: at, as_of: asOf } = all[0]!;
  const last = found.length > limit ? found[limit - 1] : undefined;
  if (last) {
    return { rows, next: { us: last.at_us, id: last.id, walked }, searchedTo: undefined, asOf };
  }
  if (us === null || id === null || at === null) return { rows, next: undefined, searchedTo: undefined, asOf };
  return { rows, next: { us, id, walked }, searchedTo: at, asOf };
}
