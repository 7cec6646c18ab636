import {
  channelsWithHandlers,
  firstDeadlineSql,
  handlerPlansSql,
  failsAtRelay,
  isDownOrRelayIs,
  isFaultOf,
  mayReadSenders,
  relayDownSinceSql,
  withWaiting,
} from '../../../../../monitoring/src';
import { inEachIndex, isOwnPause, mayReadProcesses, webhookErrors, webhooksChannel } from '../../../../../queue/src';
import { countOutageFailuresSql, outageStartSql } from '../../../core/outage-failures';
import { pausesSql } from '../../../reading/channels/pause-list';
import { allChannelsSql, tenantOfLaneSql, waitingSql } from '../../../core/sql/pairs.sql';
import { hasDueTicks } from '../../../reading/schedule/schedules.sql';

/** An SQL array of the channels of handlers and their incoming channels. */
const handlerChannelsArray = `'{${channelsWithHandlers.join()}}'`;

/** An SQL aggregate that counts those of the failed deliveries `d` that failed in the last day. */
const failedInLastDayCount = `(count(*) FILTER (WHERE d.settled_at >= now() - interval '1 day'))::integer`;

// In the next two fragments, `channel` is a row of `allChannelsSql`.

/** Selects the earliest time at which workers should check a held lane of `channel` again. */
const nextLaneCheckSql = (schema: string): string =>
  `SELECT min(h.look_at) FROM ${schema}.delivery_lanes h WHERE h.channel = channel.name`;

/** Selects the settings of the handlers of `channel` as a JSON array, which is empty unless deliveries are pending. */
const channelHandlerPlansSql = (schema: string): string => `
  SELECT coalesce(jsonb_agg(h), '[]')
    FROM (${handlerPlansSql(schema, 'channel.name')}) h
   WHERE p.has_pending
     AND channel.name = ANY (${handlerChannelsArray})`;

/**
 * Lists the given channels and all that have deliveries, and counts their failed deliveries.
 *
 * $1 channels of this process
 */
const channelsSql = (schema: string): string => `
WITH RECURSIVE ${allChannelsSql(schema)}
SELECT channel.name AS channel,
       p.has_pending AS "hasPending",
       (${nextLaneCheckSql(schema)}) AS "nextLaneCheck",
       failed.*,
       p.has_pending AND EXISTS (SELECT FROM ${schema}.failure_streaks(channel.name, 1)) AS "hasStreaks",
       (${channelHandlerPlansSql(schema)}) AS plans,
       NOT p.has_pending AND channel.name NOT IN (SELECT channel FROM ended WHERE channel IS NOT NULL) AS "isEmpty"
  FROM channel
 CROSS JOIN LATERAL (SELECT EXISTS (${waitingSql(schema, '', 'channel.name')}) AS has_pending OFFSET 0) p
 CROSS JOIN LATERAL (
   SELECT count(*)::integer AS failed,
          ${failedInLastDayCount} AS "failedLately"
     FROM ${schema}.deliveries d
    WHERE d.status = 'failed'
      AND d.channel = channel.name) failed`;

/** Returns the SQL condition that at least `count` deliveries are pending in all channels together. */
function hasAtLeastPending(schema: string, count: number): string {
  const pending = inEachIndex(({ where }) => `SELECT FROM ${schema}.deliveries d WHERE ${where}`);
  return `EXISTS (${pending} OFFSET ${count - 1})`;
}

/**
 * Selects a row for each channel. Each row also has the same flags, which say what else there is to read. Without
 * channels, one row has only those flags.
 *
 * $1 channels of this process · $2 the table of senders
 *
 * @param bulkReadThreshold the number of pending deliveries from which it sets `isLarge`
 */
export const overviewSql = (schema: string, bulkReadThreshold: number): string => `
WITH backlog AS MATERIALIZED (
  SELECT ${hasAtLeastPending(schema, bulkReadThreshold)} AS is_large)
SELECT c.*,
       backlog.is_large AS "isLarge",
       statement_timestamp() AS at,
       EXISTS (${pausesSql(schema)}) OR EXISTS (${selfPausesSql(schema)}) AS "hasPauses",
       EXISTS (SELECT FROM ${schema}.delivery_receivers r WHERE r.failing_since IS NOT NULL) AS "hasFailing",
       ${hasDueTicks(schema)} AS "hasDueTicks",
       (SELECT ${schema}.event_schedule_troubles()) AS "scheduleTroubles",
       ${mayReadProcesses(schema)} AS "mayReadProcesses",
       ${mayReadSenders('$2')} AS "mayReadSenders"
  FROM backlog
  LEFT JOIN (${channelsSql(schema)}) c ON true
 ORDER BY c.channel`;

/**
 * Selects whether a channel is sending: a delivery is in flight, or has recently ended or been retried. In each index,
 * the first rows are those that are claimed first.
 *
 * $1 channel · $2 how long ago an attempt may have ended, in ms
 */
export function isSendingSql(schema: string): string {
  const ended = (status: string): string => `EXISTS (
    SELECT FROM ${schema}.deliveries d
     WHERE d.channel = $1
       AND d.status = '${status}'
       AND d.settled_at > now() - $2::float8 * interval '1 ms')`;
  const first = inEachIndex(
    ({ where, order }) => `
      SELECT d.lease_expires_at
        FROM ${schema}.deliveries d
       WHERE ${where}
         AND d.channel = $1
       ORDER BY ${order}
       LIMIT 1000`,
  );
  return `
SELECT ${ended('succeeded')}
    OR ${ended('failed')}
    OR EXISTS (SELECT FROM ${schema}.delivery_counts c
                WHERE c.channel = $1 AND c.lane = '' AND c.at > now() - $2::float8 * interval '1 ms'
                  AND c.succeeded + c.retried + c.failed > 0)
    OR EXISTS (SELECT FROM (${first}) d WHERE d.lease_expires_at > now()) AS sending`;
}

/** Selects the receivers that are down, or have begun to fail in a way that won't end by itself, the earliest first. */
export const failingSql = (schema: string): string => `
WITH failing AS MATERIALIZED (
  SELECT *
    FROM ${schema}.delivery_receivers r
   WHERE r.failing_since IS NOT NULL
     AND (${isDownOrRelayIs(schema)} OR ${isFaultOf('either', 'r.last_error')} OR r.last_error = 'pool_timeout'
          OR (r.channel = '${webhooksChannel}'
              AND r.last_error IN ('${webhookErrors.endpointDisabled}', '${webhookErrors.formatFailed}')))
)
SELECT ${isDownOrRelayIs(schema)} AS "isDown",
       CASE WHEN ${failsAtRelay('r')} THEN ${relayDownSinceSql(schema)} END AS "relayDownSince",
       r.channel,
       nullif(r.lane, '') AS lane,
       r.failing_since AS since,
       r.last_error AS error,
       r.errors_differ AS "errorsDiffer",
       coalesce(r.last_retry_at < r.failing_since, true) AS refuses,
       r.failures,
       (${firstDeadlineSql(schema)}) AS deadline,
       f.failed,
       f.lately AS "failedLately",
       r.last_success_at IS NOT NULL AS "hasWorked"
  FROM failing r
 CROSS JOIN LATERAL (
   SELECT count(*)::integer AS failed,
          ${failedInLastDayCount} AS lately
     FROM ${schema}.deliveries d
    WHERE d.status = 'failed'
      AND d.channel = r.channel
      AND d.lane = r.lane
      AND d.settled_at >= ${outageStartSql('r.failing_since')}) f
 ORDER BY r.failing_since`;

/**
 * Selects receivers whose last attempt failed, although they aren't down yet. Two are enough to tell whether another
 * receiver fails than the one that the first line is about.
 */
export const newlyFailingSql = (schema: string): string => `
SELECT r.channel,
       nullif(r.lane, '') AS lane
  FROM ${schema}.delivery_receivers r
 WHERE r.failing_since > now() - interval '1 day'
   AND NOT ${isDownOrRelayIs(schema)}
 LIMIT 2`;

/** The SQL condition that the application of the runner `r` has a newer live process, which lacks the handler. */
const isReplaced = `EXISTS (
  SELECT FROM process n
   WHERE n.application = r.application
     AND n.live_until > now()
     AND n.started_at > r.started_at
     AND NOT n.handlers @> jsonb_build_array(jsonb_build_object('name', r.name)))`;

/**
 * Selects the process that runs each handler, or last ran it, as `RunnerFacts`. Serverless applications start many
 * processes a day, so only the last one of each build is read.
 */
export const runnersSql = (schema: string): string => `
WITH process AS MATERIALIZED (
  SELECT DISTINCT ON (p.application, md5(p.handlers::text)) p.*
    FROM (SELECT * FROM ${schema}.delivery_processes p ORDER BY p.live_until DESC LIMIT 1000) p
   ORDER BY p.application, md5(p.handlers::text), p.live_until DESC
), runner AS (
  SELECT DISTINCT ON (h.channel, h.name)
         h.channel,
         h.name,
         p.application,
         p.host,
         p.started_at,
         p.live_until,
         p.drained_at,
         p.stopped_at
    FROM process p, jsonb_to_recordset(p.handlers) AS h (channel text, name text, runs boolean)
   WHERE h.runs
   ORDER BY h.channel, h.name, p.live_until DESC
)
SELECT r.channel,
       r.name AS handler,
       r.application,
       r.host,
       CASE WHEN r.live_until > now() THEN 'live'
            WHEN ${isReplaced} THEN 'replaced'
            WHEN r.drained_at IS NOT NULL THEN 'drained'
            WHEN r.stopped_at IS NOT NULL THEN 'stopped'
            ELSE 'silent' END AS state
  FROM runner r`;

/**
 * Selects the applications of which at least three workers have recently died soon after their start. A process reports
 * every minute, so one that has been silent for longer, without shutting down, is dead.
 */
export const dyingProcessesSql = (schema: string): string => `
SELECT p.application
  FROM ${schema}.delivery_processes p
 WHERE p.stopped_at IS NULL
   AND p.drained_at IS NULL
   AND p.channels <> '{}'
   AND p.started_at > now() - interval '15 minutes'
   AND p.seen_at < least(p.started_at + interval '2 minutes', now() - interval '90 s')
 GROUP BY p.application
HAVING count(*) >= 3
   AND max(p.started_at) > min(p.started_at) + interval '10 s'`;

/** Selects the channels and handlers of recent workers that had no shutdown hooks, and haven't shut down. */
export const withoutHooksSql = (schema: string): string => `
SELECT DISTINCT c.channel, h.name AS handler
  FROM ${schema}.delivery_processes p
 CROSS JOIN unnest(p.channels) AS c (channel)
  LEFT JOIN jsonb_to_recordset(p.handlers) AS h (channel text, name text) ON h.channel = c.channel
 WHERE p.stopped_at IS NULL
   AND p.drained_at IS NULL
   AND p.seen_at > now() - interval '1 hour'
   AND p.has_shutdown_hooks IS FALSE`;

/** Selects the pauses of channels that have paused themselves, with their problem and advice. */
export const selfPausesSql = (schema: string): string => `
SELECT p.channel, p.reason, p.since, p.problem, p.advice
  FROM ${schema}.delivery_pauses p
 WHERE ${isOwnPause(schema)}
 ORDER BY p.channel, p.reason`;

/** Counts the deliveries that wait in each of the given lanes. $1 channels · $2 lanes */
export const waitingInLanesSql = (schema: string): string => `
WITH given AS MATERIALIZED (
  SELECT p.*,
         ${tenantOfLaneSql(schema, 'p.channel', 'p.lane')} AS tenant
    FROM unnest($1::text[], $2::text[]) AS p (channel, lane)
)
SELECT r.channel, r.lane, r.waiting, r.oldest, r.next FROM ${withWaiting(schema, 'given')} r`;

/** An SQL aggregate of the last success of each working receiver `r`, in ms since 1970 and newest first. */
const lastSuccesses = `array_agg(date_part('epoch', r.last_success_at) * 1000 ORDER BY r.last_success_at DESC)
  FILTER (WHERE r.failing_since IS NULL AND r.last_success_at IS NOT NULL)`;

/**
 * Selects for each channel the number of its receivers, and the newest last successes of those that don't fail.
 *
 * $1 channels · $2 number of successes
 */
export const receiverActivitySql = (schema: string): string => `
SELECT r.channel,
       count(*)::integer AS known,
       to_jsonb((${lastSuccesses})[1:$2::integer]) AS successes
  FROM ${schema}.delivery_receivers r
 WHERE r.channel = ANY ($1::text[])
 GROUP BY r.channel`;

/** The SQL window of the outages of the same channel that began before the outage `o`. */
const earlierOutagesWindow = 'PARTITION BY o.channel ORDER BY o.since ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING';

/** The SQL aggregates that merge outages into one. */
const mergedOutageColumns = `min(since) AS since,
         max(until) AS until,
         array_agg(DISTINCT lane) AS lanes,
         (array_agg(error ORDER BY until DESC))[1] AS error,
         count(DISTINCT error) > 1 AS errors_differ`;

/**
 * Selects the outages that ended in the last day, with what failed in them and was not retried or cancelled since.
 * Overlapping outages of a channel are merged, because its receivers were down together. No list selects several
 * receivers, so they stay apart if other receivers of the channel had failures in that time too.
 */
export const recoveredSql = (schema: string): string => `
WITH outage AS (
  SELECT o.*,
         max(o.until) OVER (${earlierOutagesWindow}) AS before
    FROM ${schema}.delivery_outages o
    JOIN ${schema}.delivery_receivers r ON r.channel = o.channel AND r.lane = o.lane AND r.failing_since IS NULL
   WHERE o.until > now() - interval '1 day'
), numbered AS (
  SELECT *,
         count(*) FILTER (WHERE before IS NULL OR before < since) OVER (PARTITION BY channel ORDER BY since) AS nth
    FROM outage
), several AS MATERIALIZED (
  SELECT channel, nth, ${mergedOutageColumns}
    FROM numbered
   GROUP BY channel, nth
  HAVING min(lane) <> max(lane)
), together AS MATERIALIZED (
  SELECT o.*, f.failed
    FROM several o
   CROSS JOIN LATERAL (${countOutageFailuresSql(schema, 'o', null)}) f
   WHERE f.failed = (SELECT sum(own.failed)
                       FROM unnest(o.lanes) AS member (lane)
                      CROSS JOIN LATERAL (${countOutageFailuresSql(schema, 'o', 'member.lane')}) own)
), alone AS (
  SELECT o.*, f.failed
    FROM (SELECT channel, nth, ${mergedOutageColumns}
            FROM numbered
           WHERE (channel, nth) NOT IN (SELECT channel, nth FROM together)
           GROUP BY channel, nth, lane) o
   CROSS JOIN LATERAL (${countOutageFailuresSql(schema, 'o', 'o.lanes[1]')}) f
)
SELECT channel, since, until, error, errors_differ AS "errorsDiffer", failed,
       cardinality(lanes) AS receivers,
       CASE WHEN cardinality(lanes) = 1 THEN nullif(lanes[1], '') END AS lane
  FROM (TABLE together UNION ALL TABLE alone) o
 WHERE failed > 0
 ORDER BY failed DESC
 LIMIT 20`;

/** Selects the counts of each minute of the last hour, by channel. $1 channels */
export const lastHourSql = (schema: string): string => `
SELECT c.channel, c.at, c.succeeded, c.retried, c.failed, to_jsonb(c.delivery_times) AS "deliveryTimes", c.due
  FROM unnest($1::text[]) AS known (channel)
 CROSS JOIN LATERAL (
   SELECT *
     FROM ${schema}.delivery_counts c
    WHERE c.channel = known.channel
      AND c.lane = ''
      AND c.at >= date_trunc('minute', now()) - interval '59 minutes') c
 ORDER BY c.channel, c.at`;
