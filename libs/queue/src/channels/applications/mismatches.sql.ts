import {
  emailHandlersChannel,
  handlerChannels,
  handlersChannel,
  incomingOf,
  incomingOfSql,
  inKeysOfHandler,
  inTenantsOfHandler,
  isHandlerChannelSql,
} from '../../core/delivery/handler-rows';
import { headSql, inEachIndex, pendingIndexes } from '../../core/delivery/states.sql';
import { isPaused } from '../pause/pauses.sql';
import { laneHeld } from '../pause/lane-row.sql';
import { NamedSql } from '../../database/connections/named-sql';

/** How many processes are compared, latest report first. Serverless applications start many processes a day. */
const maxComparedProcesses = 500;
/** How many pending deliveries are read from one range of an index, in the search for missing handlers. */
const maxRowsPerIndexRange = 500;

/** An SQL array of the channels that hold deliveries of handlers, including their incoming channels. */
const handlerChannelsArraySql = `ARRAY['${[...handlerChannels, ...handlerChannels.map(incomingOf)].join("', '")}']`;
/** Returns SQL that converts a timestamp to seconds since 1970. */
const epochSecondsSql = (time: string): string => `date_part('epoch', ${time})`;

/**
 * Selects a sample of the handlers' pending deliveries: the first ones of each index, and those of the handlers that no
 * live process runs, which a backlog of other handlers could hide.
 */
function pendingSampleSql(schema: string): string {
  const firstRowsSql = (channel: string, { where, order }: { where: string; order: string }, and = 'true'): string => `
    SELECT d.id, d.channel, d.destination, d.lane, d.due_at, d.waiting_since, d.lease_expires_at,
           d.last_error, d.ordering_key, d.ordinal
      FROM ${schema}.deliveries d
     WHERE d.channel = ${channel} AND ${where} AND ${and} ORDER BY ${order} LIMIT ${maxRowsPerIndexRange}`;
  return `
  SELECT d.*
    FROM unnest(${handlerChannelsArraySql}) c (name)
   CROSS JOIN LATERAL (${inEachIndex((index) => firstRowsSql('c.name', index))}) d
   UNION
  SELECT d.*
    FROM (SELECT DISTINCT h.channel, h.name FROM ${schema}.delivery_handlers h
           WHERE (${incomingOfSql('h.channel')}, h.destination) NOT IN (SELECT * FROM attended)) h
   CROSS JOIN LATERAL (
     (${firstRowsSql(incomingOfSql('h.channel'), pendingIndexes.ordered, 'd.ordering_key = h.name')}) UNION ALL
     (${firstRowsSql('h.channel', pendingIndexes.ordered, inKeysOfHandler('h.name', 'orderingKey'))}) UNION ALL
     (${firstRowsSql('h.channel', pendingIndexes.ordered, inKeysOfHandler('h.name', 'latestOnly'))}) UNION ALL
     (${firstRowsSql('h.channel', pendingIndexes.inLane, inTenantsOfHandler('h.name'))})) d`;
}

/**
 * SQL condition: the delivery `row` has been due for over a minute.
 *
 * Emails need an exception. Processes without an email's handler postpone it by up to 30 s, so its `due_at` is never
 * old, and its lease proves nothing. But if it has an error and no process has reported its handler, that time is more
 * likely a retry by a process that doesn't report.
 */
const isOverdue = (schema: string, row: string): string => `
  ${row}.due_at < now() + CASE
    WHEN ${row}.channel = '${emailHandlersChannel}'
     AND (${row}.last_error IS NULL OR ${row}.destination IN (SELECT destination FROM ${schema}.delivery_handlers))
    THEN interval '31 s' ELSE interval '-1 minute' END`;

/** SQL condition: a worker with the handler would have taken the delivery `d`, or the head of its key, by now. */
const isLeftWaiting = (schema: string): string => `
  d.waiting_since < now() - interval '1 minute' AND ${isOverdue(schema, 'd')}
  AND (d.ordering_key IS NULL
       OR NOT (${isHandlerChannelSql('d.channel')})
       OR (${headSql(schema, `h.status = 'pending' AND ${isOverdue(schema, 'h')}`)}) IS NOT FALSE)`;

/**
 * Selects everything that the search for mismatches needs, as one row of `MismatchFacts`.
 *
 * A process may be unable to report. So a handler is only unattended if it leaves deliveries waiting that it could run,
 * and has neither an attempt under way nor a recent success.
 */
export const factsSql = (schema: string): string => `
WITH process AS MATERIALIZED (
  SELECT p.*, md5(p.handlers::text) AS build
    FROM (SELECT * FROM ${schema}.delivery_processes p ORDER BY p.seen_at DESC LIMIT ${maxComparedProcesses}) p
), attended AS MATERIALIZED (
  SELECT DISTINCT c.channel, n.destination
    FROM (SELECT DISTINCT p.handlers FROM ${schema}.delivery_processes p WHERE p.live_until > now()) p,
         jsonb_to_recordset(p.handlers) AS n (channel text, destination text, runs boolean),
         LATERAL (SELECT n.channel UNION ALL SELECT ${incomingOfSql('n.channel')} WHERE n.runs) c
), unattended AS MATERIALIZED (
  SELECT d.channel, d.destination, min(d.lane) AS lane, count(*) AS waiting,
         ${epochSecondsSql('min(d.waiting_since)')} AS since,
         bool_or(${isLeftWaiting(schema)}) AS is_left_waiting,
         bool_or(bool_or(d.channel = '${handlersChannel}' AND d.lease_expires_at > now()))
           OVER (PARTITION BY d.channel, min(d.lane)) IS TRUE AS is_running
    FROM (${pendingSampleSql(schema)}) d
   WHERE (d.channel, d.destination) NOT IN (SELECT * FROM attended)
   GROUP BY d.channel, d.destination
)
SELECT ${epochSecondsSql('now()')} AS now, ${schema}.stored_environment() AS environment,
       (SELECT coalesce(json_agg(p), '[]')
          FROM (SELECT application, application_schema AS schema, is_production AS "isProduction", channels, build,
                       recorded, email_sender AS "emailSender", may_send AS "maySend",
                       ${epochSecondsSql('started_at')} AS "startedAt", ${epochSecondsSql('seen_at')} AS "seenAt",
                       live_until > now() AS "isLive"
                  FROM process ORDER BY started_at) p) AS processes,
       (SELECT coalesce(json_object_agg(build, handlers), '{}')
          FROM (SELECT DISTINCT ON (build) build, handlers FROM process) p) AS builds,
       (SELECT coalesce(json_agg(h), '[]')
          FROM (SELECT channel, destination, type, ${epochSecondsSql('missed_since')} AS "missedSince",
                       ${epochSecondsSql('started_at')} AS "startedAt"
                  FROM ${schema}.delivery_handlers WHERE subscribed) h) AS subscribed,
       (SELECT coalesce(json_agg(h), '[]')
          FROM (SELECT channel, destination, applications, settings->'subscribe' AS subscribe,
                       settings->'isProduction' AS "isProduction", ${epochSecondsSql('started_at')} AS "startedAt"
                  FROM ${schema}.delivery_handlers WHERE NOT subscribed) h) AS unsubscribed,
       (SELECT coalesce(json_agg(h), '[]')
          FROM (SELECT channel, destination FROM ${schema}.delivery_handlers
                 WHERE settings->>'latestOnly' = 'true') h) AS "latestOnly",
       (SELECT coalesce(json_agg(h), '[]')
          FROM (SELECT channel, destination FROM ${schema}.delivery_handlers WHERE settings ? 'timing') h) AS timed,
       (SELECT coalesce(json_agg(u), '[]') FROM (SELECT channel, destination FROM unattended) u) AS "leftBehind",
       (SELECT coalesce(json_agg(u ORDER BY u.since), '[]') FROM unattended u
         WHERE u.is_left_waiting AND NOT u.is_running AND NOT ${laneHeld(schema, 'u.channel', 'u.lane')}
           AND NOT ${isPaused(schema, 'u')} AND u.destination NOT IN (
           SELECT d.destination FROM ${schema}.deliveries d
            WHERE d.channel = u.channel AND d.status = 'succeeded' AND d.settled_at > now() - interval '90 s'
            ORDER BY d.settled_at DESC LIMIT 100)) AS unattended`;

/**
 * Selects the {@link Occupancy} of the tables. It is far cheaper to plan than {@link factsSql}, which it can rule out.
 *
 * $1 the id of the process
 */
export const occupancySql = (schema: string): string => `
SELECT EXISTS (SELECT FROM ${schema}.delivery_processes p WHERE p.id <> $1) AS "hasOthers",
       pg_relation_size('${schema}.deliveries') > 0 AS "hasDeliveries"`;

/** Whether the tables hold anything that may not fit a process. */
export interface Occupancy {
  /** Whether another process has a report. */
  readonly hasOthers: boolean;
  /** False if the table of deliveries is certainly empty. */
  readonly hasDeliveries: boolean;
}

/** Returns a row if a finished replay for the handler covers a period. */
export const coveringReplaySql = new NamedSql(
  ['channel', 'handler', 'type', 'from', 'until'],
  (schema) => `
SELECT true AS covers FROM ${schema}.delivery_replays r
 WHERE r.channel = $channel AND r.handler = $handler AND r.destinations ? $type AND r.subject IS NULL
   AND r.ended_at IS NOT NULL AND r.stopped_by IS NULL
   AND coalesce(r.since, '-infinity') <= $from AND r.until >= $until
 LIMIT 1`,
);
