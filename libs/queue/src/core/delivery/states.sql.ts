import { laneConditions, unfinished } from './row';
import { incomingOfSql, isLatestOnly } from './handler-rows';

/*
 * The states of a pending delivery, as SQL conditions on the alias `d`. `docs/reference/guarantees.md` has their diagram,
 * and the table that every reader is tested against. Pauses and holds are states of a channel or a lane; see
 * `channels/pause/`.
 */

/**
 * SQL condition: the `notBefore` of the delivery `d` has not come. It is not counted as waiting, and only a change that
 * names it sends it sooner. `now()` would not do, because a statement also sees what was recorded after its transaction
 * began.
 */
export const isScheduled = 'd.waiting_since > statement_timestamp()';

/** SQL condition: the delivery `d` has no `notBefore` in the future. This is the opposite of {@link isScheduled}. */
export const isWaiting = 'd.waiting_since <= statement_timestamp()';

/** SQL condition: an attempt of `d` is running. The token alone doesn't show that, since a killed worker leaves it. */
export const isInFlight = '(d.claim_token IS NOT NULL AND d.lease_expires_at > now())';

/** The states of a pending delivery. Each such delivery is in exactly one of them. */
export const pendingStates = ['running', 'due', 'retrying', 'scheduled'] as const;

/** What a pending delivery is doing. `due` includes those that are blocked, held or paused before their first error. */
export type PendingState = (typeof pendingStates)[number];

/** SQL condition: `d` is scheduled for later, and no operator has started it early, which only moves its `due_at`. */
const isForLater = `(${isScheduled} AND d.due_at > now())`;

/**
 * The SQL condition for each state, given that the delivery `d` is pending. Lists, counts and changes must all use
 * these, so that their numbers agree.
 */
export const inState: Readonly<Record<PendingState, string>> = {
  running: isInFlight,
  due: `(NOT ${isInFlight} AND NOT ${isForLater} AND d.last_error IS NULL)`,
  retrying: `(NOT ${isInFlight} AND NOT ${isForLater} AND d.last_error IS NOT NULL)`,
  scheduled: `(NOT ${isInFlight} AND ${isForLater})`,
};

/**
 * SQL condition: the delivery `d` was postponed, and its time has not come. This is not a separate state: the delivery
 * counts as `due`, and its age keeps counting.
 */
export const isPostponed = `(${isWaiting} AND d.due_at > statement_timestamp() AND d.last_error IS NULL)`;

const stateCases = pendingStates.map((state) => `WHEN ${inState[state]} THEN '${state}'`).join(' ');

/** SQL for the {@link PendingState} of the delivery `d`, or null if it has ended. */
export const stateSql = `CASE WHEN d.status <> 'pending' THEN NULL ${stateCases} END`;

/**
 * A query for the head of the ordering key of `d`, which is its first unfinished delivery. It returns no row if `d` has
 * no key, is the head, or replaces the head.
 *
 * @param columns what to select from the head `h`
 */
export const headSql = (schema: string, columns: string): string => `
  SELECT ${columns} FROM ${schema}.deliveries h
   WHERE h.channel = d.channel AND h.ordering_key = d.ordering_key AND h.ordinal < d.ordinal AND ${unfinished('h')}
     AND NOT ${isLatestOnly('d')}
   ORDER BY h.ordinal LIMIT 1`;

/** SQL condition: `d` waits for an earlier, unfinished delivery of its ordering key. */
export const isBehind = (schema: string): string => `((${headSql(schema, 'true')}) IS NOT NULL)`;

/** SQL condition: `d` waits behind a delivery that has failed or is being retried, so more workers would not help. */
export const isBlocked = (schema: string): string =>
  `(${headSql(schema, `h.status <> 'pending' OR h.last_error IS NOT NULL`)}) IS TRUE`;

const { unparked, parked } = laneConditions('d');

/** The order of an index. */
interface IndexOrder {
  /** The first columns, which name a lane or a key. */
  readonly groupColumns: readonly string[];
  /** The column that orders the deliveries within such a group. */
  readonly lastColumn: string;
  /** All columns, for `ORDER BY`. */
  readonly order: string;
}

const orderedBy = (groupColumns: readonly string[], lastColumn: string): IndexOrder => ({
  groupColumns,
  lastColumn,
  order: [...groupColumns, lastColumn].join(', '),
});

/**
 * SQL for reading each of the four indexes that together contain all pending deliveries. There is no index on their
 * age, because each claim would have to write an entry to it. That costs a quarter of PostgreSQL's time per delivery
 * (18.1 µs instead of 13.6 µs, and 180 bytes of WAL).
 *
 * `where` repeats the predicate of the index, so that the planner can use it, and `order` is its order. `dueSince` is
 * null unless the delivery is due. The index of keys has no due time, so it includes what is blocked or waits for a
 * retry; see `backlogSql`.
 */
export const pendingIndexes = {
  plain: {
    where: `d.status = 'pending' AND d.ordering_key IS NULL AND d.lane = ''`,
    ...orderedBy([], 'd.due_at'),
    dueSince: 'd.due_at',
  },
  inLane: { where: unparked, ...orderedBy(['d.tenant', 'd.lane'], 'd.due_at'), dueSince: 'd.due_at' },
  parked: { where: parked, ...orderedBy(['d.lane'], 'd.due_at'), dueSince: 'NULL::timestamptz' },
  ordered: {
    where: `d.status = 'pending' AND d.ordering_key IS NOT NULL`,
    ...orderedBy(['d.ordering_key'], 'd.ordinal'),
    dueSince: 'd.waiting_since',
  },
} as const;

/** SQL condition: `d` is in a handler's backlog, which is the queue of its deliveries that wait to be prepared. */
export const inBacklog = (channel: string, name: string): string =>
  `d.channel = ${incomingOfSql(channel)} AND ${pendingIndexes.ordered.where} AND d.ordering_key = ${name}`;

/**
 * Builds a query over all pending deliveries, as a UNION ALL with one part for each of their indexes.
 *
 * @param select returns the SELECT for one index
 */
export const inEachIndex = (select: (index: (typeof pendingIndexes)[keyof typeof pendingIndexes]) => string): string =>
  Object.values(pendingIndexes)
    .map((index) => `(${select(index)})`)
    .join('\n UNION ALL ');

/**
 * A query for the last attempt of the delivery `d` that ended with its last error. A crash or a cancel may follow it.
 *
 * @param columns what to select from the attempt `a`
 */
export const lastFailureSql = (schema: string, columns: string): string => `
  SELECT ${columns} FROM ${schema}.delivery_attempts a
   WHERE a.delivery_id = d.id AND a.error = d.last_error ORDER BY a.number DESC LIMIT 1`;

/** SQL for the place in the code where the last error of `d` was thrown; null if it wasn't thrown. */
export const lastErrorPlaceSql = (schema: string): string => `(${lastFailureSql(schema, 'a.place')})`;
