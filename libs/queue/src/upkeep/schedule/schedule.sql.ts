import type { OffBy } from '../../channels/registry/known-handlers';
import { isUncheckedCopy } from '../../database/connections/copies.sql';
import { scheduleDestinationSql } from '../../core/delivery/handler-rows';
import { insertIncomingSql } from '../../core/delivery/incoming.sql';
import { channelPaused, everyChannel, isPauseInForce, lanePaused } from '../../channels/pause/channel-pauses';
import { NamedSql } from '../../database/connections/named-sql';

/** The type of the events that schedules record. */
export const tickType = 'delivery_tick';

/**
 * The SQL interval after which a newer cron expression counts as abandoned. An older process restores its own
 * expression if all newer ones had been gone for this long at its last report, as after an aborted deployment. It
 * records a due tick first, because an outage of the database makes the newer ones look gone too.
 */
const abandonedAfterSql = `interval '5 minutes'`;

/** Returns SQL that converts a timestamp or an interval to whole milliseconds. */
const millisecondsSql = (time: string): string => `floor(extract(epoch FROM ${time}) * 1000)::float8`;

/**
 * SQL condition: the process `p` has the handler of the schedule `s`.
 *
 * @param more further arguments of `jsonb_build_object`, for fields that the reported handler must have
 */
export const hasSchedule = (more = ''): string =>
  `p.handlers @> jsonb_build_array(
     jsonb_build_object('channel', s.channel, 'destination', ${scheduleDestinationSql('s.name')}${more}))`;

/** SQL condition: the process `p` runs the handler of the schedule `s`. */
export const runsSchedule = hasSchedule(`, 'runs', true`);

/** SQL condition: the process `p` has switched the schedule `s` off. */
export const hasScheduleOff = `p.off_schedules @> jsonb_build_array(
  jsonb_build_object('channel', s.channel, 'name', s.name))`;

/** SQL condition: the channel or the handler of the schedule `s` is paused. */
export const isSchedulePaused = (schema: string): string =>
  `(${channelPaused(schema, 's.channel')} OR ${lanePaused(schema, 's.channel', 's.name')})`;

/**
 * SQL condition: the schedule `s` records no ticks, because of a pause or an unchecked copy of the database. Unlike
 * {@link isSchedulePaused}, it leaves out a channel's own pause: that is an outage, in which ticks must wait instead of
 * being dropped.
 */
const stopsTicks = (schema: string): string => `(${isUncheckedCopy(schema)} OR EXISTS (
  SELECT FROM ${schema}.delivery_pauses p
   WHERE (p.channel = '${everyChannel}' AND p.lane = ''
          OR p.channel = s.channel AND p.lane IN ('', s.name) AND p.reason = 'operator')
     AND ${isPauseInForce}))`;

/**
 * Selects when the schedules of each event type are due, as `next`, and whether a pause of everything or an unchecked
 * copy of the database stops their ticks. The pause of a handler doesn't, because other handlers may need the event.
 */
export const nextEventTicksSql = (schema: string): string => `
SELECT ${schema}.next_event_ticks() AS next,
       ${isUncheckedCopy(schema)} OR EXISTS (
         SELECT FROM ${schema}.delivery_pauses p
          WHERE p.channel = '${everyChannel}' AND p.lane = '' AND ${isPauseInForce}) AS "isStopped"`;

/** Identifies a schedule by the channel and the name of its handler. */
export interface ScheduleId {
  readonly channel: string;
  readonly name: string;
}

/** Returns the key of a schedule in maps and sets. */
export const scheduleKey = ({ channel, name }: ScheduleId): string => `${channel} ${name}`;

/**
 * The position of a schedule, with its last and next tick: a row of `delivery_schedules`, as `save_schedules` takes it.
 * Times are in ms since 1970.
 */
export interface ScheduleCursor extends ScheduleId {
  /** The version for optimistic locking. Each move raises it by one. */
  readonly version: number;
  readonly expression: string;
  readonly timeZone: string;
  /** When the process started that stored this expression. */
  readonly declaredAt: number;
  readonly lastAt: number | null;
  readonly nextAt: number;
  /** Whether the schedule is switched off. Saving a cursor without this flag switches it on. */
  readonly isOff?: boolean;
  /** The time of a tick that this move skips, because it is older than `maxAge`. */
  readonly skips?: number;
}

/** The cursor of a schedule as it is read from the database, with its marks and whether it is paused. */
export interface StoredCursor extends ScheduleCursor {
  /** How far the testing kit has moved the schedule's clock ahead, in ms. */
  readonly clockAhead: number;
  /** Whether a tick is due, but a pause keeps it from being recorded. */
  readonly isPaused: boolean;
  /** Whether this process has another expression or time zone, which should replace the stored one. */
  readonly isOutdated: boolean;
  readonly application: string;
  /** When the schedule was marked as switched off everywhere. */
  readonly offAt: number | null;
  /** When a process that has the schedule off last found that it may be on elsewhere. */
  readonly doubtedAt: number | null;
  readonly doubtedFor: OffBy | null;
  /** Whether a tick was skipped, and no run has succeeded since. */
  readonly isSkipped: boolean;
}

/**
 * A mark to store on a schedule through `mark_schedules`: it is off, it may not be off everywhere, or its handler has
 * succeeded.
 */
export interface ScheduleMark extends ScheduleId {
  readonly mark: 'off' | 'doubted' | 'succeeded';
  readonly version?: number;
  readonly offBy?: OffBy;
}

/** A process that runs a scheduled handler. Times are in ms since 1970. */
export interface Peer {
  readonly application: string;
  readonly startedAt: number;
  /** The latest time at which the process may have been running. */
  readonly until: number;
  readonly isLive: boolean;
  /** Whether the process has ended without a last report. */
  readonly isSilent: boolean;
  /** Whether the process has shutdown hooks. */
  readonly hasHooks: boolean;
  readonly offBy: OffBy | null;
}

/** The current time and the start of this process, by the database's clock, in ms since 1970. */
export interface DatabaseClock {
  readonly now: number;
  /** When this process started. */
  readonly startedAt: number;
}

/**
 * Selects a {@link DatabaseClock}, which needs no rights on any table.
 *
 * $1 the age of this process in ms
 */
export const clockSql = `SELECT ${millisecondsSql('now()')} AS now,
                                ${millisecondsSql('now()')} - $1::float8 AS "startedAt"`;

/** Selects the stored cursors of this process's schedules, together with a {@link DatabaseClock}. */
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
         (s.expression, s.time_zone) <> (n.expression, n.zone)
           AND (s.declared_at < own.started_at
                OR s.declared_at < own.seen_at - ${abandonedAfterSql} AND s.next_at > now())
           AND NOT EXISTS (
             SELECT FROM ${schema}.delivery_processes p
              WHERE p.started_at > own.started_at AND p.live_until > own.seen_at - ${abandonedAfterSql}
                AND ${runsSchedule} AND NOT ${hasScheduleOff}) AS "isOutdated"
    FROM ${schema}.stored_schedules() s
    JOIN json_to_recordset($schedules::text::json) AS n (channel text, name text, expression text, zone text)
   USING (channel, name)) c) AS cursors
  FROM (SELECT coalesce(min(p.started_at), now() - $processAgeMs::float8 * interval '1 ms') AS started_at,
               coalesce(min(p.seen_at), now()) AS seen_at
          FROM ${schema}.delivery_processes p WHERE p.id = $processId::uuid) own`,
);

/**
 * How many other processes are read to decide whether a schedule is off, most recently live first. Serverless
 * applications start many processes a day.
 */
const maxPeers = 500;

/**
 * Selects the other processes that run the handlers of these schedules, as {@link Peer} rows with the schedule's name
 * and channel.
 */
export const peersSql = new NamedSql(
  ['processId', 'schedules', 'nowMs'],
  (schema) => `
SELECT s.channel, s.name, p.application, ${millisecondsSql('p.started_at')} AS "startedAt",
       CASE WHEN p.stopped_at IS NULL AND p.live_until > now() THEN $nowMs::float8
            ELSE ${millisecondsSql('coalesce(p.stopped_at, p.live_until)')} END AS until,
       p.live_until > now() AS "isLive", p.stopped_at IS NULL AND p.live_until <= now() AS "isSilent",
       p.has_shutdown_hooks IS TRUE AS "hasHooks",
       (SELECT o."offBy" FROM jsonb_to_recordset(p.off_schedules) AS o (channel text, name text, "offBy" text)
         WHERE o.channel = s.channel AND o.name = s.name) AS "offBy"
  FROM json_to_recordset($schedules::text::json) AS s (channel text, name text)
  JOIN (SELECT * FROM ${schema}.delivery_processes p
         WHERE p.id <> $processId::uuid AND p.may_send ORDER BY p.live_until DESC LIMIT ${maxPeers}) p
    ON ${runsSchedule}`,
);

/**
 * Stores a list of {@link ScheduleMark}s on their schedules.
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
 * Continues a `WITH` that defines `tick (channel, name, at, actor, event, delivery)`, and records an event for each
 * row. Its delivery is an incoming one, so that no code of the handler is needed.
 */
export const recordTicksSql = (schema: string): string => `numbered AS MATERIALIZED (
  SELECT t.*, ${schema}.next_incoming_ordinal() AS ordinal,
         jsonb_build_object('at', to_char(t.at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"')) AS payload
    FROM (SELECT * FROM tick ORDER BY at) t
), event AS (
  INSERT INTO ${schema}.events (id, type, payload, actor, delivery_ids, occurred_at)
  SELECT event, '${tickType}', payload, actor, ARRAY[delivery], now() FROM numbered
), delivery AS (${insertIncomingSql(schema, {
  id: 'delivery',
  eventId: 'event',
  channel: 'channel',
  handler: 'name',
  destination: scheduleDestinationSql('name'),
  payload: 'payload',
  ordinal: 'ordinal',
})}
    FROM numbered
)`;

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
