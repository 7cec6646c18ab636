import { hasKeyOf, waitingInOrderSql, isDown, postponedInKeysSql } from '../../../../../monitoring/src';
import {
  awaitsItsTime,
  inHeldHandler,
  isPostponed,
  isWaiting,
  isHandlerChannelSql,
  pendingIndexes,
} from '../../../../../queue/src';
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
// `counted` has the rows of `LaneBacklog`.

/** The SQL condition that the hold `h` has another reason than a rate limit or a postponement. */
const isFaultHold = `h.reason <> 'postponed'`;

/** Counts the due deliveries of each lane, except those of handlers that are on hold because of a fault. */
const dueInLanes = (schema: string): string => `
  SELECT d.lane, d.unparked AS due, d."unparkedSince" AS since
    FROM counted d
   WHERE d.unparked > 0
     AND NOT ${inHeldHandler(schema, '$1', isFaultHold)}`;

/** Counts the deliveries that are parked in each lane that waits for its rate limit. */
const parkedForRate = (schema: string): string => `
  SELECT d.lane, d.parked, d."parkedSince"
    FROM counted d
   WHERE d.parked > 0
     AND (SELECT l.reason FROM ${schema}.delivery_lanes l WHERE l.channel = $1 AND l.lane = d.lane) = 'postponed'`;

/** The SQL interval after a failure in a lane during which its new ordered deliveries may be waiting behind a retry. */
const retryWindow = `interval '1 hour'`;

/**
 * Returns the SQL condition that the handler of `d` has not just failed. Such handlers are left out in the end anyway,
 * but skipping them here spares the search for postponed keys during an outage.
 */
const hasNotJustFailed = (schema: string): string => `d.lane <> ALL (ARRAY (
  SELECT f.lane
    FROM ${schema}.delivery_receivers f
   WHERE ${isHandlerChannelSql('$1')}
     AND f.channel = $1
     AND f.last_failure_at >= now() - ${retryWindow}))`;

/** Returns the SQL condition that the delivery `d` waits, and that its handler has not just failed. */
const mayLag = (schema: string): string => `${isWaiting} AND ${hasNotJustFailed(schema)}`;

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

/** Counts the ordered deliveries that may lag, by lane. They are only read again if some keys are postponed. */
function orderedInLanes(schema: string): string {
  const channel = 'SELECT $1::text AS channel WHERE EXISTS (SELECT FROM postponed_key)';
  const isNotPostponed = `${hasNotJustFailed(schema)} AND NOT ${hasKeyOf('SELECT ordering_key FROM postponed_key')}`;
  return `
  WITH in_order AS MATERIALIZED (
    SELECT d.lane, d.ordered AS waiting, d."orderedSince" AS oldest
      FROM counted d
     WHERE d.ordered > 0
       AND ${hasNotJustFailed(schema)}
  ), postponed_key AS MATERIALIZED (SELECT * FROM (${postponedKeys(schema)}) k WHERE EXISTS (SELECT FROM in_order))
  SELECT * FROM in_order WHERE NOT EXISTS (SELECT FROM postponed_key)
   UNION ALL
  SELECT o.lane, o.waiting, o.oldest FROM (${waitingInOrderSql(schema, channel, isNotPostponed)}) o`;
}

/** Counts the ordered deliveries of each lane that has had no failure that they could be waiting behind. */
const orderedWithoutFailure = (schema: string): string => `
  SELECT o.lane, o.waiting, o.oldest
    FROM (${orderedInLanes(schema)}) o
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
 * $1 channel · $2 the lanes of its `Backlog`, as JSON
 */
export const laggingSql = (schema: string): string => `
WITH counted AS MATERIALIZED (
  SELECT *
    FROM json_to_recordset($2::text::json)
      AS d (lane text COLLATE "C", unparked integer, "unparkedSince" timestamptz, parked integer,
            "parkedSince" timestamptz, ordered integer, "orderedSince" timestamptz)
), due AS (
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
)
SELECT $1::text AS channel, r.lane, r.since, recent.*
  FROM late r
 CROSS JOIN LATERAL (
   SELECT ${averageAttemptMs} AS "averageMs",
          coalesce(${attemptCount}, 0)::float8 AS attempts
     ${fromRecentCounts(schema, '$1', 'r.lane')}) recent`;
