// The backlog is counted once. `backlogSql` reads a channel's pending deliveries in one pass, and `QueueCounter` passes
// the result on to all gauges and to readiness. For a new number, add a column there. Pages run the same statement.
// Checks read rows again only for what no index has, such as errors and the destinations of emails.
import {
  awaitsItsTime,
  besideLatestOnly,
  handlerChannels,
  incomingOf,
  inHeldHandler,
  inLatestOnlyKeys,
  isHandlerChannelSql,
  isLatestOnly,
  isPostponed,
  isWaiting,
  pendingIndexes,
  unfinished,
} from '../../../queue/src';
import { minuteMs } from '../../../utils/src';
import { hasKeyOf, maxExaminedHeads, postponedLookAhead, retriedOrPostponedSql } from './due.sql';

/**
 * How long work may wait before it is late, unless its handler sets `lateAfter`. This is longer than a deployment or a
 * short import.
 */
export const defaultLateAfterMs = 30 * minuteMs;
/** The minimum number of due deliveries for a receiver to count as behind. */
export const minBacklog = 10;
/** The channels of handlers, with their incoming channels. */
export const channelsWithHandlers: readonly string[] = [...handlerChannels, ...handlerChannels.map(incomingOf)];

/** The most lanes that are listed only because they may be behind. The largest ones are taken. */
const maxLanesBehind = 10_000;
/** The number of ordered deliveries below which their rows are searched for retries, instead of all retries for keys. */
const directLookupLimit = 1_000;

/** How a backlog is counted. */
export interface CountOptions {
  /** The most deliveries that are read in each range of an index. Default: all. */
  readonly limit?: number;
  /** Skips what can be slow: blocked deliveries count as due, and only the lanes of handlers are counted separately. */
  readonly isRough?: boolean;
}

/** What the fragments of {@link backlogSql} count. */
interface Scope extends CountOptions {
  readonly schema: string;
  /** An SQL expression. */
  readonly channel: string;
}

/** SQL condition: the channel's lanes are handlers, so there are few of them. */
const hasHandlersSql = ({ channel }: Scope): string => `${channel} = ANY ('{${channelsWithHandlers.join()}}')`;

/** SQL for the lane under which the delivery `d` is counted. `stored` is the lane as its index has it. */
function laneOf(scope: Scope, stored = 'd.lane'): string {
  const lane = `${stored} COLLATE "C"`;
  return scope.isRough ? `CASE WHEN ${stored} = '' OR ${hasHandlersSql(scope)} THEN ${lane} END` : lane;
}

/** FROM and WHERE for the channel's deliveries `d` that meet a condition. */
const fromChannel = ({ schema, channel }: Scope, where: string): string =>
  `FROM ${schema}.deliveries d WHERE ${where} AND d.channel = ${channel}`;

/** SQL condition: the pending delivery `d` is retried or postponed, and so holds up its ordering key. */
const holdsUpKey = ({ channel }: Scope): string => `(d.last_error IS NOT NULL
              OR (${isHandlerChannelSql(channel)} AND ${awaitsItsTime} AND ${isPostponed}
                  AND d.due_at <= now() + interval '${postponedLookAhead}'))`;

/**
 * A query for the deliveries that may hold up an ordering key. During an outage, all retries may be a whole backlog, so
 * a few ordered deliveries are read directly.
 */
function examinedSql(scope: Scope): string {
  const { schema, channel, isRough = false } = scope;
  const fromOrdered = fromChannel(scope, pendingIndexes.ordered.where);
  return `
  WITH ordered AS MATERIALIZED (SELECT EXISTS (SELECT ${fromOrdered} OFFSET ${directLookupLimit - 1}) AS are_many)
  SELECT *
    FROM (SELECT * FROM (${retriedOrPostponedSql(schema, channel)}) d WHERE (SELECT are_many FROM ordered)
           UNION ALL
          SELECT d.channel, d.ordering_key, d.lane, d.destination, d.due_at
            FROM (SELECT d.* ${fromOrdered} AND NOT (SELECT are_many FROM ordered) OFFSET 0) d
           WHERE ${holdsUpKey(scope)}) d
   WHERE ${!isRough}`;
}

/** SQL condition: `examined` may lack retries. Only the table then tells which ordered deliveries are due. */
const hasTooManyRetries = `(SELECT count(*) >= ${maxExaminedHeads} FROM examined)`;

/** A query for the ordering keys in which a delivery is retried or postponed. It is empty if they are too many. */
const retriedKeysSql = (scope: Scope): string => `
  SELECT d.ordering_key,
         min(${laneOf(scope)}) AS lane,
         bool_and(d.due_at <= now()) AS is_due,
         bool_or(${isLatestOnly('d')}) AS is_latest_only
    FROM examined d
   WHERE d.ordering_key IS NOT NULL
     AND NOT ${hasTooManyRetries}
   GROUP BY d.ordering_key`;

/**
 * Two queries for deliveries with an ordering key, of which only one runs. The first reads only their index. With too
 * many retries, the second reads the same rows from the table, and sets `is_retry_due` for those that hold up their
 * key.
 */
function orderedRowsQueries(scope: Scope, where: string, order = ''): string[] {
  const select = (isRetryDue: string, condition: string): string => `(
    SELECT ${laneOf(scope)} AS lane, d.waiting_since, d.ordering_key, d.status <> 'pending' AS has_ended,
           ${isRetryDue} AS is_retry_due
      ${fromChannel(scope, where)}
       AND ${condition}
     ${order}
     LIMIT ${scope.limit ?? 'ALL'})`;
  const fromIndex = select('NULL::boolean', `NOT ${hasTooManyRetries}`);
  const fromTable = select(`CASE WHEN ${holdsUpKey(scope)} THEN d.due_at <= now() END`, hasTooManyRetries);
  return [fromIndex, fromTable];
}

// The next fragments make up `part`, which has a row for each lane and `kind` of delivery.

/** The aggregates over the deliveries `d` that all kinds share. The subquery computes its time once for all rows. */
const commonCounts = `
         count(*) AS pending,
         count(*) FILTER (WHERE ${isWaiting}) AS waiting,
         count(*) FILTER (WHERE d.waiting_since <= (SELECT now() - interval '${defaultLateAfterMs} ms')) AS old,
         min(d.waiting_since) AS oldest,
         max(d.waiting_since) FILTER (WHERE ${isWaiting}) AS newest`;

/**
 * The grouping for deliveries whose index isn't ordered by lane. A planner that underestimates a backlog would sort all
 * of it. The type `xid` can only be hashed, which rules that plan out.
 */
const hashedLane = `d.lane, '0'::xid`;

/** Counts the deliveries in one of the indexes without ordering keys. */
const unorderedPartSql = (scope: Scope, kind: 'plain' | 'inLane' | 'parked'): string => `
  SELECT d.lane, '${kind}' AS kind, ${commonCounts},
         count(*) FILTER (WHERE d.due_at <= now()) AS due,
         min(d.due_at) AS due_since,
         min(d.due_at) FILTER (WHERE ${isWaiting}) AS next,
         NULL::text AS first_key,
         0 AS blocked,
         NULL::text[] AS failed_keys
    FROM (SELECT ${laneOf(scope, kind === 'plain' ? `''` : 'd.lane')} AS lane, d.waiting_since, d.due_at
            ${fromChannel(scope, pendingIndexes[kind].where)}
           LIMIT ${scope.limit ?? 'ALL'}) d
   GROUP BY ${kind === 'inLane' ? hashedLane : 'd.lane'}`;

/** The aggregates for deliveries with an ordering key. Their index has no due time, so all that wait count as due. */
const orderedCounts = `${commonCounts},
         count(*) FILTER (WHERE ${isWaiting}) AS due,
         min(d.waiting_since) AS due_since,
         NULL AS next,
         min(d.ordering_key) FILTER (WHERE ${isWaiting}) AS first_key`;

const isPendingLatestOnly = ({ channel }: Scope): string =>
  `${pendingIndexes.ordered.where} AND ${inLatestOnlyKeys(channel)}`;

/** Counts the deliveries of `latestOnly` keys, in which none waits behind another. */
const latestOnlyPartSql = (scope: Scope): string => `
  SELECT d.lane, 'latestOnly' AS kind, ${orderedCounts},
         count(*) FILTER (WHERE ${isWaiting} AND NOT d.is_retry_due) AS blocked,
         NULL AS failed_keys
    FROM (${orderedRowsQueries(scope, isPendingLatestOnly(scope)).join(' UNION ALL ')}) d
   GROUP BY ${hashedLane}`;

/**
 * Counts the deliveries of all other ordering keys. Their index also has the failed deliveries, so the same pass finds
 * the keys that those block. `failed_keys` lists such keys if they also have a retry.
 */
function orderedPartSql(scope: Scope): string {
  const anyInKey = (condition: string): string =>
    scope.isRough ? 'false' : `bool_or(${condition}) OVER (PARTITION BY d.ordering_key)`;
  const order = scope.isRough ? '' : 'ORDER BY d.ordering_key';
  const ranges = besideLatestOnly(scope.channel).flatMap((range) =>
    orderedRowsQueries(scope, `${unfinished('d')} AND ${range}`, order),
  );
  const withKeyState = (rows: string): string => `
    SELECT d.*, ${anyInKey('d.has_ended')} AS has_failure, ${anyInKey('d.is_retry_due IS NOT NULL')} AS has_retry_in_key
      FROM ${rows} d`;
  const hasRetry = hasKeyOf('SELECT ordering_key FROM retried');
  const isBlocked = `d.has_failure OR ${hasRetry} OR d.has_retry_in_key AND d.is_retry_due IS NOT TRUE`;
  return `
  SELECT d.lane, 'ordered' AS kind, ${orderedCounts},
         count(*) FILTER (WHERE ${isWaiting} AND (${isBlocked})) AS blocked,
         array_agg(d.ordering_key) FILTER (WHERE d.has_failure AND ${hasRetry}) AS failed_keys
    FROM (${ranges.map(withKeyState).join(' UNION ALL ')}) d
   WHERE NOT d.has_ended
   GROUP BY ${hashedLane}`;
}

/**
 * Corrects `blocked` for the retries themselves: a due retry at the head of its key is not blocked, and that of a
 * `latestOnly` key is blocked until it is due. The other columns add nothing to the counts.
 */
const retriesPartSql = `
  SELECT d.lane, CASE WHEN d.is_latest_only THEN 'latestOnly' ELSE 'ordered' END AS kind,
         0 AS pending, 0 AS waiting, 0 AS old, NULL AS oldest, NULL AS newest,
         0 AS due, NULL AS due_since, NULL AS next, NULL AS first_key,
         sum(d.is_latest_only::integer
             - (d.is_due AND NOT ${hasKeyOf('SELECT unnest(failed_keys) FROM counted')})::integer) AS blocked,
         NULL AS failed_keys
    FROM retried d
   GROUP BY d.lane, d.is_latest_only`;

/** The aggregates over rows of `part` that a lane and its channel share. */
const commonSums = `
         coalesce(sum(pending), 0) AS pending,
         coalesce(sum(waiting), 0) AS waiting,
         min(oldest) FILTER (WHERE waiting > 0) AS oldest,
         greatest(0, date_part('epoch', clock_timestamp() - min(oldest))) AS "ageSeconds"`;

/** SQL condition: the row of `part` has waiting deliveries with an ordering key. */
const waitsInKeys = `kind IN ('ordered', 'latestOnly') AND waiting > 0`;

/** A query for the names of the channel's lanes that fail, are paused or may be behind. */
const troubledLanesSql = ({ schema, channel }: Scope): string => `
  SELECT r.lane FROM ${schema}.delivery_receivers r WHERE r.channel = ${channel} AND r.failing_since IS NOT NULL
   UNION ALL
  SELECT p.lane FROM ${schema}.delivery_pauses p WHERE p.channel = ${channel}
   UNION ALL
  (SELECT lane
     FROM part
    GROUP BY lane
   HAVING sum(greatest(waiting, due)) >= ${minBacklog}
    ORDER BY sum(due - blocked) DESC
    LIMIT ${maxLanesBehind})`;

/** A query for the rows of `LaneBacklog`. */
const lanesSql = (scope: Scope): string => `
  SELECT lane, ${commonSums},
         sum(due - blocked) AS due,
         max(newest) AS newest,
         sum(old) AS old,
         min(next) AS next,
         min(first_key) AS "firstKey",
         sum(due) FILTER (WHERE kind = 'inLane' AND due > 0) AS unparked,
         min(due_since) FILTER (WHERE kind = 'inLane' AND due > 0) AS "unparkedSince",
         sum(waiting) FILTER (WHERE kind = 'parked' AND waiting > 0) AS parked,
         min(oldest) FILTER (WHERE kind = 'parked' AND waiting > 0) AS "parkedSince",
         sum(waiting) FILTER (WHERE ${waitsInKeys}) AS ordered,
         min(oldest) FILTER (WHERE ${waitsInKeys}) AS "orderedSince"
    FROM part
   WHERE lane = ''
      OR ${hasHandlersSql(scope)}
      OR lane IN (SELECT unnest(ARRAY (${troubledLanesSql(scope)})))
   GROUP BY lane`;

/** A query for the one row of `Backlog`. */
function totalsSql(scope: Scope): string {
  const { schema, channel, limit, isRough = false } = scope;
  return `
  SELECT ${channel}::text AS channel, ${commonSums},
         coalesce(sum(due - blocked) FILTER (WHERE NOT is_held AND kind <> 'latestOnly'), 0) AS "dueWithoutLatestOnly",
         bool_or(kind = 'latestOnly') IS TRUE AS "hasLatestOnly",
         greatest(0, sum(due) FILTER (WHERE NOT is_held)
           - CASE WHEN bool_or(${waitsInKeys}) THEN sum(blocked) ELSE 0 END) AS due,
         min(due_since) FILTER (WHERE NOT is_held AND due > 0) AS "dueSince",
         ${isRough} OR (sum(pending) >= ${limit ?? 'NULL'}) IS TRUE AS "mayLackLanes",
         (SELECT coalesce(json_agg(l), '[]') FROM (${lanesSql(scope)}) l) AS lanes
    FROM (SELECT d.*, d.kind = 'parked' OR d.kind = 'inLane' AND ${inHeldHandler(schema, channel)} AS is_held
            FROM part d) d`;
}

/**
 * A query for the `Backlog` of a channel, as one JSON value. It reads each pending delivery once, from the indexes.
 *
 * @param channel SQL expression
 */
export function backlogSql(schema: string, channel: string, options: CountOptions = {}): string {
  const scope: Scope = { ...options, schema, channel };
  const unordered = (['plain', 'inLane', 'parked'] as const).map((kind) => unorderedPartSql(scope, kind));
  const parts = [...unordered, latestOnlyPartSql(scope), orderedPartSql(scope)];
  return `
WITH examined AS MATERIALIZED (${examinedSql(scope)}),
     retried AS MATERIALIZED (${retriedKeysSql(scope)}),
     counted AS MATERIALIZED (${parts.join(' UNION ALL ')}),
     part AS MATERIALIZED (SELECT * FROM counted UNION ALL ${retriesPartSql})
SELECT json_strip_nulls(to_json(total)) AS backlog FROM (${totalsSql(scope)}) total`;
}

/** A query for one row, whose `backlogs` has a `Backlog` for each channel. $1 channels */
export const backlogsSql = (schema: string, options?: CountOptions): string => `
SELECT coalesce(json_agg((${backlogSql(schema, 'c.name', options)})), '[]') AS backlogs
  FROM unnest($1::text[]) AS c (name)`;
