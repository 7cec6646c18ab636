// Blocked deliveries are subtracted from the due ones, starting from the failures and retries that block them. Looking
// up the head of every key would read the table once per key. From 50,000 retries on, the one pass reads the table
// instead of the index.
//
// "Due" has two public meanings, whose numbers must not change. The state `due` of lists includes blocked, held and
// paused deliveries, but no running ones or retries. The workload, which `deliveries_due` shows, includes running and
// paused ones and retries whose time has come, but no blocked or held ones.
//
// A postponed delivery keeps the state `due`, but neither it nor those behind it count as workload. With a key, that
// holds only for the last 30 minutes of its wait.
import {
  awaitsItsTime,
  besideLatestOnly,
  dueLatestOnlySql,
  inEachIndex,
  inHeldHandler,
  isLatestOnly,
  isPostponed,
  isWaiting,
  isHandlerChannelSql,
  unfinished,
  pendingIndexes,
} from '../../../queue/src';

/** The most pending deliveries that a count reads per channel and index. Reading them takes about half a second. */
export const maxCountedDeliveries = 1_000_000;

/**
 * The most failed deliveries, and the most retries, that a count examines per channel as heads of blocked ordering
 * keys. With more retries, `backlogSql` reads the table instead of looking them up.
 */
export const maxExaminedHeads = 50_000;

/** How long before the end of its wait a postponed delivery with an ordering key is seen, as an SQL interval. */
export const postponedLookAhead = '30 min';

/** Repeats a SELECT that ends in a WHERE clause for each range of an index, and joins the copies with UNION ALL. */
const unionOverRanges = (ranges: readonly string[], select: string): string =>
  ranges.map((range) => `${select} AND ${range}`).join(' UNION ALL ');

/**
 * SQL condition: the ordering key of the delivery `d` is among those that `query` returns. It goes through an array,
 * because the planner always assumes that an array is short, and so hashes it once.
 */
export const hasKeyOf = (query: string): string => `(d.ordering_key IN (SELECT unnest(ARRAY (${query})))) IS TRUE`;

/** A query for the deliveries `d` of a channel whose ordering keys are not from `latestOnly`. */
const orderedDeliveriesSql = (schema: string, channel: string, columns: string, where: string): string =>
  unionOverRanges(
    besideLatestOnly(channel),
    `SELECT ${columns} FROM ${schema}.deliveries d WHERE ${where} AND d.channel = ${channel}`,
  );

/**
 * A query for the postponed deliveries of handlers that have an ordering key. Counts need it as a correction, because
 * the index of keys has no due time and so shows them as due.
 *
 * @param within how far to look ahead, as an interval. Delayed deliveries are in the same index, and there may be
 *   millions
 */
export const postponedInKeysSql = (schema: string, channel: string, within = postponedLookAhead): string => `
        SELECT d.channel, d.ordering_key, d.lane, d.destination, d.due_at FROM (
          SELECT d.channel, d.ordering_key, d.lane, d.destination, d.due_at, d.waiting_since, d.last_error
            FROM ${schema}.deliveries d
           WHERE ${isHandlerChannelSql(channel)} AND d.channel = ${channel} AND ${awaitsItsTime}
             AND d.due_at > now() AND d.due_at <= now() + interval '${within}'
           ORDER BY d.due_at LIMIT ${maxExaminedHeads}) d
         WHERE d.ordering_key IS NOT NULL AND ${isPostponed}`;

/**
 * A query for the retries of a channel, with or without an ordering key, and for the postponed deliveries that have
 * one, which count like retries.
 *
 * @param channel SQL expression
 */
export const retriedOrPostponedSql = (schema: string, channel: string): string => `
  (SELECT d.channel, d.ordering_key, d.lane, d.destination, d.due_at FROM ${schema}.deliveries d
    WHERE d.status = 'pending' AND d.channel = ${channel} AND d.last_error IS NOT NULL LIMIT ${maxExaminedHeads})
   UNION ALL ${postponedInKeysSql(schema, channel)}`;

/**
 * A query for the number of waiting deliveries that are not due, in the keys of a channel that are blocked as in
 * `isBlocked`. It finds the heads, and then counts their keys in one pass. A head whose retry is due doesn't count.
 */
const blockedSql = (schema: string, channel: string): string => `
  WITH head AS MATERIALIZED (
    SELECT ordering_key, bool_and(is_due) AS is_due FROM (
      (SELECT ordering_key, false AS is_due
         FROM (${orderedDeliveriesSql(schema, channel, 'd.ordering_key, d.status', unfinished('d'))}
               LIMIT ${maxCountedDeliveries}) d
        WHERE status <> 'pending' LIMIT ${maxExaminedHeads})
       UNION ALL
      SELECT ordering_key, due_at <= now() FROM (${retriedOrPostponedSql(schema, channel)}) d
       WHERE ordering_key IS NOT NULL AND NOT ${isLatestOnly('d')}) d
     GROUP BY ordering_key)
  SELECT count(*) - (SELECT count(*) FROM head WHERE is_due)
    FROM (${orderedDeliveriesSql(schema, channel, 'd.ordering_key', `${pendingIndexes.ordered.where} AND ${isWaiting}`)}
          LIMIT ${maxCountedDeliveries}) d
   WHERE EXISTS (SELECT FROM head) AND ${hasKeyOf('SELECT ordering_key FROM head')}`;

/** A query with one row for each `latestOnly` delivery in the workload of a channel, which is an SQL expression. */
export const latestOnlyWorkloadSql = (schema: string, channel: string): string => `
  SELECT FROM (${dueLatestOnlySql(schema, channel)}) d
   WHERE ${isHandlerChannelSql(channel)} LIMIT ${maxCountedDeliveries}`;

/**
 * A query for the workload of a channel, which the metrics call due: deliveries whose time has come, also running and
 * paused ones, without blocked ones and those of lanes on hold. The README compares it with the state `due`. The
 * samples of workers use this if the metrics count the backlog, because it skips most of what is scheduled.
 *
 * @param channel SQL expression
 */
export function workloadSql(schema: string, channel: string): string {
  // The index of keys has no due time, and `latestOnly` keys may hold any number of delayed deliveries.
  const keys = besideLatestOnly(channel);
  const due = inEachIndex((index) => {
    const select = `SELECT FROM ${schema}.deliveries d
                     WHERE ${index.where} AND d.channel = ${channel} AND ${index.dueSince} <= now()`;
    if (index === pendingIndexes.ordered) return `${unionOverRanges(keys, select)} LIMIT ${maxCountedDeliveries}`;
    return `${select} ${index === pendingIndexes.inLane ? `AND NOT ${inHeldHandler(schema, channel)}` : ''}
            LIMIT ${maxCountedDeliveries}`;
  });
  const latest = latestOnlyWorkloadSql(schema, channel);
  const anyKey = `SELECT true FROM ${schema}.deliveries d
                   WHERE ${pendingIndexes.ordered.where} AND d.channel = ${channel}`;
  const blocked = `CASE WHEN (${unionOverRanges(keys, anyKey)} LIMIT 1)
                        THEN (${blockedSql(schema, channel)}) ELSE 0 END`;
  return `SELECT greatest(0, count(*) - ${blocked}) FROM (${due} UNION ALL (${latest})) d`;
}
