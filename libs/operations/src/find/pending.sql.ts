import {
  awaitsItsTime,
  inKeysOfHandler,
  inTenantsOfHandler,
  isScheduled,
  isWaiting,
  type PendingState,
  readyInKey,
  waits,
} from '../../../queue/src';

/*
 * Where to read pending deliveries. No index has their state, because each claim would have to update it. The ranges below don't overlap,
 * and may hold more than was asked for, so the caller checks each row.
 */

/** A range of an index, within one channel. */
export interface PendingRange {
  /** A condition on `d`. */
  readonly where: string;
  /** A query whose rows `where` refers to as `bound`. */
  readonly bounds?: string;
}

interface Wanted {
  readonly states: readonly PendingState[] | undefined;
  /** SQL expressions. */
  readonly channel: string;
  readonly handler: string | undefined;
  readonly lane?: string | undefined;
  /** Set if the caller reads no more rows than this. */
  readonly most?: number | undefined;
}

export const withError: PendingRange = { where: `d.status = 'pending' AND d.last_error IS NOT NULL` };

export function pendingRanges(schema: string, wanted: Wanted): PendingRange[] {
  const { states, handler, lane } = wanted;
  if (states?.length === 1 && (handler ?? lane) === undefined) {
    if (states[0] === 'retrying') return [withError];
    // The first two are in the order of their due times.
    if (states[0] === 'scheduled') return [waits.plain, { where: awaitsItsTime }, waits.parked];
  }
  const inLane = lane === undefined ? 'true' : `d.lane = ${lane}`;
  const ranges = (handler === undefined ? Object.values(waits) : rangesOfHandler(handler)).map((index) =>
    part(index, inLane),
  );
  if (states === undefined || states.includes('scheduled')) return ranges;
  return [
    ...ranges.map((range) => withoutScheduled(schema, wanted, range)),
    // An operator has started these before their time, which the index of keys doesn't show.
    { where: `${readyInKey} AND ${isScheduled} AND ${handler === undefined ? inLane : `d.lane IN (${handler}, '')`}` },
  ];
}

interface Index {
  readonly where: string;
  readonly order: string;
}

const part = ({ where, order }: Index, range: string): Index => ({ where: `${where} AND ${range}`, order });

function rangesOfHandler(handler: string): Index[] {
  return [
    waits.plain,
    part(waits.inLane, inTenantsOfHandler(handler)),
    part(waits.parked, `d.lane = ${handler}`),
    part(waits.ordered, inKeysOfHandler(handler, 'orderingKey')),
    part(waits.ordered, inKeysOfHandler(handler, 'latestOnly')),
    part(waits.ordered, `d.ordering_key = ${handler}`),
  ];
}

/**
 * Skips scheduled deliveries without reading their rows. The indexes have `waiting_since`, but only an index-only scan
 * can filter by it. So such a scan first finds the last other delivery of each lane or key.
 */
function withoutScheduled(schema: string, { channel, most }: Wanted, { where, order }: Index): PendingRange {
  const groups = order.split(', ');
  const last = groups.pop()!;
  const wanted = order === waits.ordered.order ? isWaiting : `(${isWaiting} OR d.due_at <= now())`;
  const index = Object.values(waits).find((each) => each.order === order)!;
  return {
    bounds: `SELECT ${[...groups, `max(${last}) AS last`].join(', ')}
               FROM (SELECT ${order} FROM ${schema}.deliveries d
                      WHERE ${where} AND d.channel = ${channel} AND ${wanted} ORDER BY ${order} LIMIT ${most ?? 'ALL'}) d
              GROUP BY (${groups.join(', ')})`,
    where: [
      index.where,
      wanted,
      ...groups.map((column) => `${column} = ${column.replace('d.', 'bound.')}`),
      `${last} <= bound.last`,
    ].join(' AND '),
  };
}
