// The statements with which the ticker reads and moves the cursors of schedules. `schedule-rows.ts` has their types.
import { everyChannel, isPauseInForce } from '../../channels/pause/pauses.sql';
import { isUncheckedCopy } from '../../database/connections/copies.sql';
import { NamedSql } from '../../database/connections/named-sql';
import { hasScheduleOff, millisecondsSql, recordTicksSql, runsSchedule } from './schedule.sql';

/**
 * The SQL interval after which a newer cron expression counts as abandoned. An older process restores its own
 * expression if all newer ones had been gone for this long at its last report, as after an aborted deployment. It
 * records a due tick first, because an outage of the database makes the newer ones look gone too.
 */
const abandonedAfterSql = `interval '5 minutes'`;

/**
 * SQL condition: this process should replace the stored expression or time zone of the schedule `s` with its own, `n`.
 * `own` has the times of its start and of its last report.
 */
function isOutdated(schema: string): string {
  const differs = '(s.expression, s.time_zone) <> (n.expression, n.zone)';
  const isFromOlderProcess = 's.declared_at < own.started_at';
  const mayBeAbandoned = `s.declared_at < own.seen_at - ${abandonedAfterSql} AND s.next_at > now()`;
  const newerProcessRunsIt = `EXISTS (
    SELECT FROM ${schema}.delivery_processes p
     WHERE p.started_at > own.started_at AND p.live_until > own.seen_at - ${abandonedAfterSql}
       AND ${runsSchedule} AND NOT ${hasScheduleOff})`;
  return `${differs} AND (${isFromOlderProcess} OR ${mayBeAbandoned}) AND NOT ${newerProcessRunsIt}`;
}

/**
 * SQL condition: the schedule `s` records no ticks, because of a pause or an unchecked copy of the database. Unlike
 * `isSchedulePaused`, it leaves out a channel's own pause: that is an outage, in which ticks must wait instead of being
 * dropped.
 */
const stopsTicks = (schema: string): string => `(${isUncheckedCopy(schema)} OR EXISTS (
  SELECT FROM ${schema}.delivery_pauses p
   WHERE (p.channel = '${everyChannel}' AND p.lane = ''
          OR p.channel = s.channel AND p.lane IN ('', s.name) AND p.reason = 'operator')
     AND ${isPauseInForce}))`;

/**
 * Selects a `DatabaseClock`, which needs no rights on any table.
 *
 * $1 the age of this process in ms
 */
export const clockSql = `SELECT ${millisecondsSql('now()')} AS now,
                                ${millisecondsSql('now()')} - $1::float8 AS "startedAt"`;

/** Selects the stored cursors of this process's schedules, together with a `DatabaseClock`. */
export const cursorsSql = new NamedSql(
  ['processAgeMs', 'processId', 'schedules'],
  (schema) => `
SELECT ${millisecondsSql('now()')} AS now, ${millisecondsSql('own.started_at')} AS "startedAt",
       (SELECT coalesce(json_agg(c), '[]') FROM (
  SELECT s.channel, s.name, s.version, s.expression, s.time_zone AS "timeZone",
         ${millisecondsSql('s.declared_at')} AS "declaredAt", ${millisecondsSql('s.last_at')} AS "lastAt",
         ${millisecondsSql('s.next_at')} AS "nextAt", ${millisecondsSql('s.clock_ahead')} AS "clockAhead",
         s.application, ${millisecondsSql('s.off_at')} AS "offAt",
         ${millisecondsSql('s.doubted_at')} AS "doubtedAt", s.doubted_for AS "doubtedFor",
         s.skipped_at IS NOT NULL AS "isSkipped",
         s.next_at <= now() AND ${stopsTicks(schema)} AS "isPaused",
         ${isOutdated(schema)} AS "isOutdated"
    FROM ${schema}.stored_schedules() s
    JOIN json_to_recordset($schedules::text::json) AS n (channel text, name text, expression text, zone text)
   USING (channel, name)) c) AS cursors
  FROM (SELECT coalesce(min(p.started_at), now() - $processAgeMs::float8 * interval '1 ms') AS started_at,
               coalesce(min(p.seen_at), now()) AS seen_at
          FROM ${schema}.delivery_processes p WHERE p.id = $processId::uuid) own`,
);

/**
 * Stores a list of `ScheduleMark`s on their schedules.
 *
 * $1 the marks as JSON
 */
export const markSchedulesSql = (schema: string): string => `SELECT ${schema}.mark_schedules($1::text::jsonb)`;

/**
 * Stores the first cursors of new schedules, which needs no rights on other tables.
 *
 * $1 cursors · $2 application
 */
export const declareSchedulesSql = (schema: string): string =>
  `SELECT count(*) FROM ${schema}.save_schedules($1::text::jsonb, $2)`;

/**
 * Moves the cursors that no other process has moved, records their ticks, and returns those schedules. It is one
 * statement, so that a crash can't separate a move from its ticks.
 */
export const advanceCursorsSql = new NamedSql(
  ['cursors', 'application', 'ticks'],
  (schema) => `
WITH saved AS MATERIALIZED (
  SELECT channel, name FROM ${schema}.save_schedules($cursors::text::jsonb, $application)
), tick AS (
  SELECT *
    FROM json_to_recordset($ticks::text::json)
      AS t (channel text, name text, at timestamptz, actor text, event uuid, delivery uuid)
    JOIN saved USING (channel, name)
), ${recordTicksSql(schema)}
SELECT channel, name FROM saved`,
);
