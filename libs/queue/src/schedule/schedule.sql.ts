import type { OffBy } from '../channel/known-handlers';
import { isUncheckedCopy } from '../database/copies.sql';
import { incomingOfSql, scheduleDestinationSql } from '../delivery/handler-rows';
import { channelPaused, everyChannel, inForce, lanePaused } from '../pause/channel-pauses';

/** The type of the events that schedules record. */
export const tickType = 'delivery_tick';

/**
 * An older process restores its own expression if all newer ones had been gone for this long at its last report, as
 * after an aborted deployment. It records a due tick first, because an outage of the database makes the newer ones look
 * gone too.
 */
const abandonedAfter = `interval '5 minutes'`;

const ms = (time: string): string => `floor(extract(epoch FROM ${time}) * 1000)::float8`;

/**
 * SQL condition: the process `p` has the handler of the schedule `s`.
 *
 * @param more continues the pairs that it must have reported
 */
export const hasSchedule = (more = ''): string =>
  `p.handlers @> jsonb_build_array(jsonb_build_object('channel', s.channel, 'destination', ${scheduleDestinationSql('s.name')}${more}))`;

/** SQL condition: the process `p` runs the handler of the schedule `s`. */
export const runsSchedule = hasSchedule(`, 'runs', true`);

/** SQL condition: the process `p` has switched the schedule `s` off. */
export const hasScheduleOff = `p.off_schedules @> jsonb_build_array(jsonb_build_object('channel', s.channel, 'name', s.name))`;

/** SQL condition on the schedule `s`. */
export const isSchedulePaused = (schema: string): string =>
  `(${channelPaused(schema, 's.channel')} OR ${lanePaused(schema, 's.channel', 's.name')})`;

/**
 * Like {@link isSchedulePaused}, without a channel's own pause: that is an outage, during which ticks must wait instead
 * of being dropped.
 */
const stopsTicks = (schema: string): string => `(${isUncheckedCopy(schema)} OR EXISTS (
  SELECT FROM ${schema}.delivery_pauses p
   WHERE (p.channel = '${everyChannel}' AND p.lane = '' OR p.channel = s.channel AND p.lane IN ('', s.name) AND p.reason = 'operator') AND ${inForce}))`;

export interface Named {
  readonly channel: string;
  readonly name: string;
}

export const keyOf = ({ channel, name }: Named): string => `${channel} ${name}`;

/** A row of `delivery_schedules`, as `save_schedules` takes it. Times are in ms since 1970. */
export interface Cursor extends Named {
  readonly version: number;
  readonly expression: string;
  readonly timeZone: string;
  readonly declaredAt: number;
  readonly lastAt: number | null;
  readonly nextAt: number;
  /** Without it, saving switches the schedule on. */
  readonly isOff?: boolean;
  /** A tick that this move leaves out. */
  readonly skips?: number;
}

export interface StoredCursor extends Cursor {
  /** In ms. */
  readonly clockAhead: number;
  readonly isPaused: boolean;
  /** This process has another expression or time zone, and its own counts. */
  readonly isOutdated: boolean;
  readonly application: string;
  readonly offAt: number | null;
  readonly doubtedAt: number | null;
  readonly doubtedFor: OffBy | null;
  /** A tick was skipped, and no run has succeeded since. */
  readonly isSkipped: boolean;
}

/** An argument of `mark_schedules`. */
export interface Mark extends Named {
  readonly mark: 'off' | 'doubted' | 'succeeded';
  readonly version?: number;
  readonly offBy?: OffBy;
}

/** A process that runs a scheduled handler. Times are in ms since 1970. */
export interface Peer {
  readonly application: string;
  readonly startedAt: number;
  /** The latest time at which it may have been running. */
  readonly until: number;
  readonly isLive: boolean;
  /** It has ended without a last report. */
  readonly isSilent: boolean;
  readonly hasHooks: boolean;
  readonly offBy: OffBy | null;
}

/** By the database's clock, in ms since 1970. */
export interface Clock {
  readonly now: number;
  /** Of this process. */
  readonly startedAt: number;
}

/** A {@link Clock} that needs no rights. $1 age of the process in ms */
export const clockSql = `SELECT ${ms('now()')} AS now, ${ms('now()')} - $1::float8 AS "startedAt"`;

/** A {@link Clock} with `cursors`. $1 age of the process in ms · $2 its id · $3 its schedules */
export const cursorsSql = (schema: string): string => `
SELECT ${ms('now()')} AS now, ${ms('own.started_at')} AS "startedAt", (SELECT coalesce(json_agg(c), '[]') FROM (
  SELECT s.channel, s.name, s.version, s.expression, s.time_zone AS "timeZone", ${ms('s.declared_at')} AS "declaredAt",
         ${ms('s.last_at')} AS "lastAt", ${ms('s.next_at')} AS "nextAt", ${ms('s.clock_ahead')} AS "clockAhead",
         s.application, ${ms('s.off_at')} AS "offAt", ${ms('s.doubted_at')} AS "doubtedAt", s.doubted_for AS "doubtedFor",
         s.skipped_at IS NOT NULL AS "isSkipped",
         s.next_at <= now() AND ${stopsTicks(schema)} AS "isPaused",
         (s.expression, s.time_zone) <> (n.expression, n.zone)
           AND (s.declared_at < own.started_at OR s.declared_at < own.seen_at - ${abandonedAfter} AND s.next_at > now())
           AND NOT EXISTS (
             SELECT FROM ${schema}.delivery_processes p
              WHERE p.started_at > own.started_at AND p.live_until > own.seen_at - ${abandonedAfter}
                AND ${runsSchedule} AND NOT ${hasScheduleOff}) AS "isOutdated"
    FROM ${schema}.stored_schedules() s
    JOIN json_to_recordset($3::text::json) AS n (channel text, name text, expression text, zone text) USING (channel, name)) c) AS cursors
  FROM (SELECT coalesce(min(p.started_at), now() - $1::float8 * interval '1 ms') AS started_at, coalesce(min(p.seen_at), now()) AS seen_at
          FROM ${schema}.delivery_processes p WHERE p.id = $2::uuid) own`;

/** Serverless applications start many processes a day. Only those that were live last are read. */
const mostPeers = 500;

/**
 * Rows of {@link Peer}, with the schedule's name and channel. $1 the id of this process, which is left out · $2
 * schedules · $3 `Clock.now`
 */
export const peersSql = (schema: string): string => `
SELECT s.channel, s.name, p.application, ${ms('p.started_at')} AS "startedAt",
       CASE WHEN p.stopped_at IS NULL AND p.live_until > now() THEN $3::float8 ELSE ${ms('coalesce(p.stopped_at, p.live_until)')} END AS until,
       p.live_until > now() AS "isLive", p.stopped_at IS NULL AND p.live_until <= now() AS "isSilent",
       p.has_shutdown_hooks IS TRUE AS "hasHooks",
       (SELECT o."offBy" FROM jsonb_to_recordset(p.off_schedules) AS o (channel text, name text, "offBy" text)
         WHERE o.channel = s.channel AND o.name = s.name) AS "offBy"
  FROM json_to_recordset($2::text::json) AS s (channel text, name text)
  JOIN (SELECT * FROM ${schema}.delivery_processes p WHERE p.id <> $1::uuid AND p.may_send ORDER BY p.live_until DESC LIMIT ${mostPeers}) p
    ON ${runsSchedule}`;

/** $1 marks */
export const markSql = (schema: string): string => `SELECT ${schema}.mark_schedules($1::text::jsonb)`;

/** Stores first cursors, which needs no rights on other tables. $1 cursors · $2 application */
export const declareSql = (schema: string): string =>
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
), delivery AS (
  INSERT INTO ${schema}.deliveries (id, event_id, channel, destination, lane, tenant, ordering_key, ordinal, payload, due_at, waiting_since, created_at)
  SELECT delivery, event, ${incomingOfSql('channel')}, ${scheduleDestinationSql('name')}, name, name, name, ordinal, payload, now(), now(), now()
    FROM numbered
)`;

/**
 * Moves the cursors that no other process has moved, records their ticks, and returns them. It is one statement, so a
 * process that dies can't separate the two. $1 cursors · $2 application · $3 ticks
 */
export const advanceSql = (schema: string): string => `
WITH saved AS MATERIALIZED (
  SELECT channel, name FROM ${schema}.save_schedules($1::text::jsonb, $2)
), tick AS (
  SELECT * FROM json_to_recordset($3::text::json) AS t (channel text, name text, at timestamptz, actor text, event uuid, delivery uuid)
    JOIN saved USING (channel, name)
), ${recordTicksSql(schema)}
SELECT channel, name FROM saved`;
