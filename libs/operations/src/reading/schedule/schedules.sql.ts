import {
  hasSchedule,
  hasScheduleOff,
  isSchedulePaused,
  runsSchedule,
  scheduleDestinationSql,
  type SqlRunner,
} from '../../../../queue/src';
import type { ScheduleView } from './schedule';

/**
 * Defines `process`: the live processes, and the newest one of each application. The conditions below need no others,
 * and a serverless host leaves thousands a day, each with a list of all its handlers.
 */
const processesSql = (schema: string): string => `process AS MATERIALIZED (
  SELECT p.* FROM ${schema}.delivery_processes p
   WHERE p.live_until > now() OR p.started_at = ANY (ARRAY (
           SELECT max(started_at) FROM ${schema}.delivery_processes GROUP BY application))
)`;

/**
 * SQL condition: the handler of the schedule `s` was removed, because newer processes of its application lack it. Those
 * of other applications never had it, so they only count once its own has been gone for a week. A process that was
 * killed still looks live for a while, but records no tick.
 */
const isRemoved = (schema: string): string => `(
  SELECT (had.is_live IS NOT TRUE
          OR s.next_at < now() - interval '1 minute' AND s.off_at IS NULL AND NOT ${isSchedulePaused(schema)})
         AND EXISTS (
           SELECT FROM process p
            WHERE p.started_at > greatest(had.started_at, s.declared_at)
              AND (p.application = s.application OR had.is_live IS NOT TRUE AND s.next_at < now() - interval '7 days'))
    FROM (SELECT max(p.started_at) AS started_at, bool_or(p.live_until > now() AND p.stopped_at IS NULL) AS is_live
            FROM process p
           WHERE ${hasSchedule()}) had)`;

/** An SQL condition: some live process `p` meets `condition`. */
const anyLiveProcess = (condition: string): string =>
  `EXISTS (SELECT FROM process p WHERE p.live_until > now() AND ${condition})`;

/**
 * An SQL condition: no live process has the schedule `s` switched on. Processes that don't run the handler count only
 * if no process runs it.
 */
const noneHasItOn = `CASE WHEN ${anyLiveProcess(runsSchedule)}
  THEN NOT ${anyLiveProcess(`${runsSchedule} AND NOT ${hasScheduleOff}`)}
  ELSE NOT ${anyLiveProcess(`${hasSchedule()} AND NOT ${hasScheduleOff}`)} END`;

/**
 * An SQL condition: the schedule `s` is switched off. If the processes can't tell that it is off on purpose, an
 * operator confirms that with a pause.
 */
const isOff = (schema: string): string =>
  `((s.off_at IS NOT NULL OR ${anyLiveProcess(hasScheduleOff)} AND ${isSchedulePaused(schema)})
    AND ${noneHasItOn})`;

/** Selects the schedules of all applications, except those of removed handlers. */
const schedulesSql = (schema: string): string => `
WITH ${processesSql(schema)}
SELECT s.channel, s.name AS handler, s.expression, s.time_zone AS "timeZone",
       s.last_at AS "lastAt", s.next_at AS "nextAt",
       ${isSchedulePaused(schema)} AS paused, ${isOff(schema)} AS off, s.skipped_at AS "skippedAt"
  FROM ${schema}.stored_schedules() s
 WHERE NOT ${isRemoved(schema)}
 ORDER BY s.name, s.channel`;

export async function readSchedules(run: SqlRunner, schema: string): Promise<ScheduleView[]> {
  const rows = await run<ScheduleView>(schedulesSql(schema));
  return rows.map(({ off, skippedAt, ...row }) => ({
    ...row,
    ...(off && { off }),
    ...(skippedAt && !off && { skippedAt }),
  }));
}

/** A schedule whose next tick is due, or which has skipped one. */
export interface OverdueTick {
  readonly channel: string;
  readonly handler: string;
  readonly application: string;
  /** The first tick that no process has recorded. */
  readonly since: Date;
  readonly skippedAt: Date | null;
  /** The live processes have the schedule off, but it is not certain that they have replaced its workers. */
  readonly mayBeOff: boolean;
  /** The handler's `lateAfter` setting, in ms. */
  readonly lateAfter: number | null;
  readonly isPaused: boolean;
}

/**
 * An SQL condition: some schedule has a due or skipped tick. It needs no rights, and shows whether `overdueTicksSql`
 * can find anything.
 */
export const hasDueTicks = (schema: string): string =>
  `EXISTS (SELECT FROM ${schema}.stored_schedules() s WHERE s.next_at < now() OR s.skipped_at IS NOT NULL)`;

/** Selects the schedules that are on and have a due or skipped tick, each as an {@link OverdueTick}. */
export const overdueTicksSql = (schema: string): string => `
WITH ${processesSql(schema)}
SELECT s.channel, s.name AS handler, s.application, s.next_at AS since, ${isSchedulePaused(schema)} AS "isPaused",
       s.skipped_at AS "skippedAt",
       ${anyLiveProcess(hasScheduleOff)} AND ${noneHasItOn} AS "mayBeOff",
       (SELECT (h.settings->>'lateAfter')::float8 FROM ${schema}.delivery_handlers h
         WHERE h.channel = s.channel AND h.destination = ${scheduleDestinationSql('s.name')}) AS "lateAfter"
  FROM ${schema}.stored_schedules() s
 WHERE (s.next_at < now() OR s.skipped_at IS NOT NULL)
   AND NOT ${isRemoved(schema)}
   AND NOT ${isOff(schema)}
 ORDER BY s.next_at, s.name`;

/** An event type with a schedule of `recorder.schedule` that is due or failing, from `event_schedule_troubles`. */
export interface ScheduleTrouble {
  readonly event: string;
  /** For how long its first schedule has been due. */
  readonly overdueMs: number;
  /** For how many of its schedules the event can't be recorded. */
  readonly failing: number;
  /** For how long the first of them has failed. */
  readonly failingMs: number | null;
  readonly error: string | null;
}
