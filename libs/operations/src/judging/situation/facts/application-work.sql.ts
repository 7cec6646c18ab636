import { fromFailingKeys, isRefusedAddressSql, maxCountedDeliveries } from '../../../../../monitoring/src';
import {
  inEachIndex,
  inTenantsOfHandler,
  isCrashCounted,
  isInFlight,
  isReplacedTickSql,
  runningSince,
  shutdownKind,
  pendingIndexes,
} from '../../../../../queue/src';
import { defaultLateAfterMs, recentFailuresMs } from '../thresholds';
import { averageMsSql } from './lagging.sql';

/**
 * The column that tells the handlers of a channel apart. In a channel without handlers (`none`), only the deliveries
 * without a lane are the application's work.
 */
export type HandlerGrouping = 'lane' | 'none';

/** The maximum number of rows that one search for a cause reads, such as a handler's first rows in an index. */
const maxExaminedRows = 500;

/** The default of `lateAfter` as an SQL interval. */
const defaultLateInterval = `interval '${defaultLateAfterMs} ms'`;
/** The SQL condition that a delivery has waited for longer than the default of `lateAfter`. */
const isOld = `waiting_since <= now() - ${defaultLateInterval}`;
/**
 * The SQL condition that a delivery is running, and that earlier attempts have not made it late. Failures and repeated
 * crashes count against it, but a deployment doesn't.
 */
const runsInTime = `is_in_flight
  AND crashes < 2
  AND last_error IS DISTINCT FROM 'no_answer'
  AND (due_at < waiting_since + ${defaultLateInterval} OR last_error = '${shutdownKind}')`;

/** Counts the failed deliveries of each handler, with their most frequent error, as `LostWork`. $1 channels */
export function lostWorkSql(schema: string, grouping: HandlerGrouping): string {
  const ownOnly = grouping === 'none' ? `AND d.lane = ''` : '';
  const failed = `
    SELECT d.lane AS key, d.settled_at
      FROM ${schema}.deliveries d
     WHERE d.status = 'failed'
       AND d.channel = c.channel
       ${ownOnly}
     LIMIT ${maxCountedDeliveries}`;
  const newest = `
    SELECT d.last_error, ${isReplacedTickSql} AS is_replaced_tick
      FROM ${schema}.deliveries d
     WHERE d.status = 'failed'
       AND d.channel = c.channel
       AND d.lane = w.key
     ORDER BY d.settled_at DESC
     LIMIT 50`;
  return `
SELECT c.channel, w.*, e.*
  FROM unnest($1::text[]) AS c (channel)
 CROSS JOIN LATERAL (
   SELECT key,
          count(*)::integer AS failed,
          (count(*) FILTER (WHERE settled_at > now() - interval '${recentFailuresMs} ms'))::integer AS "failedJustNow",
          min(settled_at) AS since
     FROM (${failed}) d
    GROUP BY key) w
 CROSS JOIN LATERAL (
   SELECT mode() WITHIN GROUP (ORDER BY last_error) AS error,
          count(DISTINCT last_error) <= 1 AS "sameError",
          bool_and(is_replaced_tick) AS "areReplacedTicks",
          bool_and(${isRefusedAddressSql('c.channel', 'last_error')}) AS "areAddressesRefused"
     FROM (${newest}) d) e`;
}

/** Whether an index of pending deliveries can have the application's work, for a channel with this grouping. */
const canHoldApplicationWork = (grouping: HandlerGrouping, index: object): boolean =>
  grouping !== 'none' || index === pendingIndexes.plain || index === pendingIndexes.ordered;

/** Selects the lanes of the channel `c` in which deliveries wait, as they have been counted. */
const waitingByLaneSql = `
  SELECT *
    FROM json_to_recordset(c.lanes)
      AS l (lane text COLLATE "C", waiting integer, oldest timestamptz, "firstKey" text COLLATE "C",
            newest timestamptz, old integer)
   WHERE l.waiting > 0`;

/**
 * Adds up the deliveries that wait for each handler, and returns the rows as the JSON text `counts`. A failing
 * `latestOnly` key has waited since its first failure.
 *
 * $1 the `Backlog` of each channel, as JSON
 */
export function waitingCountsSql(schema: string, grouping: HandlerGrouping): string {
  const failingKeys = `
    SELECT d.lane, 0, s.since, d.ordering_key, s.since,
           (s.since <= now() - ${defaultLateInterval})::integer
    ${fromFailingKeys(schema, 'c.channel')}`;
  const ownOnly = grouping === 'none' ? `WHERE key = ''` : '';
  return `
SELECT jsonb_agg(w)::text AS counts
  FROM json_to_recordset($1::text::json) AS c (channel text, lanes json)
 CROSS JOIN LATERAL (
   SELECT c.channel,
          key,
          sum(waiting) AS waiting,
          min(since) AS since,
          min(first_key) AS first_key,
          max(newest) AS newest,
          sum(old) AS old
     FROM (${waitingByLaneSql} UNION ALL ${failingKeys}) d (key, waiting, since, first_key, newest, old)
    ${ownOnly}
    GROUP BY key) w`;
}

// In the fragments below, `w` is a row of `waitingCountsSql`, and `d` a delivery.

/** Selects the deliveries that workers would claim first from each index, starting where those of the handler begin. */
function queueFrontSql(schema: string, grouping: HandlerGrouping): string {
  const starts = new Map<object, string>([
    [pendingIndexes.inLane, inTenantsOfHandler('w.key')],
    [pendingIndexes.parked, 'd.lane = w.key'],
    [pendingIndexes.ordered, 'd.ordering_key >= w.first_key'],
  ]);
  return inEachIndex(
    (index) => `
      SELECT d.id,
             d.lane AS key,
             d.waiting_since,
             d.due_at,
             d.last_error,
             d.crashes,
             d.lease_expires_at,
             d.claim_token IS NOT NULL AND d.lease_expires_at <= now() AS is_dropped,
             ${isCrashCounted} AS is_counted,
             ${isInFlight} AS is_in_flight,
             ${runningSince} AS running_since
        FROM ${schema}.deliveries d
       WHERE ${canHoldApplicationWork(grouping, index)}
         AND ${index.where}
         AND d.channel = w.channel
         AND ${starts.get(index) ?? true}
       ORDER BY ${index.order}
       LIMIT ${maxExaminedRows}`,
  );
}

/** Returns the SQL condition that an attempt of the work `w` has ended in the last 90 seconds. */
const hasEndedLately = (schema: string): string => `EXISTS (
  SELECT FROM ${schema}.delivery_receivers r
   WHERE r.channel = w.channel
     AND r.lane IN (w.key, '')
     AND greatest(r.last_success_at, r.last_failure_at) > now() - interval '90 s')`;

/** Returns the SQL condition that a delivery of the work `w` has succeeded in the last hour, after a crash. */
const hasSucceededAfterCrash = (schema: string): string => `w.key IN (
  SELECT key
    FROM (SELECT d.lane AS key, d.crashes
            FROM ${schema}.deliveries d
           WHERE d.channel = w.channel
             AND d.status = 'succeeded'
             AND d.settled_at > now() - interval '1 hour'
           ORDER BY d.settled_at DESC
           LIMIT ${maxExaminedRows}) s
   WHERE s.crashes > 0)`;

/** Selects the outcome and end of the last attempt of the delivery `d`, if that delivery has ever crashed. */
const lastAttemptIfCrashed = (schema: string): string => `
  SELECT a.outcome, a.ended_at
    FROM ${schema}.delivery_attempts a
   WHERE d.crashes > 0
     AND a.delivery_id = d.id
   ORDER BY a.number DESC
   LIMIT 1`;

/**
 * Examines the first waiting deliveries of each handler for errors, running attempts and crashes, and returns
 * `WaitingWork`. A crash is stored by the next claim, so an expired lease counts as one more. Crashes no longer count
 * once a later attempt has ended normally.
 *
 * $1 the result of {@link waitingCountsSql}
 */
export const waitingWorkSql = (schema: string, grouping: HandlerGrouping): string => `
SELECT w.channel,
       w.key,
       w.waiting,
       w.since,
       w.newest,
       f.*,
       ${averageMsSql(schema, 'w.channel', 'w.key')} AS "averageMs"
  FROM jsonb_to_recordset($1::text::jsonb)
    AS w (channel text, key text, waiting integer, since timestamptz, first_key text, newest timestamptz, old integer)
 CROSS JOIN LATERAL (
   SELECT (array_agg(last_error ORDER BY waiting_since))[1] AS error,
          (array_agg(due_at ORDER BY waiting_since))[1] AS next,
          min(due_at) AS "dueSince",
          bool_or(is_in_flight) IS TRUE OR ${hasEndedLately(schema)} AS "isActive",
          (count(*) FILTER (WHERE is_in_flight))::integer AS running,
          min(running_since) AS "runningSince",
          min(due_at) FILTER (WHERE is_in_flight) AS "runningDueSince",
          min(due_at) FILTER (WHERE NOT is_in_flight) AS "queuedSince",
          count(*) FILTER (WHERE ${isOld} AND ${runsInTime}) >= w.old AS "areOldOnesRunning",
          (count(*) FILTER (WHERE is_in_flight AND last_error = 'no_answer'))::integer AS unanswered,
          coalesce(max(crashes + (is_dropped AND is_counted)::integer)
                     FILTER (WHERE is_dropped OR last.outcome = 'crashed'), 0) AS crashes,
          max(CASE WHEN is_dropped THEN lease_expires_at WHEN last.outcome = 'crashed' THEN last.ended_at END)
            AS "crashedAt",
          bool_or(is_dropped OR is_in_flight AND last.outcome = 'crashed') IS TRUE AS "isInterrupted",
          CASE WHEN max(crashes) > 0 THEN ${hasSucceededAfterCrash(schema)} ELSE false END AS "hasSurvived"
     FROM (${queueFrontSql(schema, grouping)}) d
     LEFT JOIN LATERAL (${lastAttemptIfCrashed(schema)}) last ON true
    WHERE d.key = w.key) f`;

/**
 * Selects the largest current replay of each handler, as `ReplayFacts`. That includes replays that ended just before
 * the work began to wait, because their last deliveries are prepared a moment after the end.
 *
 * $1 since when work waits
 */
export const replaysSql = (schema: string): string => `
SELECT DISTINCT ON (r.channel, r.handler)
       r.channel,
       r.handler,
       r.queued,
       r.gap_ms AS gap,
       r.started_at AS "startedAt",
       r.ended_at AS "endedAt",
       CASE WHEN r.ended_at IS NULL THEN greatest(0, r.expected - r.queued) ELSE 0 END AS "left",
       r.capped AND r.ended_at IS NULL AS capped
  FROM (SELECT * FROM ${schema}.delivery_replays r ORDER BY r.id DESC LIMIT ${maxExaminedRows}) r
 WHERE r.ended_at IS NULL
    OR r.ended_at > $1::timestamptz - interval '1 minute'
 ORDER BY r.channel, r.handler, r.ended_at IS NULL DESC, r.expected DESC`;
