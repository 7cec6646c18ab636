import {
  hasKeyOf,
  waitingInOrderSql,
  isDown,
  maxCountedDeliveries,
  postponedInKeysSql,
  withWaiting,
} from '../../../../monitoring/src';
import {
  awaitsItsTime,
  inHeldHandler,
  isPostponed,
  isWaiting,
  isHandlerChannelSql,
  pendingIndexes,
} from '../../../../queue/src';
import { tenantOfLaneSql } from '../../find/pairs.sql';
import { minBacklog } from '../thresholds';

/** An SQL aggregate for the number of attempts in the counts `c`. */
const attemptCount = 'sum(c.succeeded + c.retried + c.failed)';
/** An SQL aggregate for the mean duration of the attempts in the counts `c`. */
const averageAttemptMs = `round(sum(c.took_ms) / nullif(${attemptCount}, 0))::float8`;

/** Returns the `FROM` and `WHERE` clauses for the counts `c` of a lane in the last 20 minutes. */
const fromRecentCounts = (schema: string, channel: string, lane: string): string => `
  FROM ${schema}.delivery_counts c
 WHERE c.channel = ${channel}
   AND c.lane = ${lane}
   AND c.at >= now() - interval '20 minutes'`;

/** SQL for the mean duration of a lane's recent attempts, in ms. */
export const averageMsSql = (schema: string, channel: string, lane: string): string =>
  `(SELECT ${averageAttemptMs} ${fromRecentCounts(schema, channel, lane)})`;

// The next three fragments return lanes of the channel $1, with how many deliveries could be sent, and since when.

/** The SQL condition that the hold `h` has another reason than a rate limit or a postponement. */
const isFaultHold = `h.reason <> 'postponed'`;

/** Counts the due deliveries of each lane, except those of handlers that are on hold because of a fault. */
const dueInLanes = (schema: string): string => `
  SELECT d.lane, count(*) AS due, min(d.due_at) AS since
    FROM (SELECT d.lane, d.due_at
            FROM ${schema}.deliveries d
           WHERE ${pendingIndexes.inLane.where}
             AND d.channel = $1
             AND d.due_at <= now()
             AND NOT ${inHeldHandler(schema, '$1', isFaultHold)}
           LIMIT ${maxCountedDeliveries}) d
   GROUP BY d.lane`;

/** Counts the deliveries that are parked in each lane that waits for its rate limit. */
const parkedForRate = (schema: string): string => `
  SELECT l.lane, p.due, p.since
    FROM ${schema}.delivery_lanes l
   CROSS JOIN LATERAL (
     SELECT count(*) AS due, min(d.waiting_since) AS since
       FROM ${schema}.deliveries d
      WHERE ${pendingIndexes.parked.where}
        AND d.channel = l.channel
        AND d.lane = l.lane
        AND ${isWaiting}) p
   WHERE l.channel = $1
     AND l.reason = 'postponed'`;

/** The SQL interval after a failure in a lane during which its new ordered deliveries may be waiting behind a retry. */
const retryWindow = `interval '1 hour'`;

/**
 * Returns the SQL condition that the delivery `d` waits, and that its handler has not just failed. Such handlers are
 * left out in the end anyway, but skipping them here spares the search for postponed keys during an outage.
 */
const mayLag = (schema: string): string => `${isWaiting} AND d.lane <> ALL (ARRAY (
  SELECT f.lane
    FROM ${schema}.delivery_receivers f
   WHERE ${isHandlerChannelSql('$1')}
     AND f.channel = $1
     AND f.last_failure_at >= now() - ${retryWindow}))`;

/** The number of waiting ordered deliveries below which their rows are read one by one to find the postponed keys. */
const directLookupLimit = 1_000;

/**
 * Selects the ordering keys of the channel $1 that have a postponed delivery. The index of due times also leads to
 * those, but only by way of the rows of all scheduled deliveries, so it is only used for large backlogs.
 */
const postponedKeys = (schema: string): string => `
  WITH few AS MATERIALIZED (
    SELECT d.ordering_key, d.ordinal
      FROM ${schema}.deliveries d
     WHERE ${isHandlerChannelSql('$1')}
       AND ${pendingIndexes.ordered.where}
       AND d.channel = $1
       AND ${mayLag(schema)}
     LIMIT ${directLookupLimit})
  SELECT few.ordering_key
    FROM few
   WHERE (SELECT count(*) FROM few) < ${directLookupLimit}
     AND (SELECT bool_or(${awaitsItsTime} AND ${isPostponed})
            FROM ${schema}.deliveries d
           WHERE ${pendingIndexes.ordered.where}
             AND d.channel = $1
             AND d.ordering_key = few.ordering_key
             AND d.ordinal = few.ordinal)
   UNION ALL
  SELECT ordering_key
    FROM (${postponedInKeysSql(schema, '$1', '3650 days')}) postponed
   WHERE (SELECT count(*) FROM few) = ${directLookupLimit}`;

/**
 * Returns the SQL condition that the delivery `d` may lag, and its ordering key is not postponed. `CASE` keeps
 * PostgreSQL from looking for the keys unless a delivery may lag.
 */
const isNotPostponed = (schema: string): string =>
  `CASE WHEN ${mayLag(schema)} THEN NOT ${hasKeyOf(postponedKeys(schema))} END`;

/** Counts the ordered deliveries of each lane that has had no failure that they could be waiting behind. */
const orderedWithoutFailure = (schema: string): string => `
  SELECT o.lane, o.waiting, o.oldest
    FROM (${waitingInOrderSql(schema, 'SELECT $1::text AS channel', isNotPostponed(schema))}) o
   WHERE o.lane <> ''
     AND NOT EXISTS (
       SELECT FROM ${schema}.delivery_receivers f
        WHERE f.channel = $1
          AND f.lane = o.lane
          AND f.last_failure_at >= o.oldest - ${retryWindow})`;

/**
 * Selects the lanes of a channel in which at least ten deliveries could be sent, the first one for over a minute, and
 * whose receiver is not down. That includes lanes that wait for a rate limit. Ordered deliveries count only if nothing
 * has failed that they could be waiting for, and their key is not postponed.
 *
 * $1 channel
 */
export const laggingSql = (schema: string): string => `
WITH due AS (
  ${dueInLanes(schema)}
   UNION ALL
  ${parkedForRate(schema)}
   UNION ALL
  ${orderedWithoutFailure(schema)}
), late AS (
  SELECT lane, min(since) AS since
    FROM due
   WHERE NOT EXISTS (
     SELECT FROM ${schema}.delivery_receivers f
      WHERE f.channel = $1
        AND f.lane = due.lane
        AND ${isDown('f')})
   GROUP BY lane
  HAVING sum(due) >= ${minBacklog}
     AND min(since) < now() - interval '1 minute'
   ORDER BY sum(due) DESC
   LIMIT 20
), lagging AS MATERIALIZED (
  SELECT $1::text AS channel, late.*, ${tenantOfLaneSql(schema, '$1', 'late.lane')} AS tenant FROM late
)
SELECT r.channel, r.lane, r.since, r.waiting, recent.*
  FROM ${withWaiting(schema, 'lagging')} r
 CROSS JOIN LATERAL (
   SELECT ${averageAttemptMs} AS "averageMs",
          coalesce(${attemptCount}, 0)::float8 AS attempts
     ${fromRecentCounts(schema, 'r.channel', 'r.lane')}) recent`;
