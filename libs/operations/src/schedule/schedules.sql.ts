import {
  channelPaused,
  hasSchedule,
  isSchedulePaused,
  recordTicksSql,
  scheduleDestinationSql,
} from '../../../queue/src';

/**
 * SQL condition: the handler of the schedule `s` was removed, because newer processes of its application lack it. Those of other
 * applications never had it, so they only count once its own has been gone for a week. A process that was killed still looks live for a
 * while, but records no tick.
 */
const isRemoved = (schema: string): string => `(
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

/** The first tick of a schedule that is due, and that no process has recorded. */
export interface OverdueTick {
  readonly channel: string;
  readonly handler: string;
  readonly application: string;
  readonly since: Date;
  /** In ms. */
  readonly lateAfter: number | null;
  readonly isPaused: boolean;
}

/** SQL condition without which {@link overdueTicksSql} finds nothing. It needs no rights. */
export const hasDueTicks = (schema: string): string =>
  `EXISTS (SELECT FROM ${schema}.stored_schedules() s WHERE s.next_at < now())`;

/** Rows of {@link OverdueTick}. */
export const overdueTicksSql = (schema: string): string => `
SELECT s.channel, s.name AS handler, s.application, s.next_at AS since, ${isSchedulePaused(schema)} AS "isPaused",
       (SELECT (h.settings->>'lateAfter')::float8 FROM ${schema}.delivery_handlers h
         WHERE h.channel = s.channel AND h.destination = ${scheduleDestinationSql('s.name')}) AS "lateAfter"
  FROM ${schema}.stored_schedules() s
 WHERE s.next_at < now() AND NOT ${isRemoved(schema)}
 ORDER BY s.next_at, s.name`;

/** Returns whether a live process runs the handler, and whether its channel is paused. $1 channel · $2 handler · $3 actor · ids for $4 the event, $5 its delivery and $6 the audit entry */
export const runNowSql = (schema: string): string => `
WITH tick AS (
  SELECT s.channel, s.name, now() + s.clock_ahead AS at, $3::text AS actor, $4::uuid AS event, $5::uuid AS delivery
    FROM ${schema}.stored_schedules() s WHERE s.channel = $1 AND s.name = $2
), ${recordTicksSql(schema)}, remembered AS (
  INSERT INTO ${schema}.events (id, type, payload, actor, delivery_id, audit, occurred_at)
  SELECT $6, 'handler_run_now', jsonb_build_object('channel', channel, 'handler', name), actor, delivery, true, now() FROM tick
)
SELECT EXISTS (SELECT FROM tick s, ${schema}.delivery_processes p WHERE p.live_until > now() AND ${hasSchedule(`, 'runs', true`)}) AS "isRun",
       ${channelPaused(schema, '$1')} AS "isChannelPaused"`;
