import {
  awaitsItsTime,
  inKeysOfHandler,
  inTenantsOfHandler,
  isScheduled,
  isWaiting,
  type PendingState,
  readyInKey,
  pendingIndexes,
} from '../../../../queue/src';

/*
 * Chooses the index ranges in which pending deliveries are read. No index has their state, because each claim would
 * have to update it. The ranges don't overlap, and may hold more than was asked for, so the caller checks each row.
 */

/** A range of an index on pending deliveries, within one channel. */
export interface PendingRange {
  /** A condition on `d`. */
  readonly where: string;
  /** A query whose rows `where` refers to as `bound`. */
  readonly bounds?: string;
}

/** Which pending deliveries a statement needs. `channel`, `handler` and `lane` are SQL expressions. */
interface PendingQuery {
  readonly states: readonly PendingState[] | undefined;
  readonly channel: string;
  readonly handler: string | undefined;
  readonly lane?: string | undefined;
  /** The maximum number of rows that the caller reads, if it has a limit. */
  readonly maxRows?: number | undefined;
}

/** The index range of pending deliveries that have a last error. */
export const withErrorRange: PendingRange = { where: `d.status = 'pending' AND d.last_error IS NOT NULL` };

/** Returns the index ranges that together contain all pending deliveries that a statement needs. */
export function pendingRanges(schema: string, wanted: PendingQuery): PendingRange[] {
  const { states, handler, lane } = wanted;
  if (states?.length === 1 && (handler ?? lane) === undefined) {
    if (states[0] === 'retrying') return [withErrorRange];
    // The first two ranges are ordered by due time.
    if (states[0] === 'scheduled') return [pendingIndexes.plain, { where: awaitsItsTime }, pendingIndexes.parked];
  }
  const inLane = lane === undefined ? 'true' : `d.lane = ${lane}`;
  const ofHandler = handler === undefined ? Object.values(pendingIndexes).map(wholeIndex) : rangesOfHandler(handler);
  const ranges = ofHandler.map((range) => narrowRange(range, inLane));
  if (states === undefined || states.includes('scheduled')) return ranges;
  return [
    ...ranges.map((range) => withoutScheduled(schema, wanted, range)),
    // An operator has started these before their time, which the index of keys doesn't show.
    { where: `${readyInKey} AND ${isScheduled} AND ${handler === undefined ? inLane : `d.lane IN (${handler}, '')`}` },
  ];
}

/** A partial index on pending deliveries. */
type PendingIndex = (typeof pendingIndexes)[keyof typeof pendingIndexes];

/** A range of an index, with a condition that includes the predicate of the index. */
interface IndexRange {
  readonly index: PendingIndex;
  readonly where: string;
}

const wholeIndex = (index: PendingIndex): IndexRange => ({ index, where: index.where });

/** Restricts a range to the rows that also match an SQL condition. */
const narrowRange = ({ index, where }: IndexRange, condition: string): IndexRange => ({
  index,
  where: `${where} AND ${condition}`,
});

const partOfIndex = (index: PendingIndex, condition: string): IndexRange => narrowRange(wholeIndex(index), condition);

/** Returns the index ranges that can hold the pending deliveries of one handler. */
function rangesOfHandler(handler: string): IndexRange[] {
  return [
    wholeIndex(pendingIndexes.plain),
    partOfIndex(pendingIndexes.inLane, inTenantsOfHandler(handler)),
    partOfIndex(pendingIndexes.parked, `d.lane = ${handler}`),
    partOfIndex(pendingIndexes.ordered, inKeysOfHandler(handler, 'orderingKey')),
    partOfIndex(pendingIndexes.ordered, inKeysOfHandler(handler, 'latestOnly')),
    partOfIndex(pendingIndexes.ordered, `d.ordering_key = ${handler}`),
  ];
}

/**
 * Narrows an index range so that it skips scheduled deliveries without reading their rows. The indexes have
 * `waiting_since`, but only an index-only scan can filter by it. So such a scan first finds the last unscheduled
 * delivery of each lane or key.
 */
function withoutScheduled(
  schema: string,
  { channel, maxRows }: PendingQuery,
  { index, where }: IndexRange,
): PendingRange {
  const { groupColumns: groups, lastColumn: last, order } = index;
  const wanted = index === pendingIndexes.ordered ? isWaiting : `(${isWaiting} OR d.due_at <= now())`;
  return {
    bounds: `SELECT ${[...groups, `max(${last}) AS last`].join(', ')}
               FROM (SELECT ${order} FROM ${schema}.deliveries d
                      WHERE ${where} AND d.channel = ${channel} AND ${wanted}
                      ORDER BY ${order} LIMIT ${maxRows ?? 'ALL'}) d
              GROUP BY (${groups.join(', ')})`,
    where: [
      index.where,
      wanted,
      ...groups.map((column) => `${column} = ${column.replace('d.', 'bound.')}`),
      `${last} <= bound.last`,
    ].join(' AND '),
  };
}
