import {
  type DeliveryStatus,
  deliveryStatuses,
  handlerChannels,
  handlersChannel,
  inState,
  isOfHandler,
  isWaiting,
  type PendingState,
  lastErrorPlaceSql,
  retryRefusal,
  runningSince,
  storedName,
  unfinished,
} from '../../../../queue/src';
import {
  type ConditionSql,
  type DeliveryConditions,
  matchesSql,
  noPlace,
  ofTenant,
  optionalDuration,
  selectedStates,
} from '../../core/conditions';
import { eventTreeSql } from '../../core/sql/event-tree.sql';
import { idsBetween } from '../../core/id-range';
import { storedChannels } from '../../core/sql/incoming.sql';
import { endedPairsSql, waitingChannelsSql } from '../../core/sql/pairs.sql';
import { Parameters } from '../../core/sql/parameters';
import { hasSubjectSql, subjectDeliveryIdsSql } from '../../core/sql/subject.sql';
import { addCustomer, type Customer, isOfCustomerSql, mayBeOfCustomerSql } from './customer.sql';
import { type PendingRange, pendingRanges, withErrorRange } from '../../core/sql/pending.sql';

/** Restricts a selection to the deliveries that an operation can change, and already could at `asOf`. */
export interface OperationScope {
  readonly kind: 'retry' | 'send' | 'cancel';
  readonly asOf: Date | 'infinity';
  /** Channels whose cancelled deliveries can be retried. */
  readonly revivable: readonly string[];
  /** Whether to select only deliveries with an ordering key. */
  readonly ordered?: boolean;
}

/** Statuses that each operation can change. Cancelled deliveries are retried only if they are selected by id. */
const changeableStatuses = (kind: OperationScope['kind'], { ids }: DeliveryConditions): readonly DeliveryStatus[] => {
  if (kind === 'retry') return ids === undefined ? ['failed'] : ['failed', 'cancelled'];
  return kind === 'send' ? ['pending'] : ['pending', 'failed'];
};

/** Returns the statuses that a selection covers if its conditions name none. */
const defaultStatuses = (
  conditions: DeliveryConditions,
  purpose: OperationScope | undefined,
): readonly DeliveryStatus[] => (purpose ? changeableStatuses(purpose.kind, conditions) : deliveryStatuses);

/** Returns the channels that conditions select; undefined for all channels. */
function selectedChannels({ channel, handler }: DeliveryConditions): readonly string[] | undefined {
  if (channel !== undefined) return [channel];
  return handler === undefined ? undefined : handlerChannels;
}

/** A tenant is found like a customer that no recipient has. */
const asCustomer = (tenant: string | undefined): Customer | undefined =>
  tenant === undefined ? undefined : { value: tenant, recipientPatterns: [] };

/** The condition whose index a selection uses; `none` for the index on all ended deliveries. */
type IndexedCondition =
  | 'none'
  | 'error'
  | 'destination'
  | 'handler'
  | 'lane'
  | 'orderingKey'
  | 'ids'
  | 'eventId'
  | 'subject'
  | 'customer'
  | 'tenant';

/**
 * SQL that selects deliveries, built from the conditions that are given. All parts share the parameters in `values`.
 *
 * Ended deliveries are found through an index by the time they ended, pair by pair of status and channel. There is no
 * index on the age of pending ones, because each claim would have to write to it: they are read through the indexes
 * used by claims.
 */
export class Selection extends Parameters {
  /** The statuses that the selected deliveries may have. */
  readonly statuses: readonly DeliveryStatus[];
  /** The states of pending deliveries, such as `scheduled`, to which the selection is limited, if any. */
  readonly states: readonly PendingState[] | undefined;
  /** The SQL placeholder of the handler's name, if the conditions select a single handler. */
  private handler: string | undefined;
  /** The SQL placeholder of the lane, if the conditions select a single lane. */
  private lane: string | undefined;
  /** The condition whose index the query uses. */
  private readonly indexedCondition: IndexedCondition;
  /** The SQL condition that the chosen index covers. */
  private readonly coveredSql: string;
  /** The SQL conditions that the chosen index doesn't cover, and that are checked row by row. */
  private readonly uncoveredSql: readonly string[];
  /** The SQL placeholder of the condition `from`. */
  private readonly from: string | undefined;
  /** The SQL placeholder of the condition `until`. */
  private readonly until: string | undefined;
  /** The SQL placeholders of the selected channels, separated by commas. Undefined if all channels are selected. */
  private readonly channelPlaceholders: string | undefined;

  /**
   * Chooses the index for the conditions, and turns their values into parameters.
   *
   * @param customer must be given with the condition `customer`
   * @param scansCustomer checks `customer` and `tenant` row by row, instead of using their indexes
   */
  constructor(
    readonly schema: string,
    private readonly conditions: DeliveryConditions,
    private readonly customer?: Customer,
    private readonly purpose?: OperationScope,
    scansCustomer = false,
  ) {
    super();
    const { from, until, place } = conditions;
    this.states = selectedStates(conditions, purpose?.kind);
    const status = this.states ? 'pending' : conditions.status;
    this.statuses = status === undefined ? defaultStatuses(conditions, purpose) : [status];
    this.indexedCondition = chooseIndexedCondition(
      scansCustomer ? { ...conditions, customer: undefined, tenant: undefined } : conditions,
      this.statuses,
    );
    this.channelPlaceholders = selectedChannels(conditions)
      ?.flatMap(storedChannels)
      .map((channel) => this.add(channel, 'text'))
      .join();
    this.from = from && this.add(from, 'timestamptz');
    this.until = until && this.add(until, 'timestamptz');
    const fits = this.indexableConditions();
    const indexed = fits.get(this.indexedCondition) ?? 'true';
    const tenant = (conditions as { readonly [ofTenant]?: string })[ofTenant];
    const ownSql = (conditions as { readonly [matchesSql]?: ConditionSql })[matchesSql];
    const others = [
      ...(tenant === undefined ? [] : [`d.tenant = ${this.add(tenant, 'text')}`]),
      ...[...fits].filter(([name]) => name !== this.indexedCondition).map(([, sql]) => sql),
      ...(place === undefined
        ? []
        : [`coalesce(${lastErrorPlaceSql(schema)}, '${noPlace}') = ${this.add(place, 'text')}`]),
      ...this.ageConditions(),
      ...(ownSql ? [ownSql((value, type) => this.add(value, type))] : []),
      ...(purpose ? this.changeableConditions(purpose) : []),
    ];
    // All deliveries of an event or a subject are read anyway, so a page checks them all. IS TRUE keeps the planner on
    // the primary key.
    const checksAll = ['eventId', 'subject'].includes(this.indexedCondition) && others.length > 0;
    this.coveredSql = checksAll ? `${indexed} AND (${others.join(' AND ')}) IS TRUE` : indexed;
    this.uncoveredSql = checksAll ? [] : others;
  }

  /** Returns a new selection of the same deliveries, which checks `customer` and `tenant` row by row. */
  scanningCustomer(): Selection {
    return new Selection(this.schema, this.conditions, this.customer, this.purpose, true);
  }

  /** Returns a new selection with all conditions but `subject`, to check them during a walk through that subject. */
  withinSubject(): Selection {
    return new Selection(this.schema, { ...this.conditions, subject: undefined }, this.customer, this.purpose, true);
  }

  /** The customer or tenant through whose indexes the deliveries are found, if any. */
  get indexedCustomer(): Customer | undefined {
    if (this.indexedCondition === 'tenant') return asCustomer(this.conditions.tenant);
    return this.indexedCondition === 'customer' ? this.customer : undefined;
  }

  /** The stored name of the subject through which the deliveries are found, if any. */
  get indexedSubject(): string | undefined {
    return this.indexedCondition === 'subject' ? storedName(this.conditions.subject!) : undefined;
  }

  /** Whether it selects only scheduled deliveries, which are listed soonest first. */
  get isScheduledOnly(): boolean {
    return this.states?.join() === 'scheduled';
  }

  /**
   * Returns the SQL expression by which lists are ordered: when a delivery ended, was recorded, or is due. It is
   * written exactly as in the index that is used.
   */
  sortTimeSql(status: 'ended' | 'pending'): string {
    if (this.isScheduledOnly) return 'd.due_at';
    if (this.indexedCondition === 'error') return 'coalesce(d.settled_at, d.created_at)';
    return status === 'ended' ? 'd.settled_at' : 'd.created_at';
  }

  /** Whether the selection reads all pending deliveries of a channel, because no index narrows them. */
  get readsAllPending(): boolean {
    const { lane, handler } = this.conditions;
    return (
      this.statuses.includes('pending') &&
      ['none', 'destination', 'lane'].includes(this.indexedCondition) &&
      !lane &&
      handler === undefined
    );
  }

  get isOfOneHandler(): boolean {
    return this.conditions.handler !== undefined;
  }

  /** The channel that the conditions name; null if they name none. */
  get channel(): string | null {
    return this.conditions.channel ?? null;
  }

  /** Whether the index returns only matching rows. */
  get isExact(): boolean {
    return this.uncoveredSql.length === 0;
  }

  /** Whether matching rows can be counted without reading others. */
  get isCountable(): boolean {
    const { lane, handler, from, until } = this.conditions;
    // When a pending delivery was last attempted is in another table.
    if (this.statuses.includes('pending') && (from || until)) return false;
    // The indexes on pending deliveries have the lane and the handler as well.
    const isInLane =
      (lane ?? handler) !== undefined &&
      this.indexedCondition === 'none' &&
      this.statuses.every((status) => status === 'pending');
    return this.uncoveredSql.length === (isInLane ? 1 : 0);
  }

  /** The SQL condition that is checked row by row, because no index covers it. */
  get filter(): string {
    return this.uncoveredSql.join(' AND ') || 'true';
  }

  /** The lowest and the highest id that can match. */
  get ids(): { readonly from: string; readonly until: string } {
    const { createdAfter, createdBefore, newerThan, olderThan, until } = this.conditions;
    const ago = (duration: typeof newerThan): number => Date.now() - (optionalDuration(duration, 'age') ?? 0);
    const after = [createdAfter?.getTime(), newerThan === undefined ? undefined : ago(newerThan)];
    const before = [createdBefore?.getTime(), until?.getTime(), olderThan === undefined ? undefined : ago(olderThan)];
    return idsBetween(
      Math.max(...after.filter((ms) => ms !== undefined)),
      Math.min(...before.filter((ms) => ms !== undefined)),
    );
  }

  /** Defines `chosen`: the pairs of status and channel to read. For use in WITH RECURSIVE. */
  get chosen(): string {
    const list = this.statuses.map((status) => `'${status}'`).join();
    if (this.isDirectLookup) return 'chosen AS (SELECT NULL AS status, NULL AS channel)';
    if (this.channelPlaceholders) {
      return `chosen AS MATERIALIZED (
        SELECT * FROM unnest(ARRAY[${list}]) AS status, unnest(ARRAY[${this.channelPlaceholders}]) AS channel)`;
    }
    return `${endedPairsSql(this.schema)}, ${waitingChannelsSql(this.schema)}, chosen AS MATERIALIZED (
  SELECT * FROM (SELECT status, channel FROM ended
                  UNION ALL SELECT 'pending', channel FROM waiting WHERE channel IS NOT NULL) pair
   WHERE status IN (${list})
)`;
  }

  /**
   * Returns a subquery for the ended deliveries of the status and channel in `chosen`, without the conditions in
   * `filter`. The index orders them by `settled_at`. Undefined if the selection has only pending deliveries.
   */
  ended(columns: string): string | undefined {
    if (this.statuses.every((status) => status === 'pending')) return undefined;
    const index = {
      none: `d.status <> 'pending'`,
      error: `d.status <> 'pending' AND d.last_error IS NOT NULL`,
      destination: `d.status = 'failed'`,
      handler: `d.status = 'failed'`,
      lane: `d.status = 'failed'`,
      orderingKey: `${unfinished('d')} AND d.status = 'failed'`,
      ids: `d.status <> 'pending'`,
      eventId: `d.status || '' <> 'pending'`,
      subject: `d.status || '' <> 'pending'`,
      customer: `d.status <> 'pending'`,
      tenant: `d.status || '' <> 'pending'`,
    }[this.indexedCondition];
    return `SELECT ${columns} FROM ${this.schema}.deliveries d
             WHERE ${this.statusAndChannelSql} AND ${index} AND ${this.coveredSql}
               AND ${this.inPeriodSql(this.sortTimeSql('ended'))}`;
  }

  /** Returns subqueries for the matching pending deliveries of the channel in `chosen`, one for each index. */
  pending(columns: string): string[] {
    if (!this.statuses.includes('pending')) return [];
    return this.pendingRangeQueries(columns, this.pendingFilterSql);
  }

  /**
   * Returns a subquery for the rows that a count must check, for the status and channel in `chosen`. The selection must
   * have either states or a single ended status.
   *
   * @param value SQL for the only column, which is null for rows that don't match
   * @param maxRows how many rows the caller reads
   */
  candidates(value: string, maxRows: number): string {
    const column = (fits: string): string => `CASE WHEN ${fits} THEN ${value} END`;
    return (
      this.ended(column(this.filter)) ??
      this.pendingRangeQueries(column(this.pendingFilterSql), 'true', maxRows).join(' UNION ALL ')
    );
  }

  /** All conditions of the selection as one SQL condition, for a scan in the order of ids. */
  get allConditionsSql(): string {
    const list = this.statuses.map((status) => `'${status}'`).join();
    const time = `CASE d.status WHEN 'pending' THEN ${this.lastAttemptInPeriodSql}
                                ELSE ${this.inPeriodSql('d.settled_at')} END`;
    return `(d.status IN (${list})
             AND ${this.channelPlaceholders ? `d.channel IN (${this.channelPlaceholders})` : 'true'} AND ${time}
             AND ${this.inStates} AND ${this.coveredSql} AND ${this.filter})`;
  }

  /** The SQL condition that is checked on each pending delivery in an index range. */
  private get pendingFilterSql(): string {
    return `${this.inStates} AND ${this.filter} AND ${this.lastAttemptInPeriodSql}`;
  }

  /** Returns one subquery for each index range that can hold matching pending deliveries. */
  private pendingRangeQueries(columns: string, fits: string, maxRows?: number): string[] {
    const statusAndChannel = this.isDirectLookup
      ? this.statusAndChannelSql
      : `d.channel = chosen.channel AND chosen.status = 'pending'`;
    return this.ranges(maxRows).map(({ where, bounds }) => {
      const rows = `SELECT ${columns} FROM ${this.schema}.deliveries d
                     WHERE ${where} AND ${statusAndChannel} AND ${this.coveredSql} AND ${fits}`;
      // OFFSET keeps the planner from joining the bounds with all rows.
      return bounds ? `SELECT d.* FROM (${bounds}) bound CROSS JOIN LATERAL (${rows} OFFSET 0) d` : rows;
    });
  }

  /** Chooses the index ranges in which the selection reads pending deliveries. */
  private ranges(maxRows: number | undefined): PendingRange[] {
    if (this.indexedCondition === 'error') return [withErrorRange];
    if (this.indexedCondition === 'orderingKey') return [{ where: `${unfinished('d')} AND d.status = 'pending'` }];
    if (this.isDirectLookup) return [{ where: `d.status = 'pending'` }];
    return pendingRanges(this.schema, {
      states: this.states,
      channel: 'chosen.channel',
      handler: this.handler,
      lane: this.lane,
      maxRows,
    });
  }

  /** The SQL condition that a delivery is in one of the selected pending states. */
  private get inStates(): string {
    return this.states
      ? `(d.status || '' = 'pending' AND (${this.states.map((state) => inState[state]).join(' OR ')}))`
      : 'true';
  }

  /** Whether the rows are found by id, event, name or recipient, in any status and channel. */
  private get isDirectLookup(): boolean {
    return ['ids', 'eventId', 'subject', 'customer', 'tenant'].includes(this.indexedCondition);
  }

  /**
   * The SQL condition on a delivery's status and channel. For a lookup by id, event or recipient, it is written so that
   * no other index matches.
   */
  private get statusAndChannelSql(): string {
    if (!this.isDirectLookup) return 'd.status = chosen.status AND d.channel = chosen.channel';
    const list = this.statuses.map((status) => `'${status}'`).join();
    return `d.status || '' IN (${list})
            AND ${this.channelPlaceholders ? `d.channel || '' IN (${this.channelPlaceholders})` : 'true'}`;
  }

  /** Returns the SQL condition that a time lies between the conditions `from` and `until`. */
  private inPeriodSql(time: string): string {
    const bounds = [this.from && `${time} >= ${this.from}`, this.until && `${time} < ${this.until}`];
    return bounds.filter((bound) => bound !== undefined).join(' AND ') || 'true';
  }

  /** The SQL condition that a delivery's last attempt ended between the conditions `from` and `until`. */
  private get lastAttemptInPeriodSql(): string {
    if (!this.from && !this.until) return 'true';
    return `EXISTS (
                 SELECT FROM (SELECT a.ended_at FROM ${this.schema}.delivery_attempts a
                               WHERE a.delivery_id = d.id ORDER BY a.number DESC LIMIT 1) a
                  WHERE ${this.inPeriodSql('a.ended_at')})`;
  }

  /** Builds the SQL for each given condition that an index could cover, by the condition's name. */
  private indexableConditions(): Map<IndexedCondition, string> {
    const { channel, handler, lane, orderingKey, destination, error, ids, eventId, subject, tenant } = this.conditions;
    const fits = new Map<IndexedCondition, string>();
    const equal = (name: IndexedCondition, column: string, value: string | undefined): void => {
      if (value !== undefined) fits.set(name, `d.${column} = ${this.add(value, 'text')}`);
    };
    if (lane !== undefined) {
      this.lane = this.add(lane, 'text');
      fits.set('lane', `d.lane = ${this.lane}`);
      if (channel === handlersChannel && this.states) this.handler = this.lane;
    }
    if (handler !== undefined) {
      this.handler = this.add(handler, 'text');
      fits.set('handler', isOfHandler(this.handler));
    }
    equal('orderingKey', 'ordering_key', orderingKey);
    equal('destination', 'destination', destination);
    equal('error', 'last_error', error);
    if (ids !== undefined) fits.set('ids', `d.id = ANY (${this.add(ids, 'uuid[]')})`);
    if (eventId !== undefined) {
      const tree = eventTreeSql(this.schema, this.add(eventId, 'uuid'));
      // An array is for the primary key. As a filter it would be searched once for each row, whereas IN builds a hash
      // table.
      fits.set(
        'eventId',
        this.indexedCondition === 'eventId' ? `d.id = ANY (ARRAY (${tree}))` : `(d.id IN (${tree})) IS TRUE`,
      );
    }
    if (subject !== undefined) {
      const name = this.add(storedName(subject), 'text');
      const found = `d.id = ANY (ARRAY (${subjectDeliveryIdsSql(this.schema, name)}))`;
      fits.set('subject', this.indexedCondition === 'subject' ? found : hasSubjectSql(this.schema, name));
    }
    const ofCustomer = (name: IndexedCondition, given: Customer | undefined): void => {
      if (!given) return;
      const customer = addCustomer(this, given);
      const candidates = this.indexedCondition === name ? mayBeOfCustomerSql(this.schema, customer) : 'true';
      fits.set(name, `${candidates} AND ${isOfCustomerSql(customer)}`);
    };
    ofCustomer('customer', this.customer);
    ofCustomer('tenant', asCustomer(tenant));
    return fits;
  }

  /** Builds the SQL conditions on when a delivery was created. */
  private ageConditions(): string[] {
    const { createdAfter, createdBefore, newerThan, olderThan } = this.conditions;
    const ago = (ms: number | null): string => `now() - ${this.add(ms, 'float8')} * interval '1 ms'`;
    return [
      ...(createdAfter ? [`d.created_at >= ${this.add(createdAfter, 'timestamptz')}`] : []),
      ...(createdBefore ? [`d.created_at < ${this.add(createdBefore, 'timestamptz')}`] : []),
      ...(newerThan === undefined ? [] : [`d.created_at >= ${ago(optionalDuration(newerThan, 'newerThan'))}`]),
      ...(olderThan === undefined ? [] : [`d.created_at <= ${ago(optionalDuration(olderThan, 'olderThan'))}`]),
    ];
  }

  /** Builds the SQL conditions that an operation can change a delivery. */
  private changeableConditions({ kind, asOf, revivable, ordered }: OperationScope): string[] {
    const at = this.add(asOf, 'timestamptz');
    if (kind === 'retry') return [retryable(at, this.add(revivable, 'text[]'))];
    return [
      kind === 'send' ? sendable(at) : cancellable(at),
      ...(ordered ? ['d.ordering_key IS NOT NULL'] : []),
      ...(this.states ? wasInStates(this.schema, this.states, at) : []),
    ];
  }
}

/**
 * Builds the SQL conditions that leave out deliveries that entered the selected states after `asOf`, from a state that
 * the operator didn't select.
 */
function wasInStates(schema: string, states: readonly PendingState[], asOf: string): string[] {
  const firstEnd = `(SELECT a.ended_at FROM ${schema}.delivery_attempts a
                      WHERE a.delivery_id = d.id ORDER BY a.number LIMIT 1)`;
  const leftAt = {
    scheduled: `CASE WHEN ${isWaiting} THEN d.waiting_since END`,
    due: `CASE WHEN ${inState.retrying} THEN ${firstEnd} ELSE ${runningSince} END`,
  };
  return (['scheduled', 'due'] as const)
    .filter((state) => !states.includes(state))
    .map((state) => `(${leftAt[state]} > ${asOf}) IS NOT TRUE`);
}

/**
 * Returns the SQL condition that an operator can retry the delivery `d`, and already could at `asOf`.
 *
 * @param revivable an SQL array of the channels whose cancelled deliveries can be retried
 */
export const retryable = (asOf: string, revivable?: string): string =>
  `(d.settled_at <= ${asOf} AND ${retryRefusal(revivable)} IS NULL)`;

/** Returns the SQL condition that an operator can cancel the delivery `d`, and already could at `asOf`. */
export const cancellable = (asOf: string): string => `(
  (d.status = 'pending' AND d.created_at <= ${asOf}) OR (d.status = 'failed' AND d.settled_at <= ${asOf}))`;

/**
 * Returns the SQL condition that the delivery `d` has waited for an attempt since `asOf`, and isn't scheduled for
 * later.
 */
export const sendable = (asOf: string): string =>
  `(d.status = 'pending' AND ${isWaiting} AND d.waiting_since <= ${asOf})`;

/** Chooses the most selective condition that has an index for these statuses. */
function chooseIndexedCondition(conditions: DeliveryConditions, statuses: readonly DeliveryStatus[]): IndexedCondition {
  const only = (...allowed: DeliveryStatus[]): boolean => statuses.every((status) => allowed.includes(status));
  if (conditions.ids !== undefined) return 'ids';
  if (conditions.customer !== undefined) return 'customer';
  if (conditions.eventId !== undefined) return 'eventId';
  if (conditions.subject !== undefined) return 'subject';
  if (conditions.tenant !== undefined) return 'tenant';
  if (conditions.orderingKey !== undefined && only('pending', 'failed')) return 'orderingKey';
  if (conditions.destination !== undefined && only('failed')) return 'destination';
  if (conditions.lane !== undefined && only('failed')) return 'lane';
  if (conditions.handler !== undefined && only('failed')) return 'handler';
  return conditions.error === undefined ? 'none' : 'error';
}
