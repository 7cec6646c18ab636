import { Injectable } from '@nestjs/common';
import {
  ChannelRegistry,
  hasHandlers,
  InvalidRequestError,
  onlyRow,
  OwnDatabase,
  Queue,
  RequestTimeoutError,
  type SqlRunner,
  webhooksChannel,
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
  optionalFlag,
  readCursor,
  refuseUnknownKeys,
  formatCursor,
} from '../../core/conditions';
import { type Customer, hasDeliveries, isLargerThan } from './customer.sql';
import { type Hindrance, hindrancesSql } from './hindrances.sql';
import {
  countSql,
  countSubjectSql,
  groupsSql,
  hasTooManyPendingSql,
  listSql,
  nextPendingIdSql,
  listByIdSql,
  listBySubjectSql,
  sortedByIdSql,
} from './list.sql';
import { readPayloads } from './payloads.sql';
import { RecipientShapes } from './recipient-shapes';
import { type OperationScope, Selection } from './selection';
import { countStates, countSubjectStates, maxCheckedRows, type StateCounts } from './state-counts';
import { numberAsText, read } from '../../core/read';

/** Filter and page of `list`. */
export interface DeliveryFilter extends DeliveryConditions {
  /** Page size, 1 to 1,000. Default: 100. */
  readonly limit?: number;
  /** The `next` of the previous page. */
  readonly after?: string;
  /**
   * Whether each delivery comes with its `payload`. A page then ends after about 16 MiB of payloads, and `next`
   * continues it. Default: false.
   */
  readonly payloads?: boolean;
}

/** Maximum number of rows to check for a page if no index covers the conditions, which takes about 8 ms. */
const maxScannedRows = 5_000;
/**
 * Maximum number of pending deliveries that are sorted for a page, which takes about 8 ms. With more, the search is by
 * id.
 */
const maxSortedPending = 5_000;
/** The history up to which a customer's deliveries are all read and sorted for a page. */
const maxSortedOfCustomer = 500;
/** How many rows a scan can check for the cost of reading one delivery through the indexes of its customer. */
const scannedRowsPerLookup = 4;
/** Maximum number of a subject's deliveries to check for a page, if few of them match the other conditions. */
const maxScannedOfSubject = 100_000;
/** How long `list` continues a scan by id that has found nothing yet. */
const emptyScanBudgetMs = 500;
/** The time that a count of deliveries may take. A count that would take longer is returned as capped. */
const countBudgetMs = 1_000;
/** The row limit of a count's first query. Its duration decides whether a query with a higher limit follows. */
const initialCountLimit = 200_000;
/** The statement timeout of a count of deliveries. */
const countTimeoutMs = 5_000;
/** How many deliveries are grouped by handler and channel at most. No index has a delivery's handler. */
export const maxGroupedDeliveries = 100_000;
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
    const conditions = withNumbersAsText(input);
    checkConditions(conditions);
    await this.refuseCustomerOfWebhooks(conditions);
    const customer = conditions.customer === undefined ? undefined : await this.describeCustomer(conditions.customer);
    const fullPurpose = purpose && {
      ...purpose,
      revivable: purpose.kind === 'retry' ? await this.revivable.names() : [],
    };
    const resolvedConditions = ofTenant in conditions ? conditions : await this.receivers.withResolvedLane(conditions);
    const eventId = conditions.eventId === undefined ? undefined : read.id(conditions.eventId, 'eventId');
    return (more) =>
      new Selection(this.queue.schema, { ...resolvedConditions, eventId, ...more }, customer, fullPurpose);
  }

  /** Reads a page of the deliveries that match a filter, without their descriptions. */
  async list(filter: DeliveryFilter): Promise<Required<DeliveryPage>> {
    refuseUnknownKeys(filter, [...conditionNames, 'limit', 'after', 'payloads']);
    const { limit: size, after, payloads, ...conditions } = filter;
    const request = { limit: checkLimit(size, 100, 1_000), from: readCursor(after) };
    const withPayloads = optionalFlag(payloads, 'payloads');
    const select = await this.selector(conditions);
    return this.database.read(async (run) => {
      await allowBitmaps(run, conditions);
      const found = await this.readPage(run, select, request);
      const { rows, next, searchedTo, asOf } = withPayloads ? await this.addPayloads(run, found) : found;
      return { deliveries: rows, next: next && formatCursor(next), searchedTo: searchedTo ?? null, asOf };
    });
  }

  /** Whether a list with this `customer` would have a delivery. */
  async hasCustomer(value: string): Promise<boolean> {
    const customer = await this.describeCustomer(value);
    return this.database.read(async (run) => {
      await allowBitmaps(run, { customer: value });
      return hasDeliveries(run, this.queue.schema, customer);
    });
  }

  /** Webhooks show a customer, but no index finds their deliveries by it. So the filter would silently match none. */
  private async refuseCustomerOfWebhooks({ channel, customer }: DeliveryConditions): Promise<void> {
    if (channel !== webhooksChannel || customer === undefined) return;
    if (!(await this.receivers.hasReceiver(channel, customer))) return;
    throw new InvalidRequestError(
      'customer',
      "does not select webhooks. Pass the customer or its endpoint's id as lane",
    );
  }

  private async describeCustomer(value: string): Promise<Customer> {
    return { value, recipientPatterns: await this.shapes.patternsFor(value) };
  }

  /** Reads a page through the index that suits the conditions. The search may stop before the page is full. */
  private async readPage(run: SqlRunner, select: () => Selection, request: PageRequest): Promise<ScannedPage> {
    const { indexedCustomer, indexedSubject, isScheduledOnly } = select();
    if (indexedCustomer) return this.readCustomerPage(run, select, indexedCustomer, request);
    if (indexedSubject === undefined) return this.readPlainPage(run, select, request);
    if (isScheduledOnly) return scanPage(run, select(), request, false, maxScannedRows);
    return readSubjectPage(run, select().withinSubject(), indexedSubject, request);
  }

  /** Reads a page by time or, with many pending deliveries, by id. */
  private async readPlainPage(
    run: SqlRunner,
    select: () => Selection,
    { from, limit }: PageRequest,
  ): Promise<ScannedPage> {
    const walked = from?.walked || (await this.hasTooManyToSort(run, select()));
    const scanFrom = (start: Cursor | undefined): Promise<ScannedPage> =>
      scanPage(run, select(), { from: start, limit }, walked, maxScannedRows);
    let found = await scanFrom(from);
    if (!walked || found.rows.length > 0 || !found.next) return found;
    const { statuses, channel } = select();
    if (statuses.join() === 'pending') {
      const { us, id } = found.next;
      const [skip]: { id: string }[] = await run(nextPendingIdSql, { channel, stoppedAtUs: us, stoppedAtId: id });
      if (!skip) return { ...found, next: undefined, searchedTo: undefined };
      found = await scanFrom({ us, id: skip.id });
    }
    const until = performance.now() + emptyScanBudgetMs;
    while (found.rows.length === 0 && found.next && performance.now() < until) found = await scanFrom(found.next);
    return found;
  }

  /**
   * Reads a page of a customer's deliveries. It scans ever more of the newest deliveries until the page is full, or
   * until it is cheaper to sort the customer's whole history.
   */
  private async readCustomerPage(
    run: SqlRunner,
    select: () => Selection,
    customer: Customer,
    request: PageRequest,
  ): Promise<ScannedPage> {
    const { from, limit } = request;
    const { statuses, channel, isScheduledOnly } = select();
    let history = maxSortedOfCustomer;
    const isLarger = (): Promise<boolean> => isLargerThan(run, this.queue.schema, customer, history);
    const isLarge = await isLarger();
    // A scan by time would read all pending deliveries. A later page must keep the order of the first.
    const hasBacklog = isLarge && statuses.includes('pending') && (await this.hasTooManyPending(run, channel));
    const walked = from ? from.walked === true : hasBacklog && !isScheduledOnly;
    if (isLarge && (walked || !hasBacklog)) {
      do {
        const page = await scanPage(run, select().scanningCustomer(), request, walked, history * scannedRowsPerLookup);
        if (!page.searchedTo) return page;
        history *= 4;
      } while (await isLarger());
    }
    const selection = select();
    if (!walked) return scanPage(run, selection, request, false, maxScannedRows);
    return toScannedPage(await run<PageRow>(sortedByIdSql(selection, from, limit + 1), selection.values), limit, true);
  }

  /** Adds the payloads to a page, and ends the page early if they are large. */
  private async addPayloads(run: SqlRunner, page: ScannedPage): Promise<ScannedPage> {
    const ids = page.rows.map(({ id }) => id);
    const payloads = await readPayloads(run, this.queue.schema, ids);
    const rows = payloads.flatMap((payload, index) => (payload === undefined ? [] : { ...page.rows[index]!, payload }));
    if (payloads.length === ids.length) return { ...page, rows };
    return { ...page, rows, next: page.cursors[payloads.length - 1], searchedTo: undefined };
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

  /** Checks whether an operation can change a matching delivery. Unlike a count, it stops at the first one. */
  async checkChangeable(
    conditions: DeliveryConditions,
    purpose: Omit<OperationScope, 'revivable'>,
  ): Promise<{ readonly exists: boolean; readonly asOf: Date }> {
    const select = await this.selector(conditions, purpose);
    return this.database.read(async (run) => {
      await allowBitmaps(run, conditions);
      const { capped, asOf } = await countOnce(run, select(), 1);
      return { exists: capped, asOf };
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
      if (await this.hasTooLongHistory(run, select())) return undefined;
      return countOnce(run, select(), maxCount + 1);
    });
  }

  /** Counts the deliveries of each state that match the other conditions, from a limited number of rows. */
  async countByState(conditions: DeliveryConditions): Promise<StateCounts> {
    const select = await this.selector({ ...conditions, status: undefined, state: undefined });
    return this.database.read(async (run) => {
      await allowBitmaps(run, conditions);
      const { indexedSubject } = select();
      if (indexedSubject !== undefined) return countSubjectStates(run, select().withinSubject(), indexedSubject);
      if (!(await this.hasTooLongHistory(run, select()))) return countStates(run, select);
      return countStates(run, (group) => select(group).scanningCustomer());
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
    return readsAllPending && this.hasTooManyPending(run, channel);
  }

  /** Whether the selection would read more of a customer's or a subject's history than an open page may count. */
  private async hasTooLongHistory(run: SqlRunner, { indexedCustomer, indexedSubject }: Selection): Promise<boolean> {
    const named = indexedSubject === undefined ? indexedCustomer : { value: indexedSubject, recipientPatterns: [] };
    return named !== undefined && isLargerThan(run, this.queue.schema, named, maxCheckedRows);
  }

  /** Whether this channel has too many pending deliveries to sort them. Null stands for all channels. */
  private async hasTooManyPending(run: SqlRunner, channel: string | null): Promise<boolean> {
    const rows = await run<{ crowd: boolean }>(hasTooManyPendingSql(this.queue.schema), [channel, maxSortedPending]);
    return onlyRow(rows).crowd;
  }
}

/** Converts the numbers that a program passes as names to text, as recording does. */
function withNumbersAsText(conditions: DeliveryConditions): DeliveryConditions {
  const given = (['customer', 'subject', 'tenant'] as const).filter((name) => conditions?.[name] !== undefined);
  if (given.length === 0) return conditions;
  return { ...conditions, ...Object.fromEntries(given.map((name) => [name, numberAsText(conditions[name])])) };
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
  const subject = selection.indexedSubject;
  const counted = subject === undefined ? selection : selection.withinSubject();
  const text = subject === undefined ? countSql(counted, maxRows) : countSubjectSql(counted, subject, maxRows);
  const rows = await run<{ count: number; as_of: Date }>(text, counted.values);
  const { count, as_of: asOf } = onlyRow(rows);
  const capped = count === maxRows;
  return { count: capped ? count - 1 : count, capped, asOf };
}

/** The size of a page, and the position after which it begins. */
interface PageRequest {
  readonly from: Cursor | undefined;
  readonly limit: number;
}

/**
 * Reads a page with one statement.
 *
 * @param walked orders the page by id
 * @param maxRows how many rows it checks for the conditions that no index covers
 */
async function scanPage(
  run: SqlRunner,
  selection: Selection,
  { from, limit }: PageRequest,
  walked: boolean,
  maxRows: number,
): Promise<ScannedPage> {
  // One row more than the page size shows whether there is another page.
  const text = (walked ? listByIdSql : listSql)(selection, from, limit + 1, maxRows);
  return toScannedPage(await run<PageRow>(text, selection.values), limit, walked);
}

/**
 * Reads a page of a subject's deliveries. Its cursors have the event, because the list is ordered by it.
 *
 * @param selection has the other conditions
 */
async function readSubjectPage(
  run: SqlRunner,
  selection: Selection,
  subject: string,
  { from, limit }: PageRequest,
): Promise<ScannedPage> {
  const text = listBySubjectSql(selection, subject, from, limit + 1, maxScannedOfSubject);
  return toScannedPage(await run<PageRow>(text, selection.values), limit, true, { isByEvent: true });
}

/** A page, the start of the next one, and, if the search stopped early, the time that it reached. */
interface ScannedPage {
  readonly rows: readonly DeliverySummary[];
  /** The position after each row. */
  readonly cursors: readonly Cursor[];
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
  readonly edge_event_id: string | null;
}

/** A delivery in the result of a list statement, with its sort time in µs since 1970. */
type ListRow = DeliverySummary & EdgeRow & { readonly at_us: string };
/** A row of a list statement: a delivery, or the placeholder row of an empty page. */
type PageRow = ListRow | (EdgeRow & { readonly id: null });

/**
 * Builds a page from the rows of a list statement. The next page starts after the last row of a full page, or where the
 * search stopped early.
 */
function toScannedPage(
  all: readonly PageRow[],
  limit: number,
  walked: boolean,
  { isByEvent = false } = {},
): ScannedPage {
  const found = all.filter((row): row is ListRow => row.id !== null);
  const rows = found
    .slice(0, limit)
    .map(({ at_us: _1, edge_id: _2, edge_at: _3, edge_us: _4, as_of: _5, edge_event_id: _6, ...row }) => row);
  const { edge_us: us, edge_id: id, edge_at: at, edge_event_id: eventId, as_of: asOf } = all[0]!;
  const cursors = found.map((row) => ({
    us: row.at_us,
    id: row.id,
    walked,
    ...(isByEvent && { eventId: row.eventId }),
  }));
  const page = { rows, cursors, next: undefined, searchedTo: undefined, asOf };
  if (found.length > limit) return { ...page, next: cursors[limit - 1] };
  if (us === null || id === null || at === null) return page;
  return { ...page, next: { us, id, walked, ...(eventId && { eventId }) }, searchedTo: at };
}
