import { hasSchedule, isSchedulePaused, recordTicksSql } from '../../../queue/src';

/**
 * SQL condition: the handler of the schedule `s` was removed, because newer processes of its application lack it. Those of other
 * applications never had it, so they only count once its own has been gone for a week. A process that was killed still looks live for a
 * while, but records no tick.
 */
export const isRemoved = (schema: string): string => `(
  SELECT (had.is_live IS NOT TRUE OR s.next_at < now() - interval '1 minute' AND NOT ${isSchedulePaused(schema)}) AND EXISTS (
           SELECT FROM ${schema}.delivery_processes p
            WHERE p.started_at > greatest(had.started_at, s.declared_at)
              AND (p.application = s.application OR had.is_live IS NOT TRUE AND s.next_at < now() - interval '7 days'))
    FROM (SELECT max(p.started_at) AS started_at, bool_or(p.live_until > now() AND p.stopped_at IS NULL) AS is_live
            FROM ${schema}.delivery_processes p WHERE ${hasSchedule()}) had)`;

/** Rows of `ScheduleView`. */
export const schedulesSql = (schema: string): string => `
SELECT s.channel, s.name AS handler, s.expression, s.time_zone AS "timeZone", s.last_at AS "lastAt", s.next_at AS "nextAt",
       ${isSchedulePaused(schema)} AS paused
  FROM ${schema}.stored_schedules() s
 WHERE NOT ${isRemoved(schema)}
 ORDER BY s.name, s.channel`;

/** Returns whether a live process runs the handler. $1 channel · $2 handler · $3 actor · ids for $4 the event, $5 its delivery and $6 the audit entry */
export const runNowSql = (schema: string): string => `
WITH tick AS (
  SELECT s.channel, s.name, now() + s.clock_ahead AS at, $3::text AS actor, $4::uuid AS event, $5::uuid AS delivery
    FROM ${schema}.stored_schedules() s WHERE s.channel = $1 AND s.name = $2
), ${recordTicksSql(schema)}, remembered AS (
  INSERT INTO ${schema}.events (id, type, payload, actor, delivery_id, audit, occurred_at)
  SELECT $6, 'handler_run_now', jsonb_build_object('channel', channel, 'handler', name), actor, delivery, true, now() FROM tick
)
SELECT EXISTS (SELECT FROM tick s, ${schema}.delivery_processes p WHERE p.live_until > now() AND ${hasSchedule(`, 'runs', true`)}) AS "isRun"`;
