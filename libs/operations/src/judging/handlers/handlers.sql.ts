import { maxCountedDeliveries } from '../../../../monitoring/src';
import {
  handlerChannels,
  handlerNameSql,
  inState,
  isBlocked,
  isScheduled,
  lastRun,
  preparedOf,
  runningSince,
  pendingIndexes,
} from '../../../../queue/src';
import { shownChannelSql, storedChannels } from '../../core/sql/incoming.sql';
import { pendingRanges, withErrorRange } from '../../core/sql/pending.sql';

/** The maximum number of pending deliveries that are read of one index to count them by state. */
const maxRowsPerIndex = 30_000;
/** The maximum number of rows that are read of one lane or key, so that one backlog doesn't hide what others run. */
const maxRowsPerLane = 10_000;
/** The maximum number of successful deliveries that are searched for the last run of a handler. */
const maxSearchedSuccesses = 500;

/** The names under which the deliveries of handlers are stored, including the incoming channels. */
export const storedHandlerChannels = handlerChannels.flatMap(storedChannels);
/** An SQL table `c` with one row for each channel that stores deliveries of handlers. */
const handlerChannelsTable = 'unnest($1::text[]) c (channel)';
/** The SQL columns `channel` and `name`, which identify the handler of the delivery `d` in the channel `c`. */
const handlerColumns = `${shownChannelSql('c.channel')} AS channel, ${handlerNameSql('d.destination')} AS name`;

/** Counts the pending deliveries of each handler. It reads only indexes. */
function pendingSql(schema: string): string {
  const parts = storedHandlerChannels.flatMap((channel) =>
    Object.values(pendingIndexes).map(
      ({ where }) => `
    SELECT '${preparedOf(channel)}' AS channel, d.lane COLLATE "default" AS name, count(*) AS total,
           count(*) FILTER (WHERE ${isScheduled}) AS later, min(d.waiting_since) FILTER (WHERE ${isScheduled}) AS next,
           sum(count(*)) OVER () = ${maxCountedDeliveries} AS capped
      FROM (SELECT d.lane, d.waiting_since FROM ${schema}.deliveries d
             WHERE ${where} AND d.channel = '${channel}' LIMIT ${maxCountedDeliveries}) d
     GROUP BY d.lane`,
    ),
  );
  return `SELECT channel, name, sum(total) AS total, sum(later) AS later, min(next) AS next, bool_or(capped) AS capped
    FROM (${parts.join(' UNION ALL ')}) part GROUP BY channel, name`;
}

/**
 * Counts each handler's running, retrying and blocked deliveries, which only the rows tell apart. `early` counts the
 * deliveries that an operator has started before their scheduled time.
 */
function waitingSql(schema: string): string {
  const ranges = pendingRanges(schema, { states: ['running', 'due'], channel: 'c.channel', handler: undefined });
  const parts = ranges.map(
    ({ where, bounds = 'SELECT' }) => `(
    SELECT d.* FROM (${bounds}) bound CROSS JOIN LATERAL (
      SELECT d.* FROM ${schema}.deliveries d
       WHERE ${where} AND d.channel = c.channel LIMIT ${maxRowsPerLane}) d
     LIMIT ${maxRowsPerIndex})`,
  );
  return `SELECT ${handlerColumns}, count(*) AS seen, count(*) FILTER (WHERE ${isScheduled}) AS early,
         count(*) FILTER (WHERE ${inState.running}) AS running, min(${runningSince}) AS since,
         count(*) FILTER (WHERE ${inState.retrying}) AS retrying,
         count(*) FILTER (WHERE d.ordering_key IS NOT NULL AND ${inState.due} AND ${isBlocked(schema)}) AS blocked
    FROM ${handlerChannelsTable} CROSS JOIN LATERAL (${parts.join(' UNION ALL ')}) d
   WHERE d.status = 'pending' AND NOT ${inState.scheduled} GROUP BY 1, 2`;
}

/**
 * Counts the deliveries of each handler by state. No index has the state, and the rows of 100,000 reminders take too
 * long to read. So scheduled and due deliveries are what remains of the counts from the indexes.
 *
 * $1 {@link storedHandlerChannels}. Only a statement with parameters gets its `statement_timestamp()` after its
 * snapshot, so that a delivery that is recorded during the planning doesn't look scheduled.
 */
export const handlerCountsSql = (schema: string): string => `
WITH pending AS (${pendingSql(schema)}), waiting AS (${waitingSql(schema)}), retrying AS (
  SELECT ${handlerColumns}, count(*) AS total, min(d.due_at) AS next
    FROM ${handlerChannelsTable} CROSS JOIN LATERAL (
      SELECT d.destination, d.due_at FROM ${schema}.deliveries d
       WHERE ${withErrorRange.where} AND d.channel = c.channel AND ${inState.retrying} LIMIT ${maxRowsPerIndex}) d
   GROUP BY 1, 2
), failed AS (
  SELECT ${handlerColumns}, sum(d.total) AS total, bool_or(d.capped) AS capped
    FROM ${handlerChannelsTable} CROSS JOIN LATERAL (
      SELECT d.destination, count(*) AS total, sum(count(*)) OVER () = ${maxCountedDeliveries} AS capped
        FROM (SELECT d.destination FROM ${schema}.deliveries d
               WHERE d.status = 'failed' AND d.channel = c.channel LIMIT ${maxCountedDeliveries}) d
       GROUP BY d.destination) d
   GROUP BY 1, 2
)
SELECT channel, name, n.*, (coalesce(p.total, 0) - n.running - n.retrying - n.scheduled)::integer AS due,
       coalesce(f.total, 0)::integer AS failed, coalesce(w.blocked, 0)::integer AS blocked,
       (p.capped OR f.capped OR coalesce(w.seen, 0) < p.total - n.scheduled) IS TRUE AS capped,
       w.since AS "runningSince", r.next AS "nextRetryAt",
       CASE WHEN n.scheduled > 0 THEN p.next END AS "nextScheduledAt"
  FROM pending p
  LEFT JOIN waiting w USING (channel, name)
  LEFT JOIN retrying r USING (channel, name)
  FULL JOIN failed f USING (channel, name)
 CROSS JOIN LATERAL (
    SELECT coalesce(w.running, 0)::integer AS running, greatest(0, r.total, w.retrying)::integer AS retrying,
           (coalesce(p.later, 0) - coalesce(w.early, 0))::integer AS scheduled) n`;

/**
 * Selects the recent runs of the given handlers, in their order. Counts are kept for two days. After that, as for a
 * weekly schedule, the duration comes from the delivery that succeeded last. `BETWEEN` on the lane keeps the planner
 * from searching all counts by time. A step has one row, unless the testing kit's clock has moved the counts.
 *
 * $1 channels · $2 names
 */
export const handlerRunsSql = (schema: string): string => `
SELECT hour.steps AS "lastHour", greatest(r.last_success_at, r.last_failure_at, latest.at) AS "lastRunAt",
       round(coalesce(hour.took, latest.took, (
         SELECT took FROM (
           SELECT d.lane, ${lastRun.took} AS took FROM ${schema}.deliveries d
            WHERE d.status <> 'pending' AND d.channel = h.channel AND d.status = 'succeeded'
              AND d.settled_at BETWEEN r.last_success_at - interval '2 s' AND r.last_success_at + interval '2 s'
            LIMIT ${maxSearchedSuccesses}) d
          WHERE d.lane = h.name LIMIT 1)))::float8 AS "averageMs"
  FROM unnest($1::text[], $2::text[]) WITH ORDINALITY h (channel, name, nth)
  LEFT JOIN LATERAL (
    SELECT * FROM ${schema}.delivery_receivers r WHERE r.channel = h.channel AND r.lane = h.name LIMIT 1) r ON true
  LEFT JOIN LATERAL (
    SELECT c.at, c.took_ms::float8 / nullif(c.succeeded + c.retried + c.failed, 0) AS took
      FROM ${schema}.delivery_counts c
     WHERE c.channel = h.channel AND c.lane BETWEEN h.name AND h.name
     ORDER BY c.lane DESC, c.at DESC LIMIT 1) latest ON true
 CROSS JOIN LATERAL (
    SELECT jsonb_agg(jsonb_build_object('succeeded', coalesce(c.succeeded, 0),
                                        'failed', coalesce(c.retried + c.failed, 0))
                     ORDER BY ago DESC) AS steps,
           sum(c.took_ms)::float8 / nullif(sum(c.succeeded + c.retried + c.failed), 0) AS took
      FROM generate_series(0, 5) ago LEFT JOIN LATERAL (
        SELECT sum(c.succeeded) AS succeeded, sum(c.retried) AS retried, sum(c.failed) AS failed,
               sum(c.took_ms) AS took_ms
          FROM (SELECT * FROM ${schema}.delivery_counts c
                 WHERE c.channel = h.channel AND c.lane BETWEEN h.name AND h.name
                   AND c.at >= date_bin('10 minutes', now(), 'epoch') - ago * interval '10 minutes'
                   AND c.at < date_bin('10 minutes', now(), 'epoch') - (ago - 1) * interval '10 minutes'
                 ORDER BY c.lane, c.at LIMIT 10) c) c ON true) hour
 ORDER BY h.nth`;
